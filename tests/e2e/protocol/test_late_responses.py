"""With idempotency_late, a response that comes after the backend's timeout is recorded."""
import json
import os
import re
import signal
import socket
import ssl

import pytest

from harness.client import Http1, Http2, request
from harness.gateway import alive, settle
from harness.outcomes import problem
from harness.status import LOCATION, metric
from harness.stores import store_line
from harness.tally import Tally, read_request
from harness.wait import wait_until

LATE = "idempotency_late 1m; proxy_read_timeout 50ms;"
SLOW = "/a?gate=g&status=201"


def is_sent_away(answer):
    return (answer.status, problem(answer), answer.get("Retry-After")) == (504, "in-progress", "1")


@pytest.mark.each_store("ci")
def test_a_late_execution_keeps_its_lease_and_its_response_is_replayed(guarded, tally, key):
    gateway = guarded(LATE + "idempotency_lease 2s; idempotency_in_doubt retry;")
    with Http1(gateway.port) as client:
        client.send(SLOW, key)
        first = client.read()
        assert is_sent_away(first) and first.get("Connection") == "close" and client.stream.read() == b""
    with Http1(gateway.port) as client:
        settle(2.1)
        client.send(SLOW, key)
        gateway.wait_until_idle()
        tally.open("g")
        retry = client.read()
    assert (retry.status, retry.replayed, retry.get("Retry-After"), tally.count()) == (201, True, None, 1)
    assert sorted(line.split()[2:4] for line in gateway.results(2)) == [["201", "replayed"], ["504", "executed"]]


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize("buffering", ["on", "off"])
def test_a_late_response_is_judged_and_recorded_like_any_other(guarded, tally, tmp_path, version, buffering):
    (tmp_path / "file").write_text("a file")
    gateway = guarded(f"{LATE} proxy_buffering {buffering}; idempotency_stream auto linger=0; idempotency_fingerprint $uri;"
                      "gzip on; gzip_types *; sub_filter nothing else; sub_filter_types *;", f"location = /file {{ root {tmp_path}; }}")
    for number, (script, expected) in enumerate([
            ("len=500000&h=X-Mine:1", 500000), ("len=9&chunked=1", 9), ("nobody=204", 0), ("h=X-Accel-Redirect:/file", 6),
            ("len=7&chunked=1&h=Content-Type:text/event-stream", 7), ("len=3000000", "response-not-kept"),
            ("len=3000000&chunked=1", "response-not-kept"), ("rst=1", "outcome-unknown"), ("len=100&cut=5", "outcome-unknown"),
            ("status=503", "outcome-unknown"), ("status=429", "in-progress")]):
        assert is_sent_away(request(gateway, f"/a?gate={number}&{script}", f"k{number}", version)), script
        tally.open(str(number))
        retry = request(gateway, "/a?gate=never", f"k{number}")  # after 429 it is executed, and late again
        assert (len(retry.body) if retry.replayed else problem(retry)) == expected, script
        assert (retry.get("X-Mine") == "1") == (number == 0) and (retry.status == 504) == (expected == "in-progress")


@pytest.mark.parametrize("version, buffering", [(1, "on"), (1, "off"), (2, "on"), (2, "off")])
def test_a_body_that_stalls_is_awaited(guarded, tally, key, version, buffering):
    gateway, target = guarded(f"{LATE} proxy_buffering {buffering};"), "/a?sse=1&status=201&h=Content-Type:text/plain&h=Set-Cookie:a=1"
    while not re.search("late response while (reading upstream|sending to client)", gateway.log()):  # else the header was late too
        key += "x"
        first = request(gateway, target, key, version)
        assert is_sent_away(first) and first.get("Set-Cookie") is None
    tally.open("sse")
    retry = request(gateway, target, key)
    assert (retry.status, retry.body, retry.get("Set-Cookie")) == (201, b"data: first\n\ndata: last\n\n", "a=1")


def test_a_stream_that_stalls_keeps_its_client(guarded, tally, key):
    gateway = guarded("idempotency_late 1m; proxy_read_timeout 1s;")
    with Http1(gateway.port) as client:
        client.send("/a?sse=1", key)
        wait_until(lambda: "for a late response" in gateway.log())
        tally.open("sse")
        assert client.read().body == request(gateway, "/a?sse=1", key).body == b"data: first\n\ndata: last\n\n"


def test_an_upload_that_stalls_is_finished(nginx, key):
    body = b"x" * 20_000_000
    with socket.create_server(("127.0.0.1", 0)) as listener:
        gateway = nginx(f"""location / {{ idempotency keys; idempotency_late 1m; proxy_send_timeout 50ms; client_max_body_size 0;
                                          proxy_pass http://127.0.0.1:{listener.getsockname()[1]}; }}""")
        assert is_sent_away(request(gateway, "/a", key, body=body))
        with listener.accept()[0] as connection, connection.makefile("rb") as stream:
            read_request(stream)
            connection.sendall(b"HTTP/1.1 201 Created\r\nContent-Length: 2\r\n\r\nok")
            assert request(gateway, "/a", key, body=body).body == b"ok"


def test_a_backend_with_tls_is_awaited_on_a_kept_connection_too(nginx, certificate):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*certificate)
    backend = Tally(context)
    gateway = nginx(f'proxy_set_header Connection ""; location / {{ idempotency keys; {LATE} proxy_pass https://api; }} location /free {{ proxy_pass https://api; }}',
                    http=store_line() + f"upstream api {{ server 127.0.0.1:{backend.port}; keepalive 2; }}", workers=1)
    for key in ("new", "kept"):
        assert is_sent_away(request(gateway, f"/a?keep=1&gate={key}", key))
        backend.open(key)
        assert request(gateway, f"/a?keep=1&gate={key}", key).replayed
        assert request(gateway, "/free?keep=1").status == 200
    gateway.stop()
    wait_until(lambda: backend.ended >= 3)
    assert (backend.count(), backend.ended) == (4, 3)
    backend.close()


def test_the_key_is_in_doubt_when_the_extra_time_is_over(guarded, tally, key):
    gateway = guarded("idempotency_late 300ms; proxy_read_timeout 50ms;")
    assert is_sent_away(request(gateway, SLOW, key))
    assert problem(request(gateway, SLOW, key)) == "outcome-unknown"
    assert "(cause timeout, " in gateway.log() and tally.count() == 1


def test_an_http2_connection_serves_the_retry(guarded, tally, key):
    with Http2(guarded(LATE).port2) as client:
        assert is_sent_away(client.read(client.send(SLOW, key)))
        retry = client.send(SLOW, key)
        tally.open("g")
        assert client.read(retry).replayed


@pytest.mark.parametrize("reads", [True, False])
@pytest.mark.parametrize("target, gate", [(SLOW, "g"), ("/a?sse=1&h=Content-Type:text/plain", "sse")])
def test_a_client_without_room_for_the_answer_delays_no_record(guarded, tally, key, reads, target, gate):
    gateway = guarded(LATE)
    with Http2(gateway.port2) as client:
        client.h2.update_settings({4: 0})
        stream = client.send(target, key)
        client.wait_for_response()
        if reads:
            client.h2.increment_flow_control_window(10000, stream)
            client.flush()
            assert is_sent_away(client.read(stream))
        tally.open(gate)
        assert request(gateway, target, key).replayed


def test_a_contract_shapes_the_answer(guarded, key):
    stripe = request(guarded(LATE + "idempotency_contract stripe;"), SLOW, key)
    assert (stripe.status, stripe.get("Stripe-Should-Retry")) == (504, "true")
    rpc = request(guarded(LATE + "idempotency_contract jsonrpc;"), SLOW, key + "2", headers=[("Content-Type", "application/json")],
                  body=b'{"jsonrpc":"2.0","id":7,"method":"tools/call"}')
    assert (rpc.status, json.loads(rpc.body)["id"], json.loads(rpc.body)["error"]["data"]["code"]) == (200, 7, "in-progress")


def test_late_executions_take_an_eighth_of_the_connections(guarded, tally):
    gateway = guarded(LATE, workers=1, connections=64)
    assert [problem(request(gateway, SLOW, f"k{number}")) for number in range(10)] == 8 * ["in-progress"] + 2 * ["outcome-unknown"]
    assert gateway.log().count("8 executions are waiting for a late response") == 1
    tally.open("g")
    gateway.results(10)
    assert is_sent_away(request(gateway, "/a?gate=never", "again"))


def test_a_server_that_hangs_gets_no_new_requests_and_its_try_counts_as_sent(nginx, tally, key):
    with socket.create_server(("127.0.0.1", 0)) as hanging:
        port = hanging.getsockname()[1]
        gateway = nginx(f"""location / {{ idempotency keys; {LATE} proxy_next_upstream error non_idempotent; proxy_pass http://api; }}
                            location /free {{ proxy_pass http://api; }}""", workers=1, http=store_line() + f"""
            upstream api {{ server 127.0.0.1:{port} fail_timeout=1m; server 127.0.0.1:{tally.port} max_fails=0; }}""")
        assert is_sent_away(request(gateway, "/a?status=429", key))
        assert [request(gateway, "/free").status for _ in range(4)] == 4 * [200]
    assert problem(request(gateway, "/a?status=429", key)) == "outcome-unknown" and tally.count("/a") == 1
    assert f"(cause earlier-attempt, backend 127.0.0.1:{port})" in gateway.log()


def test_an_idem_in_front_is_kept_waiting(guarded, nginx, tally, key):
    inner = guarded(LATE)
    outer = nginx(f"location / {{ idempotency keys; idempotency_scope shared; proxy_pass http://127.0.0.1:{inner.port}; }}")
    with Http1(outer.port) as client:
        client.send(SLOW, key)
        wait_until(lambda: "for a late response" in inner.log())
        tally.open("g")
        assert client.read().status == 201


@pytest.mark.parametrize("version", [1, 2])
def test_a_reload_and_a_graceful_stop_wait_for_it(guarded, tally, key, version):
    gateway = guarded(LATE, workers=1)
    assert is_sent_away(request(gateway, SLOW, key, version))
    gateway.reload()
    tally.open("g")
    assert request(gateway, SLOW, key).replayed

    assert is_sent_away(request(gateway, "/b?gate=last", "last", version))
    master, gateway.running = gateway.pid(), False
    os.kill(master, signal.SIGQUIT)
    wait_until(lambda: re.search("a stopping worker waits.*POST /b", gateway.log()))
    tally.open("last")
    wait_until(lambda: not alive(master))
    gateway.check_log()
    assert any(line.startswith("POST /b 504 executed") for line in gateway.results())


@pytest.mark.parametrize("version", [1, 2])
def test_the_shutdown_timeout_ends_it_in_doubt(guarded, key, version):
    gateway = guarded(LATE, workers=1, shutdown="100ms")
    assert is_sent_away(request(gateway, SLOW, key, version))
    gateway.reload()
    assert problem(request(gateway, SLOW, key)) == "outcome-unknown" and "(cause gateway-stopped, " in gateway.log()


def test_late_executions_are_counted_across_a_reload(guarded, tally, key):
    def counts():
        return [metric(gateway, "idempotency_late_executions_" + name, store="keys", zone="_") for name in ("total", "in_flight")]

    gateway = guarded(LATE, LOCATION)
    assert counts() == [0, 0] and is_sent_away(request(gateway, SLOW, key))
    assert gateway.reload() == "reloaded" and counts() == [1, 1]
    tally.open("g")
    wait_until(lambda: counts() == [1, 0])
