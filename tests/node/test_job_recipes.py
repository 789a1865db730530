"""The manual's loops and schedules finish their work once, and a job in a transaction is warned of."""
import json
import re

import pytest

from harness.hooks import RECIPES
from harness.manual import read
from harness.node import EXAMPLES, run_node
from harness.postgres import postgres

pytestmark = pytest.mark.release


def run(program, uri="memory:", **environment):
    """Returns the program's result. work() notes its last argument in `done`, but its third call fails."""
    return json.loads(run_node("-e", """
        const idem = require("idem-middleware").createIdem({ store: process.env.URI, ttl: "1d" }), done = [], warnings = [];
        diagnostics_channel.subscribe("idem:warning", ({ code }) => warnings.push(code));
        let calls = 0;
        const work = async (...given) => (++calls === 3 ? assert.fail() : done.push(given.at(-1)));
        (async () => { %s })().then((result) => console.log(JSON.stringify(result))).then(() => idem.close());
        """ % program, URI=uri, **environment))


def test_every_reader_gets_one_mail():
    loop = re.sub(r": (string|unknown)(\[\])?", "", EXAMPLES["loop"])
    assert run(loop + """const sendMail = work;
        await assert.rejects(mailAll("may", [..."abcde"]));
        await mailAll("may", [..."abcde"]);
        return done;""") == list("abdec")


@pytest.mark.parametrize("offset", [0, 29, -30])
def test_a_schedule_runs_once_for_each_hour(offset):
    schedule = EXAMPLES["schedule"].replace("offsetMinutes = 0", f"offsetMinutes = {offset}")
    assert run("""const sendReport = work, fire = async (Date) => { %s };
        await Promise.all([3599, 3600, 3690, 7200].map((seconds) => fire({ now: () => (seconds + %d * 60) * 1000 })));
        return done.sort();""" % (schedule, offset)) == [1, 2]


@pytest.mark.parametrize("planned_hour, firings", [
    (2, ["10-31T00:00:00", "10-31T01:00:00", "11-01T01:00:00"]),  # In Berlin, the first two are both at 02:00.
    (0, ["10-30T21:59:59", "10-30T22:00:01", "10-31T22:59:59"]),
])
def test_a_daily_job_runs_once_when_the_clocks_go_back(planned_hour, firings):
    [key] = re.findall(r"In Node, that key is `(.*?)`", read("examples/jobs/README.md"))
    assert run("""const zone = "Europe/Berlin", plannedHour = %d;
        for (const firing of %s) {
          Temporal.Now.plainDateTimeISO = (zone) => Temporal.Instant.from(`2027-${firing}Z`).toZonedDateTimeISO(zone).toPlainDateTime();
          const key = %s;
          await idem.once({ scope: "digest", key }, () => work(key));
        }
        return done;""" % (planned_hour, json.dumps(firings), key)) == ["2027-10-31", "2027-11-01"]


def test_six_batched_mails_give_six_tickets():
    assert run("""const openTicket = ({ id }) => work(id);
        const deliver = async (ids, mails = [...ids].map((id) => ({ id }))) => { %(batch)s };
        await assert.rejects(deliver("abcdef"));
        await deliver("abcdef");
        await deliver("fa");
        return done;""" % RECIPES) == list("abcdef")


def test_later_calls_get_the_fields_of_stripes_object():
    assert run("""const Stripe = require("stripe"), answer = async () => Response.json({ id: `pi_${++calls}` });
        const stripe = new Stripe("sk_test", { host: "127.0.0.1", httpClient: Stripe.createFetchHttpClient(answer) });
        const charge = () => idem.once({ scope: "a", key: 1 }, () => stripe.paymentIntents.create({ amount: 1 }));
        return [await charge(), await charge()];""") == [{"id": "pi_1"}] * 2


def test_a_job_in_a_transaction_is_warned_of(key):
    name = "s" + key[:8]
    postgres().need(name)
    database = f"postgresql://owner@127.0.0.1:{postgres().port}/postgres"
    assert run("""const transaction = new (require("pg").Pool)({ connectionString: process.env.DATABASE });
        const bill = (key, more, inner = () => 1) => idem.once({ scope: "a", key, ...more }, inner);
        await bill(1, { transaction }, () => bill(2, { transaction }));
        await bill(3);
        const before = warnings.includes("job-in-transaction");
        await bill(4, { transaction }, () => bill(5));
        await transaction.end();
        return [before, warnings.includes("job-in-transaction")];
        """, f"{database}?schema={name}&timeout=10s", DATABASE=database) == [False, True]


def test_a_rollback_leaves_a_repeatable_job_unfinished(key):
    name = "s" + key[:8]
    postgres().need(name)
    database = f"postgresql://owner@127.0.0.1:{postgres().port}/postgres"
    answers = run("""const transaction = new (require("pg").Pool)({ connectionString: process.env.DATABASE });
        const job = { scope: "a", key: 1, transaction, repeatable: true, retryOn: (error) => error.code === "declined" };
        const redirect = { code: "redirect", digest: "NEXT_REDIRECT;replace;/;307;" };
        for (const [input, error] of [[1, { code: "declined" }], [2, { code: "timeout" }], [2, redirect], [1], [2]])
          done.push(await idem.once({ ...job, input }, () => (error ? Promise.reject(error) : input)).catch(({ code }) => code));
        await transaction.end();
        return done;
        """, f"{database}?schema={name}&timeout=10s", DATABASE=database)
    assert answers == ["declined", "timeout", "redirect", "key-reused", 2]


@pytest.mark.parametrize("option", ["repeatable: true", "transaction", 'inDoubt: "retry"', 'ask: () => "not-executed"'])
def test_a_job_that_outlasts_its_timeout_keeps_its_key_until_it_ends(key, option):
    name = "s" + key[:8]
    postgres().need(name)
    database = f"postgresql://owner@127.0.0.1:{postgres().port}/postgres"
    answers = run("""const transaction = new (require("pg").Pool)({ connectionString: process.env.DATABASE });
        await Promise.all([() => "late", assert.fail].map(async (end, key) => {
          const deliver = (more, work = () => "again") => idem.once({ scope: "a", key, %s, ...more }, work).catch(({ code }) => code);
          let open;
          const gate = new Promise((resolve) => (open = resolve));
          done[key] = [await deliver({ timeout: "300ms" }, () => gate.then(end)), await deliver({ wait: 0 })];
          open();
          done[key].push(await deliver());
        }));
        await transaction.end();
        return done;
        """ % option, f"{database}?schema={name}&timeout=10s", DATABASE=database)
    assert answers == [["in-progress", "in-progress", "late"], ["in-progress", "in-progress", "again"]]
