"""Contracts in every form of the package, and the manual's recipes with the senders' own libraries.

Their rules are tested beside the gateway's, in tests/e2e/contracts.
"""
import base64
import hmac
import json
import time

import pytest
from projects import STANDALONE, build_next, make_project, start_next
from recipes import ALICE

from harness.client import request
from harness.hooks import RECIPES
from harness.node import EXAMPLES, FORMS, SWEEP_FORMS
from harness.outcomes import describe
from harness.postgres import postgres
from harness.wait import wait_until

pytestmark = pytest.mark.release

SVIX_KEY = b"a secret that is only for tests"
SECRET = "whsec_" + base64.b64encode(SVIX_KEY).decode()


def deliver(service, sender, event, attempt, is_forged=False):
    """No parser would write this body again as it is."""
    now, path = int(time.time()) - attempt, f"/hooks/{sender}"
    body = f'{{ "id":  "{event}", "object": "event",\r\n"name": "M\\u00fcller é", "n": 1.0, "pending_webhooks": {attempt * (sender != "svix")} }}\n'.encode()
    signed = f"{now}.".encode() + body + b" " * is_forged
    if sender == "svix":
        signature = base64.b64encode(hmac.digest(SVIX_KEY, f"{event}.".encode() + signed, "sha256")).decode()
        fields = [("svix-id", event), ("svix-timestamp", now), ("svix-signature", f"v1,{signature}")]
    else:
        fields = [("Stripe-Signature", f"t={now},v1={hmac.digest(SECRET.encode(), signed, 'sha256').hex()}")]
    return describe(request(service, path, body=body, headers=[("Content-Type", "application/json"), *fields]))


def check_signed_events(service, directory):
    for sender in "stripe", "svix":
        (directory / "fail").touch()
        answers = [deliver(service, sender, sender, attempt, is_forged=attempt == 1) for attempt in range(4)]
        assert answers == ["500", "500", "200", "200 replayed"], sender
    assert (directory / "ledger").read_text().split() == ['"stripe"', '"svix"']


@pytest.mark.parametrize("form", [*FORMS, "koa", "hono", "fetch", *(pytest.param(form, marks=pytest.mark.sweep) for form in SWEEP_FORMS)])
def test_every_form_takes_contracts(start, form):
    service = start("memory:", form, routes={"/hook": {"contract": "stripe-webhooks"}, "/order": {"contract": "double-submit", "trust": "verified"}})

    def post(target, body, *fields):
        return request(service, target, body=json.dumps(body).encode(), headers=[("Content-Type", "application/json"), *fields])

    for script, answers in ("", ["201", "201 replayed"]), ("throw", ["500"] * 2), ("status=400", ["400"] * 2):
        assert [describe(post(f"/hook?{script}", {"id": "evt_1", "pending_webhooks": left})) for left in (2, 1)] == answers
    assert [describe(post("/hook", {"challenge": 1})) for _ in range(2)] == ["201"] * 2
    clicks = [post("/order?h=Set-Cookie:session=new", [number], ALICE, ("Cookie", "session=0123456789abcdef")) for number in (1, 1, 2, 1)]
    assert [describe(click) for click in clicks] == ["201", "201 replayed", "201", "201"]
    assert [click.all("Set-Cookie") for click in clicks] == [["session=new"]] * 4
    assert service.count() == 10 and service.warnings() <= {"memory-store"}


def test_express_gives_the_senders_libraries_the_exact_bytes(start):
    service = start("memory:", program="hooks.js", secret=SECRET, recipe=RECIPES["express-webhook"])
    check_signed_events(service, service.directory)


@pytest.mark.parametrize("store", ["postgres"])
def test_an_event_in_a_transaction_has_its_effect_once_despite_kills(start, uri, key):
    postgres().sql("CREATE TABLE IF NOT EXISTS fulfilled (id text); GRANT ALL ON fulfilled TO PUBLIC")
    service = start(uri, program="hooks.js", secret=SECRET, recipe=RECIPES["transaction-webhook"], database=postgres().uri("idem", "service"))
    (service.directory / "fail").touch()
    assert [deliver(service, "paid", key, 0, is_forged) for is_forged in (False, True)] == ["500", "500"]
    for attempt, (moment, effects) in enumerate([("before", 0), ("after", 1)], 1):
        (service.directory / moment).touch()
        with pytest.raises((EOFError, ConnectionError)):
            wait_until(lambda: deliver(service, "paid", key, attempt) != "409 in-progress")
        assert service.process.wait(30) == -9 and int(postgres().sql(f"SELECT count(*) FROM fulfilled WHERE id = '{key}'")) == effects
        service.start()
    assert (deliver(service, "paid", key, 3), service.count()) == ("200 replayed", 2)


@pytest.mark.parametrize("ttl, executions", [("30d", 1), ("1d", 2)], ids=["as printed", "with a shorter ttl"])
def test_an_events_job_lasts_as_long_as_its_route(start, key, ttl, executions):
    schema = "s" + key[:8]
    postgres().need(schema)
    postgres().sql("CREATE TABLE IF NOT EXISTS fulfilled (id text); GRANT ALL ON fulfilled TO PUBLIC")
    recipe = "const statuses = [500, 200];" + RECIPES["job-webhook"].replace("sendStatus(200)", "sendStatus(statuses.shift())")
    recipe = recipe.replace('ttl: "30d"', f'ttl: "{ttl}"')
    service = start(postgres().uri(schema) + "&timeout=10s", program="hooks.js", secret=SECRET, recipe=recipe, database=postgres().uri(schema, "service"))
    assert deliver(service, "paid", key, 0) == "500"
    postgres().sql(f"DELETE FROM {schema}.cells WHERE expires < now() + interval '29 days'")
    assert (deliver(service, "paid", key, 1), service.count()) == ("200", executions)


@pytest.mark.parametrize("store", ["postgres"])
def test_both_clicks_on_a_form_with_a_transaction_get_its_cookies(start, uri, key):
    service = start(uri, program="hooks.js", secret=SECRET, recipe="", database=postgres().uri("idem", "service"))
    clicks = [request(service, "/orders", headers=[("X-User", key)]) for _ in range(2)]
    assert [(describe(click), len(click.all("Set-Cookie"))) for click in clicks] == [("303", 2), ("303 replayed", 2)]


@pytest.mark.parametrize("store", ["postgres"])
def test_a_transaction_commits_no_delivery_that_its_handler_rejects(start, uri, key):
    postgres().sql("CREATE TABLE IF NOT EXISTS fulfilled (id text); GRANT ALL ON fulfilled TO PUBLIC")
    service = start(uri, program="hooks.js", secret=SECRET, recipe="", database=postgres().uri("idem", "service"))
    for path, rejections in ("/wrapped", ["400", "302"]), ("/finished", ["500", "500"]):
        answers = [request(service, path, headers=[("Webhook-Id", key), ("X-Status", status)]) for status in (400, 302, 200, 200)]
        assert list(map(describe, answers)) == [*rejections, "200", "200 replayed"]
    assert int(postgres().sql(f"SELECT count(*) FROM fulfilled WHERE id = '{key}'")) == 2


@pytest.mark.sweep
def test_next_gives_the_senders_libraries_the_exact_bytes(tmp_path):
    imports = """
        import fs from "node:fs";
        import Stripe from "stripe";
        import { Webhook } from "svix";
        import { idem } from "../../../idem";
        const secret = "%s";
        async function fulfil({ id }) {
          if (fs.existsSync("fail")) {
            fs.rmSync("fail");
            throw new Error("the warehouse is down");
          }
          fs.appendFileSync("ledger", `"${id}"\\n`);
        }
    """ % SECRET
    stripe = """
        export const POST = idem.fetch(async (request) => {
          await fulfil(Stripe.webhooks.constructEvent(await request.text(), request.headers.get("Stripe-Signature"), secret));
          return new Response("ok");
        }, { contract: "stripe-webhooks" });"""
    make_project(tmp_path, {"package.json": "{}", "idem.ts": EXAMPLES["idem.ts"], "next.config.mjs": STANDALONE,
                            "app/hooks/svix/route.js": imports + RECIPES["next-webhook"], "app/hooks/stripe/route.js": imports + stripe})
    build_next(tmp_path)
    with start_next(tmp_path / ".next/standalone") as site:
        check_signed_events(site, site.home)
