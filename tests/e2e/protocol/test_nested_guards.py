"""A guarded request passes another guard on its way to the backend: it is executed once, and never waits for itself."""
import pytest

from harness.client import Http1, request
from harness.load import code
from harness.outcomes import outcome
from harness.ports import free_ports
from harness.stores import line_to, own_server, store_line
from harness.wait import wait_until
from harness.workers import recovers
from harness.wire import Wire

BOTH = pytest.mark.parametrize("version", [1, 2])


@pytest.fixture
def chain(nginx, tally):
    """nginx whose server passes to others of its own, each with what it adds; guarded in http{}, or as guard says."""

    def start(*inner, guard="idempotency keys;", outer="", http="", store=None, **more):
        ports = free_ports(len(inner)) + [tally.port]
        servers = "".join(f"""server {{ listen 127.0.0.1:{ports[n]};
            location / {{ {extra} proxy_pass http://127.0.0.1:{ports[n + 1]}; }} }}""" for n, extra in enumerate(inner))
        gateway = nginx(f"location / {{ {outer} proxy_pass http://127.0.0.1:{ports[0]}; }}",
                        http=(store_line() if store is None else store) + "idempotency_anonymous share;" + guard + http + servers, **more)
        gateway.inner = ports[0]
        return gateway

    return start


def once(gateway, tally, key, version=1, target="/a", **more):
    first = request(gateway, target, key, version, **more)
    assert first.status == 200, first.body
    again = request(gateway, target, key, version, **more)
    assert again.replayed and again.same_as(first) and tally.count() == 1
    return first


@BOTH
@pytest.mark.parametrize("inner", [
    [""], ["", ""], ["rewrite ^/(.*) /other/$1 break;"], ["idempotency_in_doubt retry;"], ["proxy_set_body changed;", ""],
    ["idempotency_scope shared;", ""], ["idempotency keys observe;"], ["idempotency_required off; proxy_buffering off;"]])
def test_servers_of_one_nginx_in_a_row_execute_once(chain, tally, key, version, inner):
    once(chain(*inner), tally, key, version)


def test_an_outer_guard_that_only_observes_does_not_stop_an_inner_one(chain, tally, key):
    gateway = chain("idempotency keys;", guard="idempotency keys observe;")
    first = request(gateway, "/a", key)
    assert first.status == 200 and request(gateway, "/a", key).body == first.body and tally.count() == 1


@pytest.mark.parametrize("inner", ["idempotency other;", "idempotency_scope shared;"])
def test_an_inner_guard_with_keys_of_its_own_keeps_them(chain, tally, key, inner):
    gateway = chain(inner, http=store_line("other"))
    first = once(gateway, tally, key)
    with Http1(gateway.inner) as client:
        client.send("/a", key)
        assert client.read().same_as(request(gateway, "/a", key)) and tally.count() == 1
    assert first.status == 200


def test_duplicates_of_a_running_request_wait_at_the_outer_guard(chain, tally, key):
    gateway = chain("", guard="idempotency keys; idempotency_wait 0;")
    with Http1(gateway.port) as first:
        first.send("/a?gate=g", key)
        wait_until(lambda: tally.count() == 1)
        assert code(request(gateway, "/a?gate=g", key)) == "in-progress"
        tally.open("g")
        assert first.read().status == 200
    assert request(gateway, "/a?gate=g", key).replayed and tally.count() == 1


def test_a_client_that_leaves_does_not_end_it(chain, tally, key):
    gateway = chain("", "")
    with Http1(gateway.port) as first:
        first.send("/a?gate=g", key)
        wait_until(lambda: tally.count() == 1)
        first.reset()
    tally.open("g")
    retry = request(gateway, "/a?gate=g", key)  # waits, or comes later
    assert retry.replayed and retry.status == 200 and tally.count() == 1


def test_no_client_passes_for_an_execution(chain, tally, key):
    """Neither with a word of its own, nor with what an earlier execution of the key was known by."""
    gateway = chain("", guard="idempotency keys; idempotency_wait 0;")
    assert request(gateway, "/a?status=429", key).status == 429  # released
    (old,) = tally.requests[0].header("Idempotency-Execution")
    with Http1(gateway.port) as first:
        first.send("/a?gate=g&status=429", key + "2")
        wait_until(lambda: tally.count() == 2)
        (other,) = tally.requests[1].header("Idempotency-Execution")
        for port in gateway.port, gateway.inner:
            for token in "0" * 32, "f" * 32, old, "", other[:-1], other + "0", "x" * 5000:
                with Http1(port) as client:
                    client.send("/a?gate=g&status=429", key + "2", headers=[("Idempotency-Execution", token)])
                    assert code(client.read()) == "in-progress", token
        assert tally.count() == 2
        tally.open("g")
        first.read()
    forged = request(gateway, "/b", key + "3", headers=[("Idempotency-Execution", other), ("idempotency_execution", other)])
    assert forged.status == 200 and request(gateway, "/b", key + "3").replayed
    assert tally.seen("/b")[0].header("Idempotency-Execution")[0] not in (old, other) and tally.count("/b") == 1
    assert not forged.all("Idempotency-Execution")


def test_the_backend_gets_claim_and_attempt_of_the_execution(chain, tally, key):
    gateway = chain("", http="proxy_set_header X-Claim $idempotency_claim; proxy_set_header X-Attempt $idempotency_attempt;")
    once(gateway, tally, key)
    (seen,) = tally.requests
    (claim,) = seen.header("X-Claim")
    assert len(claim) == 114 and seen.header("X-Attempt") == ["1"] == seen.header("Idempotency-Attempt")


def test_an_unknown_outcome_stays_one(chain, tally, key):
    gateway = chain("")
    assert request(gateway, "/a?rst=1", key).status == 502
    assert code(request(gateway, "/a?rst=1", key)) == "outcome-unknown" and tally.count() == 1


@pytest.mark.server_only
def test_gateways_in_a_row_that_share_a_store_execute_once(nginx, tally, tmp_path, key):
    port = tally.port
    for _ in range(3):
        gateway = nginx(f"location / {{ idempotency keys; proxy_pass http://127.0.0.1:{port}; }}",
                        http=store_line(directory=str(tmp_path)))
        port = gateway.port
    once(gateway, tally, key)


@pytest.mark.ci
@pytest.mark.server_only
def test_an_inner_guard_whose_store_is_silent_refuses_and_a_retry_is_executed(chain, tally, key):
    server = own_server()
    wire = Wire(server.port, delay=3)
    try:
        gateway = chain("idempotency slow;", http=line_to(server) + line_to(server, "slow", wire.port, "300ms"), store="")
        refused = request(gateway, "/a", key)
        assert refused.status == 503 and code(refused) == "store-unavailable" and tally.count() == 0
        wire.delay = 0
        recovers(gateway, key, target="/a")
        assert request(gateway, "/a", key).replayed and tally.count() == 1
    finally:
        wire.close()
        server.stop()


def test_a_service_that_forwards_its_fields_and_retries_is_guarded(guarded, tally, key):
    gateway = guarded()
    with Http1(gateway.port) as client:
        client.send("/orders?gate=g", key)
        fields = [("Idempotency-Execution", *wait_until(lambda: tally.seen("/orders"))[0].header("Idempotency-Execution"))]
        assert [request(gateway, "/charges", key, headers=fields).replayed for _ in range(3)] == [False, True, True]
    assert tally.count("/charges") == 1


@pytest.mark.parametrize("inner", [[""], ["", ""], ["idempotency_scope shared;"]])
def test_what_may_be_half_a_response_is_not_kept_behind_an_inner_guard(chain, key, inner):
    gateway = chain(*inner)
    first = request(gateway, "/a?eof=1", key)
    assert first.status == 200 and not first.all("Idempotency-Body")
    assert code(request(gateway, "/a?eof=1", key)) == "response-not-kept"


def test_a_backend_that_is_down_behind_an_inner_guard_frees_the_key(chain, tally, key):
    gateway = chain("")
    tally.close()
    assert [request(gateway, "/a", key).status for _ in range(2)] == [502, 502]


def test_the_backend_hears_the_attempt_of_the_outer_guard(chain, tally, key):
    gateway = chain("", guard="idempotency keys; idempotency_in_doubt retry;")
    for _ in range(2):
        request(gateway, "/a?rst=1", key)
    assert [each.header("Idempotency-Attempt") for each in tally.requests] == [["1"], ["2"]]


def test_a_proxy_between_two_guards_that_sends_again_frees_no_key(nginx, tally, key):
    inner = "proxy_pass http://127.0.0.1:$server_port/inner?gate=g;"
    gateway = nginx(f"""
        location / {{ idempotency keys; proxy_pass http://127.0.0.1:$server_port/between; }}
        location /between {{ proxy_read_timeout 1s; error_page 504 = @again; {inner} }}
        location @again {{ {inner} }}
        location /inner {{ idempotency keys; idempotency_wait 0; proxy_pass http://127.0.0.1:{tally.port}; }}""")
    request(gateway, "/a", key)
    assert code(request(gateway, "/a", key)) == "outcome-unknown" and tally.count() == 1


@pytest.mark.parametrize("lists,status,word", [
    ("correctable none", 422, "executed"), ("retryable none", 429, "executed"), ("retryable 5xx", 500, "not-executed")])
def test_a_list_that_either_guard_sets_wins_over_the_defaults_of_the_other(chain, lists, status, word):
    for gateway in chain("", outer=f"idempotency_{lists};"), chain(f"idempotency_{lists};"):
        assert outcome(gateway, f"/a?status={status}") == word
