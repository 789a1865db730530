"""The gateway's guide is true: its first example, each row of its table of retries, its routes, its check, and its crash of a replica.

The times are shortened. test_times.py compares the guide's defaults with the product's.
"""
import os
import re
import subprocess
import uuid

import pytest

from harness.clicks import VISITOR
from harness.client import Http1, request
from harness.gateway import BUILD, MODULE, NGINX
from harness.idem import IDEM
from harness.manual import all_fences, find_recipe, find_table, find_text
from harness.outcomes import describe
from harness.ports import free_port
from harness.recipes import serve_lines
from harness.redis import Redis
from harness.tools import Server
from harness.wait import wait_until

pytestmark = [pytest.mark.disk_only, pytest.mark.release]

ROWS = re.findall(r"^\| (.*) \| (.*) \|$", find_table("| at the gateway, the first request |"), re.M)[1:]
ALICE = [("Authorization", "Bearer alice")]


class Customer:
    """Sends requests with one key through a gateway."""

    def __init__(self, serve, tally):
        self.serve, self.tally, self.key, self.gateway = serve, tally, str(uuid.uuid4()), None

    def start(self, *words, **options):
        self.gateway = self.serve(*words, scope=None, **options).ready()

    def send(self, query="", **more):
        return describe(request(self.gateway, f"/charges?{query}", self.key, headers=ALICE, **more))

    def hang_up(self, query):
        with Http1(self.gateway.port) as client:
            client.send(f"/charges?{query}", self.key, headers=ALICE)
            wait_until(self.tally.count)

    def retry(self, query=""):
        """Says what the retry gets, in the words of the table."""
        before = self.tally.count()
        answer = self.send(query)
        if self.tally.count() > before:
            return "runs again" if before else "runs"
        status, _, code = answer.partition(" ")
        return "gets the same response" if code == "replayed" else f"gets {status} `{code}`"


def succeed(customer, _):
    customer.start()
    customer.hang_up("gate=work")
    customer.tally.open("work")
    yield customer.retry("gate=work")


def keep_running(customer, _):
    customer.start("--wait", "200ms")
    customer.hang_up("gate=work")
    answer = customer.retry("gate=work")
    customer.tally.open("work")
    yield answer


def answer_late(customer, _):
    customer.start("--upstream-timeout", "1s")
    first = customer.send("gate=work")
    customer.tally.open("work")
    assert first == "504 in-progress"
    yield customer.retry("gate=work").replace("same", "real")


def answer_with_each_status(customer, situation):
    customer.start()
    for status, header in re.findall(r"(\d{3})( with `Retry-After`)?", situation):
        customer.key = str(uuid.uuid4())
        query = f"status={status}" + "&h=Retry-After:1" * bool(header)
        assert customer.send(query).startswith("504" if status == "408" else status)  # The gateway turns a 408 into 504.
        yield customer.retry(query)


def refuse_the_connection(customer, _):
    customer.start(upstream=f"http://127.0.0.1:{free_port()}")
    assert customer.send() == "502"
    customer.gateway.end()
    customer.start()
    yield customer.retry()


def lose_the_response(customer, _):
    """The last test of this file kills a gateway."""
    customer.start("--upstream-timeout", "1s", "--late", "200ms")
    for query in "drop=1", "gate=never":
        customer.key = str(uuid.uuid4())
        customer.send(query)
        yield customer.retry(query)


def lack_the_store(customer, _):
    redis = Redis()
    try:
        redis.kill()
        customer.start("--store", f"redis://127.0.0.1:{redis.port}")
        assert customer.send() == "503 store-unavailable"
        redis.start()
        yield wait_until(lambda: "store-unavailable" not in (answer := customer.retry()) and answer)
    finally:
        redis.stop()


def answer_too_much(customer, _):
    customer.start()
    query = f"len={(1 << 20) + 1}"
    assert customer.send(query) == "200"
    yield customer.retry(query)


def expire(customer, _):
    customer.start("--ttl", "1s")
    assert customer.send() == "200"
    yield wait_until(lambda: "same response" not in (answer := customer.retry()) and answer)


SITUATIONS = {"succeeded": succeed, "still running": keep_running, "was silent": answer_late, r"^got \d+, \d+": answer_with_each_status,
              "refused the connection": refuse_the_connection, "crash": lose_the_response, "store was down": lack_the_store,
              "more than 1 MB": answer_too_much, "24 hours ago": expire}


@pytest.mark.parametrize("situation, promise", ROWS, ids=[situation[:24] for situation, _ in ROWS])
def test_a_retry_gets_what_its_row_says(serve, tally, situation, promise):
    play, = (play for pattern, play in SITUATIONS.items() if re.search(pattern, situation))
    assert set(play(Customer(serve, tally), situation)) == {re.search(r"(gets|runs)[^,]*", promise)[0]}


def test_only_a_rejected_request_can_be_corrected(serve, tally):
    customer = Customer(serve, tally)
    customer.start()
    for status, answer in {201: "422 key-reused", 500: "422 key-reused", 400: "200", 422: "200"}.items():
        customer.key = str(uuid.uuid4())
        customer.send(f"status={status}")
        assert customer.send(body=b"corrected") == answer


def test_the_four_routes_differ_for_a_request_without_a_key(serve, tmp_path):
    gateway = serve_lines(serve, tmp_path, find_recipe("text", "gateway-routes"))
    sent = {"body": b'{"id":"evt_1"}', "headers": [*ALICE, ("Content-Type", "application/json"), ("Cookie", VISITOR)]}
    form = {"body": b"cart=7", "headers": [*ALICE, ("Content-Type", "application/x-www-form-urlencoded")]}
    for path, second in {"/charges": "400 key-missing", "/users/7/refunds": "200", "/checkout": "200 replayed", "/hooks/stripe": "200 replayed"}.items():
        answers = [request(gateway, path, **(form if path == "/checkout" else sent)) for _ in range(2)]
        assert describe(answers[1]) == second


@pytest.mark.parametrize("line", find_text(r"add the line `(key .*)` or `(key .*)`"))
def test_own_services_need_no_login_and_can_send_the_key_elsewhere(serve, tmp_path, line):
    gateway = serve_lines(serve, tmp_path, find_text(r"^\| nothing, because .*? \| `(.*?)`") + f"\n{line}\n")

    def send(key):
        return describe(request(gateway, "/charges", body=b'{"id":"%s"}' % key.encode(), headers=[("X-Request-Key", key)]))

    one, other = str(uuid.uuid4()), str(uuid.uuid4())
    assert [send(one), send(one), send(other)] == ["200", "200 replayed", "200"]


@pytest.mark.root
def test_the_first_example_works_for_root(open_place):
    """Root's workers are another user. The other tests let them run as root."""
    api, port = free_port(), free_port()
    (start,) = all_fences("sh gateway")
    options = f"--listen 127.0.0.1:{port} --status 127.0.0.1:{free_port()} --nginx {NGINX} --module {MODULE}"
    await_api = "until curl -so /dev/null http://127.0.0.1:9000/account; do sleep 0.1; done\n"  # as the reader goes on to the next example
    steps = (find_recipe("sh", "gateway-directory") + await_api + start.text).replace("9000", str(api))
    charge = f"curl -si http://127.0.0.1:{port}/charges -H 'Authorization: Bearer alice' -H 'Idempotency-Key: order-1' -d '{{\"amount\":10}}'"
    script = f"""
        trap 'kill $(jobs -p); wait' EXIT
        {steps.replace("build/", f"{BUILD}/").replace("--yes", f"--yes {options}")}
        until {charge} | grep 'Idempotent-Replayed: true'; do kill -0 $!; sleep 0.1; done"""
    environment = os.environ | {"PATH": f"{os.path.dirname(IDEM)}:{os.environ['PATH']}", "TMPDIR": str(open_place), "no_proxy": "*"}
    subprocess.run(["timeout", "60", "bash", "-ec", script], env=environment, check=True)


@pytest.fixture
def demo(serve, tmp_path):
    """Returns a gateway before the demo's API, and a function that runs the guide's commands in its directory."""
    port = free_port()
    api = Server([f"{BUILD}/examples/demo/payments", str(port)], port)
    lines = f"upstream http://127.0.0.1:{port}\nstore lmdb:{tmp_path}/keys\nmodule {MODULE}\nworkers 1\n"
    (tmp_path / "idem.conf").write_text(lines + "user root\n" * (os.getuid() == 0))
    (tmp_path / "idem.conf").chmod(0o600)
    gateway = serve(upstream=f"http://127.0.0.1:{port}", scope=None).ready()
    ports = {"9000": port, "8080": gateway.port, "8090": free_port(), "8091": free_port()}
    environment = os.environ | {"PATH": f"{os.path.dirname(IDEM)}:{os.environ['PATH']}", "TMPDIR": str(tmp_path), "no_proxy": "*"}

    def run(script, **variables):
        script = re.sub(r"(?:localhost|127\.0\.0\.1):(\d+)", lambda found: f"127.0.0.1:{ports[found[1]]}", script)
        # timeout also ends what the script has started in the background.
        return subprocess.check_output(["timeout", "60", "bash", "-ec", script], cwd=tmp_path, env=environment | variables, text=True)

    yield gateway, run
    api.stop()


def test_the_check_passes(demo):
    """The API takes its time. Otherwise a busy gateway may see the hang-up before it forwards the request, which is inconclusive."""
    _, run = demo
    run(find_recipe("sh", "gateway-check").rstrip() + " -H 'X-Demo-Fault: slow=0.5'")


def test_the_key_of_a_killed_replica_is_resolved(demo):
    def retry():
        return request(gateway, "/charges", "order-2", headers=ALICE, body=b'{"amount":10}')

    gateway, run = demo
    script = find_recipe("sh", "gateway-crash")
    charged_once = """curl -s http://127.0.0.1:9000/account | grep '"charges":1}'"""
    for event in "curl -sf http://127.0.0.1:8091/readyz", charged_once:
        script = script.replace("sleep 3", f"until {event}; do sleep 0.1; done", 1)
    run(script + "wait", IDEM_SERVE_LEASE="2s")
    assert describe(retry()) == "409 outcome-unknown"
    key_id = re.search(r"^(\w+) .*order-2", run(find_recipe("sh", "list")), re.M)[1]
    run(find_recipe("sh", "done").rstrip() + " --yes", ID=key_id)
    assert (describe(retry()), retry().body.strip()) == ("201 replayed", b'{"id":"ch_1","amount":10}')
    run(charged_once)
