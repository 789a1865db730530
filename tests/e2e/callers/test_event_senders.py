"""An event runs once, although its sender renews the JWT that is its scope."""
import concurrent.futures

import pytest

from harness.client import request
from harness.outcomes import describe
from harness.status import LOCATION, status
from harness.tokens import Signer, bearer
from harness.wait import wait_until

SIGNER = Signer("HS256")
CONTRACT = "idempotency_contract cloudevents; set $args $http_x_script;"

pytestmark = pytest.mark.as_written


def deliver(gateway, script="", event="1", **claims):
    headers = [*bearer(SIGNER.token(**claims)), ("Ce-Source", "//pubsub/orders"), ("Ce-Id", event), ("X-Script", script)]
    return describe(request(gateway, "/hook", body=b'{"paid":10}', headers=headers))


@pytest.mark.each_store("ci")
def test_a_redelivery_with_a_renewed_token_is_replayed_but_another_sender_or_event_runs(guarded):
    gateway = guarded(CONTRACT, LOCATION)
    assert [deliver(gateway, jti=each) for each in "1213"] == ["200", *["200 replayed"] * 3]
    assert [deliver(gateway, sub="bob"), deliver(gateway, event="2")] == ["200", "200"]
    assert status(gateway)["warnings"] == []


@pytest.mark.each_store("ci")
def test_a_renewed_token_repeats_a_failed_delivery(guarded, tally):
    gateway = guarded(CONTRACT)
    sent = ("1", 401), ("2", 504), ("3", 504), ("4", 200), ("2", 200), ("5", 200)
    assert [deliver(gateway, f"status={code}", jti=each) for each, code in sent] == ["401", "504", "504", "200", "200 replayed", "200 replayed"]
    assert tally.count() == 4


@pytest.mark.each_store("ci")
def test_simultaneous_deliveries_with_different_tokens_run_once(guarded, tally):
    gateway = guarded(CONTRACT, workers=4)
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        answers = [pool.submit(deliver, gateway, "gate=g", jti=str(number)) for number in range(8)]
        wait_until(tally.count)
        tally.open("g")
    assert sorted(answer.result() for answer in answers) == ["200", *["200 replayed"] * 7] and tally.count() == 1


def test_an_ordinary_route_with_the_body_in_its_namespace_replays_nothing_to_another_token(guarded):
    gateway = guarded("idempotency_namespace $uri body;")
    tokens = SIGNER.token(), Signer("HS256").token(jti="forged")
    assert [describe(request(gateway, "/a", "order-1", headers=bearer(token))) for token in tokens] == ["200", "200"]


def test_a_tenant_in_the_scope_keeps_its_own_events(guarded):
    gateway = guarded(f"{CONTRACT} idempotency_scope '$http_x_script $http_authorization';")
    assert [deliver(gateway, tenant, jti=str(number)) for number, tenant in enumerate("aba")] == ["200", "200", "200 replayed"]


@pytest.mark.parametrize("directive, second", [("", "200"), ("idempotency_scope $host;", "200 replayed")])
def test_an_event_runs_again_if_the_renewed_jwt_has_another_claim_unless_the_scope_is_shared(guarded, directive, second):
    gateway = guarded(f"{CONTRACT} {directive}")
    assert [deliver(gateway, session=each) for each in "12"] == ["200", second]
    assert ("[sender-token]" in gateway.log()) == (second == "200")
