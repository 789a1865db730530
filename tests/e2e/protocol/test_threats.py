"""The rows of docs/project/threats.md that no other story shows."""
import hashlib
import pathlib
import re

from harness.client import Http1, request
from harness.gateway import NGINX, children
from harness.served import Served
from harness.status import LOCATION, store
from harness.stores import store_line
from harness.tokens import Signer, bearer, publish
from harness.wait import wait_until

ALICE, MALLORY = bearer("alice"), bearer("mallory")


def claims(gateway):
    return sum(store(gateway)["operations"]["claim"]["outcomes"].values())


def test_a_key_that_another_caller_took_first_is_still_free(guarded, tally, key):
    gateway = guarded()
    request(gateway, "/a", key + "-done", headers=MALLORY)
    assert request(gateway, "/a?rst=1", key + "-doubt", headers=MALLORY).status == 502
    with Http1(gateway.port) as running:
        running.send("/a?gate=g", key + "-running", headers=MALLORY)
        wait_until(lambda: tally.count() == 3)
        for state in ("-done", "-doubt", "-running"):
            assert [request(gateway, "/a", key + state, headers=ALICE).replayed for _ in range(2)] == [False, True]
        tally.open("g")
    assert tally.count() == 6


def test_another_callers_key_costs_the_same_work_as_an_unused_one(guarded, tally, key):
    gateway = guarded("idempotency_wait 10s; add_header X-Waited $idempotency_wait_time;", LOCATION)

    def work(guess):
        before = claims(gateway)
        response = request(gateway, "/a", guess, headers=MALLORY)
        return response.status, response.replayed, response.get("X-Waited"), claims(gateway) - before

    request(gateway, "/a", key + "-done", headers=ALICE)
    with Http1(gateway.port) as running:
        running.send("/a?gate=g", key + "-running", headers=ALICE)
        wait_until(lambda: tally.count() == 2)
        assert work(key + "-unused") == work(key + "-done") == work(key + "-running")
        tally.open("g")


def test_a_response_cannot_add_a_field_or_a_second_response_to_its_replay(guarded, tally, key):
    gateway = guarded("proxy_ignore_headers X-Accel-Redirect; proxy_pass_header X-Accel-Redirect;",
                      "location /private { internal; return 200 private; }")
    tally.bodies["evil"] = b"X-Evil: 1\r\n\r\n0\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nevil"
    target = "/a?is=evil&chunked=1&h=X-Note:a%250d%250aX-Evil:1$host&h=X-Accel-Redirect:/private"
    with Http1(gateway.port) as client:
        for replayed in (False, True, True):
            client.send(target, key)
            response = client.read()
            assert response.replayed == replayed and response.body == tally.bodies["evil"]
            assert response.all("X-Note") == ["a%0d%0aX-Evil:1$host"] and not response.all("X-Evil")


def test_ambiguous_framing_claims_nothing(guarded, tally, key):
    gateway = guarded("", LOCATION)
    for rest in ("Content-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
                 "Content-Length: 2\r\nContent-Length: 4\r\n\r\n{}{}",
                 "Content-Length: 2\r\nTransfer-Encoding : chunked\r\n\r\n{}",
                 "Transfer-Encoding: identity, chunked\r\n\r\n0\r\n\r\n",
                 "Transfer-Encoding: chunked\r\n\r\n2\r\n{}{}\r\n0\r\n\r\n"):
        with Http1(gateway.port) as client:
            client.send_raw(f"POST /a HTTP/1.1\r\nHost: gateway\r\nIdempotency-Key: {key}\r\n{rest}".encode())
            assert client.read().status in (400, 501), rest
    assert tally.count() == 0 and claims(gateway) == 0


def test_the_backend_gets_exactly_the_bytes_that_were_hashed(guarded, tally, key):
    gateway = guarded("proxy_request_buffering off; proxy_set_header X-Hashed $idempotency_body_sha256;")
    body = b"0\r\n\r\nPOST /smuggled HTTP/1.1\r\nHost: gateway\r\nContent-Length: 0\r\n\r\n"
    request(gateway, "/a?keep=1", key, body=body, chunked=True)
    assert request(gateway, "/a?keep=1", key, version=2, body=body).replayed
    (seen,) = tally.requests
    assert seen.body == body and seen.header("X-Hashed") == [hashlib.sha256(body).hexdigest()]
    assert seen.header("Content-Length") == [str(len(body))] and not seen.header("Transfer-Encoding")


def test_limit_conn_bounds_the_waiters_of_one_caller(guarded, tally, key, tmp_path):
    signer = Signer("HS256")
    gateway = guarded(f"""idempotency_token {publish(tmp_path / 'jwks.json', signer.jwk)}; idempotency_wait 60s;
                          limit_conn callers 2; limit_conn_status 429;""", LOCATION,
                      http=store_line() + "limit_conn_zone $idempotency_caller zone=callers:1m;")
    with Http1(gateway.port) as first, Http1(gateway.port) as second:
        for client in (first, second):
            client.send("/a?gate=g", key, headers=bearer(signer.token()))
        wait_until(lambda: store(gateway)["waiting"] == 1)
        assert request(gateway, "/a?gate=g", key, headers=bearer(signer.token())).status == 429
        assert request(gateway, "/a", key, headers=bearer(signer.token(sub="bob"))).status < 300
        tally.open("g")
        assert first.read().body == second.read().body


def test_the_workers_of_the_ready_gateway_dump_no_core(tally, tmp_path):
    with Served(tmp_path, "--nginx", NGINX, "--store", "memory:", upstream=f"http://127.0.0.1:{tally.port}") as served:
        for worker in children(served.master):
            limits = pathlib.Path(f"/proc/{worker}/limits")
            wait_until(lambda: re.search(r"Max core file size +0 +0 ", limits.read_text()), what="the hard limit")
