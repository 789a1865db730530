"""What is kept, released, or in doubt: the table of outcomes, over both protocols and both ways of buffering."""
import itertools
import json
import ssl
import subprocess

import pytest

from harness.client import request
from harness.gateway import version
from harness.outcomes import problem
from harness.ports import free_port
from harness.stores import store_line
from harness.tally import Tally

BOTH = pytest.mark.parametrize("version", [1, 2])
BUFFERING = pytest.mark.parametrize("buffering", ["on", "off"])


def code(response):
    assert response.get("Content-Type") == "application/problem+json", response.body
    assert response.get("Content-Language") == "en"
    problem = json.loads(response.body)
    assert problem["status"] == response.status and problem["title"] and problem["detail"] and problem["type"]
    return problem["code"]


@BOTH
@BUFFERING
@pytest.mark.parametrize("status", [200, 201, 202, 299, 301, 303, 400, 402, 404, 406, 409, 422, 500, 501])
def test_a_whole_answer_is_kept_and_replayed(guarded, tally, key, version, buffering, status):
    gateway = guarded(f"proxy_buffering {buffering};")
    first = request(gateway, f"/a?status={status}", key, version)
    second = request(gateway, f"/a?status={status}", key, version)
    assert first.status == status and not first.replayed
    assert second.replayed and second.same_as(first)
    assert tally.count("/a") == 1


@BOTH
@BUFFERING
@pytest.mark.parametrize("status", [401, 403, 425, 429])
def test_a_backend_that_says_it_did_not_do_it_is_asked_again(guarded, tally, key, version, buffering, status):
    gateway = guarded(f"proxy_buffering {buffering};")
    for n in (1, 2):
        response = request(gateway, f"/a?status={status}", key, version)
        assert response.status == status and not response.replayed
        assert tally.count("/a") == n
    assert all(" released " in line for line in gateway.results(2))


@BOTH
@BUFFERING
@pytest.mark.parametrize("script,status", [
    ("status=502", 502), ("status=504", 504), ("rst=1", None), ("drop=1", None),
    ("len=1000&cut=5", None), ("len=1000&chunkcut=1", None), ("len=9000&cut=8000", None),
])
def test_an_execution_without_a_whole_answer_leaves_the_key_in_doubt(guarded, tally, key, version, buffering,
                                                                     script, status):
    gateway = guarded(f"proxy_buffering {buffering};")
    assert request(gateway, "/a?" + script, key, version).status == (status or 502)
    retry = request(gateway, "/a?" + script, key, version)
    assert retry.status == 409 and code(retry) == "outcome-unknown" and retry.get("Retry-After") is None
    assert tally.count("/a") == 1


def test_half_a_success_leaves_a_doubt_whatever_its_status_and_method(guarded, tally):
    gateway = guarded("idempotency_methods POST PUT PATCH DELETE;")
    cases = list(itertools.product(("POST", "PUT", "PATCH", "DELETE"), (200, 201, 202, 303), ("cut=5", "chunkcut=1")))
    for number, (method, status, end) in enumerate(cases):
        _, retry = (request(gateway, f"/a?status={status}&len=1000&{end}", f"order-{number}", method=method) for _ in range(2))
        assert (retry.status, retry.replayed) == (409, False) and code(retry) == "outcome-unknown", (method, status, end)
    assert tally.count("/a") == len(cases)


def test_a_timeout_after_the_request_was_sent_leaves_the_key_in_doubt(guarded, tally, key):
    gateway = guarded("proxy_read_timeout 300ms; idempotency_late 0;")
    assert request(gateway, "/a?gate=never", key).status == 504
    assert code(request(gateway, "/a?gate=never", key)) == "outcome-unknown"
    assert tally.count("/a") == 1


def test_a_doubt_is_not_told_as_if_it_were_the_stores_fault(guarded, key):
    gateway = guarded()
    request(gateway, "/a?drop=1", key)
    request(gateway, "/a?drop=1", key)
    told = [line for line in gateway.log().splitlines() if " is in doubt: " in line or "outcome-unknown" in line]
    assert len(told) == 2 and not any("while waiting" in line for line in told), told


def test_an_answer_with_an_interim_one_before_it_passes_and_may_be_in_doubt(guarded, tally, key):
    """nginx before 1.29 takes the interim one for the answer, and hands on the rest as its body."""
    gateway = guarded()
    first, retry = (request(gateway, "/a?pre=103&status=201", key) for _ in range(2))
    assert first.status == 201 and b"execution 1" in first.body and tally.count("/a") == 1
    assert retry.replayed and retry.same_as(first) if version() >= (1, 29) else code(retry) == "outcome-unknown"


def test_a_response_that_no_record_can_hold_is_not_executed_again(guarded, tally, key):
    gateway = guarded("idempotency_in_doubt retry;")
    target = f"/a?status=201&h={'X' * 300}:1"
    assert request(gateway, target, key).status == 201
    retry = request(gateway, target, key)
    assert code(retry) == "response-not-kept" and json.loads(retry.body)["original_status"] == 201
    assert tally.count("/a") == 1


@BOTH
def test_a_request_that_never_left_is_released(nginx, tally, key, version):
    """Connection refused: the backend is down, comes up, and the retry is executed."""
    port = free_port()
    gateway = nginx(f"location / {{ idempotency keys; proxy_pass http://127.0.0.1:{port}; }}")
    assert request(gateway, "/a", key, version).status == 502
    assert " released " in gateway.results(1)[0]
    gateway.parts["server"] = f"location / {{ idempotency keys; proxy_pass http://127.0.0.1:{tally.port}; }}"
    assert gateway.reload() == "reloaded"
    assert request(gateway, "/a", key, version).status == 200
    assert tally.count("/a") == 1


@pytest.fixture
def tls_tally(tmp_path):
    """Serves with a certificate of its own, "ours" in tmp_path."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", "/CN=ours", "-days", "2", "-keyout", tmp_path / "key", "-out", tmp_path / "ours"],
                   check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "ours", tmp_path / "key")
    backend = Tally(context)
    yield backend
    backend.close()


def test_over_tls_a_handshake_is_no_request(nginx, tls_tally, tmp_path, key):
    gateway = nginx(f"""
        idempotency keys; proxy_ssl_verify on; proxy_ssl_trusted_certificate {tmp_path}/ours;
        location / {{ proxy_ssl_name ours; proxy_pass https://127.0.0.1:{tls_tally.port}; }}
        location /distrusted {{ proxy_ssl_name theirs; proxy_pass https://127.0.0.1:{tls_tally.port}; }}""")
    assert request(gateway, "/a", key).status == 200 and request(gateway, "/a", key).replayed
    for _ in range(2):
        assert request(gateway, "/distrusted", key + "2").status == 502
    assert request(gateway, "/b?drop=1", key + "3").status == 502
    assert code(request(gateway, "/b?drop=1", key + "3")) == "outcome-unknown"
    assert tls_tally.count() == 2


def test_no_live_upstream_and_no_resolver_release_the_key(nginx, key):
    gateway = nginx("""
        location /down { idempotency keys; proxy_pass http://down; }
        location /name { idempotency keys; set $h nowhere.invalid; proxy_pass http://$h; }
    """, http=store_line() + "upstream down { server 127.0.0.1:1 down; }")
    for path in ("/down", "/down", "/name", "/name"):
        assert request(gateway, path, key + path[1:]).status == 502
    assert all(" released " in line for line in gateway.results(4))


def test_the_lists_of_statuses_are_the_operators(guarded, tally):
    gateway = guarded("idempotency_retryable 404; idempotency_unknown 500;")
    request(gateway, "/r?status=404", "k1")
    request(gateway, "/r?status=404", "k1")
    assert tally.count("/r") == 2
    request(gateway, "/u?status=500", "k2")
    assert code(request(gateway, "/u?status=500", "k2")) == "outcome-unknown"
    request(gateway, "/k?status=503", "k3")
    assert request(gateway, "/k?status=503", "k3").replayed


@BOTH
def test_under_retry_a_key_in_doubt_is_executed_again_and_says_so(guarded, tally, key, version):
    gateway = guarded("idempotency_in_doubt retry;")
    assert request(gateway, "/a?rst=1", key, version).status == 502
    assert request(gateway, "/a?rst=1", key, version).status == 502
    assert [r.header("Idempotency-Attempt") for r in tally.seen("/a")] == [["1"], ["2"]]


def test_a_release_does_not_forget_an_earlier_attempt_in_doubt(guarded, tally, key):
    """Attempt 1 is unknown, attempt 2 is refused by the backend: attempt 1 is still unknown."""
    gateway = guarded("idempotency_in_doubt retry; idempotency_fingerprint $uri;")
    request(gateway, "/a?rst=1", key)
    assert request(gateway, "/a?status=429", key).status == 429
    assert request(gateway, "/a", key).status == 200
    assert [r.header("Idempotency-Attempt") for r in tally.seen("/a")] == [["1"], ["2"], ["3"]]


def test_the_clients_own_attempt_header_is_replaced(guarded, tally, key):
    """Also one that a backend behind FastCGI, or one that speaks WSGI, would take for it."""
    gateway = guarded(http=store_line() + "underscores_in_headers on;")
    request(gateway, "/a", key, headers=[("Idempotency-Attempt", "9"), ("idempotency-attempt", "7")])
    request(gateway, "/b", key + "b", headers=[("Idempotency_Attempt", "9")])
    for path in ("/a", "/b"):
        fields = [(name.lower(), value) for name, value in tally.seen(path)[0].headers]
        assert ("idempotency-attempt", "1") in fields
        assert {value for name, value in fields if name.replace("_", "-") == "idempotency-attempt"} == {"1"}


def test_return_answers_before_the_guard(nginx, key):
    """The rewrite phase comes first: such a location is not guarded, as the documentation says."""
    gateway = nginx("location / { idempotency keys; return 201 $request_id; }")
    assert request(gateway, "/a", key).body != request(gateway, "/a", key).body


def test_of_a_doubt_only_retries_get_a_4xx(guarded, tally):
    gateway = guarded(f"""
        location /slow {{ proxy_read_timeout 100ms; idempotency_late 0; proxy_pass http://127.0.0.1:{tally.port}; }}
        location /own {{ idempotency_answer outcome-unknown status=500; proxy_pass http://127.0.0.1:{tally.port}; }}""")
    for number, (target, status) in enumerate([
            ("/a?drop=1", 502), ("/a?len=100&cut=5", 502), ("/a?status=400&h=Idempotency-Outcome:unknown", 502),
            ("/slow?gate=never", 504), ("/slow?sse=1&h=Content-Type:text/plain", 504), ("/a?status=408", 504)]):
        first, retry = (request(gateway, target, f"k{number}") for _ in range(2))
        assert (first.status, json.loads(first.body)["status"], retry.status) == (status, status, 409), target
        assert problem(first) == problem(retry) == "outcome-unknown" and first.get("Retry-After") is None
    assert request(gateway, "/a?status=503", "backend's").body.startswith(b"execution")
    assert request(gateway, "/own?drop=1", "configured").status == 500


@BOTH
def test_a_doubt_that_is_retried_is_no_4xx_either(guarded, key, version):
    gateway = guarded("idempotency_in_doubt retry; idempotency_fingerprint $uri;")
    assert [request(gateway, f"/a?status={status}", key, version).status for status in (408, 401, 201)] == [502, 401, 201]
