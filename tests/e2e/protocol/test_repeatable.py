"""Repeatable routes of the module and the gateway. The hosts' table has the rules that the packages share."""
import pytest

from harness import status
from harness.clicks import ALICE
from harness.client import request
from harness.idem import idem
from harness.outcomes import describe
from harness.wait import wait_until

ON = "idempotency_repeatable on;"
FAILS = "?status=500"
RUNS_AGAIN, REPLAYED, REFUSED = ["500", "500"], ["500", "500 replayed"], ["502", "409 outcome-unknown"]


def send_twice(gateway, target):
    return [describe(request(gateway, target, target, headers=[("Authorization", "me")])) for _ in range(2)]


@pytest.mark.parametrize("server, words", [
    (ON, "put it into each location"),
    (f"location / {{ {ON} idempotency_in_doubt reject; }}", "cannot be combined with"),
    (f"location / {{ {ON} idempotency_in_doubt ask=/a; }}", "cannot be combined with"),
    (f"location / {{ idempotency_in_doubt ask=/a; {ON} }}", "cannot be combined with"),
])
def test_it_is_refused_for_a_server_and_beside_a_contradiction(nginx, server, words):
    code, said = nginx(server, run=False).test()
    assert code == 1 and words in said


def test_the_inner_location_decides(guarded, tally):
    backend = f"proxy_pass http://127.0.0.1:{tally.port};"
    gateway = guarded(f"""{ON}
        location /inherits {{ {backend} }}
        location /contract {{ idempotency_contract draft; {backend} }}
        location /off {{ idempotency_repeatable off; {backend} }}
        location /rejects {{ idempotency_in_doubt reject; {backend} }}""", "idempotency_in_doubt reject;")
    assert send_twice(gateway, "/inherits" + FAILS) == RUNS_AGAIN
    assert [describe(request(gateway, "/contract" + FAILS, '"quoted"')) for _ in range(2)] == RUNS_AGAIN
    for path in ("/off", "/rejects"):
        assert (send_twice(gateway, path + FAILS), send_twice(gateway, path + "?status=502")) == (REPLAYED, REFUSED)


@pytest.mark.disk_only
def test_only_a_route_of_the_gateway_takes_it_and_overrides_the_general_ask(serve):
    served = serve("--ask", "/lookup", "--route", "POST /checkout repeatable=on", "--route", "POST /charges").ready()
    assert [send_twice(served, path + FAILS) for path in ("/checkout", "/charges")] == [RUNS_AGAIN, REPLAYED]
    for words in (["--repeatable", "on"], ["--set", "repeatable=on"]):
        idem("serve", *words, code=2)
        assert "route POST /checkout repeatable=on" in idem.said


def test_a_second_click_after_an_error_runs_again(guarded, tally):
    gateway = guarded(ON + "idempotency_contract double-submit;")
    for target in 2 * ["/fails" + FAILS] + 2 * ["/succeeds"]:
        request(gateway, target, headers=[("Cookie", ALICE)])
    assert (tally.count("/fails"), tally.count("/succeeds")) == (2, 1)


@pytest.mark.each_store("ci")
@pytest.mark.release
def test_a_failure_needs_attention_only_when_its_retry_is_overdue(guarded, tally):
    short = f"location /short {{ idempotency_ttl 24s; proxy_pass http://127.0.0.1:{tally.port}; }}"
    gateway = guarded(ON + short, status.LOCATION)

    def count_causes():
        return {each["cause"]: each["count"] for each in status.store(gateway)["doubts"]["causes"]}

    assert send_twice(gateway, "/long" + FAILS) == RUNS_AGAIN
    wait_until(lambda: status.metric(gateway, "idempotency_unfinished_requests_total", store="keys", zone="_") == 2)
    assert "[error]" not in gateway.log()
    assert send_twice(gateway, "/short" + FAILS) == RUNS_AGAIN
    wait_until(lambda: "no retry has come" in gateway.log(), 60)
    wait_until(lambda: count_causes() == {"unfinished": 1, "abandoned": 1})


@pytest.mark.parametrize("failure", [429, 500])
def test_a_webhook_runs_again_until_it_succeeds(guarded, tally, failure):
    gateway = guarded(ON + "idempotency_contract github-webhooks;")
    answers = [describe(request(gateway, f"/hook?status={each}", headers=[("X-GitHub-Delivery", "1")]))
               for each in (failure, failure, 200, 200)]
    assert answers == [f"{failure}", f"{failure}", "200", "200 replayed"]


@pytest.mark.parametrize("ending", ["201", "402", "409&h=Idempotency-Outcome:executed", "422&h=Idempotency-Outcome:refused"])
def test_a_rejected_retry_leaves_the_work_unfinished(guarded, key, ending):
    gateway = guarded(ON + "idempotency_fingerprint $uri;")

    def send(script, key=key):
        return describe(request(gateway, f"/refund?status={script}", key))

    failures = ["500", "409", "404", "400", "401", "422"]
    assert [send(each) for each in failures] == failures
    assert [send(ending), send("200")] == [ending[:3], f"{ending[:3]} replayed"]
    assert [send(each, "without-a-failure") for each in ("409", "200")] == ["409", "409 replayed"]
