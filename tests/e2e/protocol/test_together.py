"""Requests that nginx reads in one go are claimed together, and each gets its own answer."""
import contextlib
import os
import signal
import socket
import threading

import pytest

from harness.client import Http1, Http2, request
from harness.gateway import alive, freeze, open_files, settle, sleeps_in, unread
from harness.load import code
from harness.wait import wait_until


def test_each_of_many_gets_its_own_answer(guarded, tally, key):
    gateway = guarded("idempotency_wait 20s; idempotency_required on;", workers=1)
    first = request(gateway, "/old", f"{key}-old")
    with Http2(gateway.port2) as client:
        with client.at_once():
            new = [client.send(f"/a{n}?status=201&len={n + 1}", f"{key}-{n}") for n in range(20)]
            twins = [client.send("/twin?sleep=0.1", f"{key}-twin") for _ in range(5)]
            replay = client.send("/old", f"{key}-old")
            other = client.send("/old", f"{key}-old", body=b"another")
            missing = client.send("/old")
            invalid = client.send("/old", "x" * 300)
            read_only = client.send("/get", method="GET", body=None)
        answers = dict(zip(streams := [*new, *twins, replay, other, missing, invalid, read_only],
                           client.read_all(streams)))
    assert [(answers[s].status, len(answers[s].body)) for s in new] == [(201, n + 1) for n in range(20)]
    assert all(tally.count(f"/a{n}") == 1 for n in range(20))
    assert len({answers[s].body for s in twins}) == 1 and tally.count("/twin") == 1
    assert [answers[s].replayed for s in twins].count(False) == 1
    assert answers[replay].replayed and answers[replay].body == first.body and tally.count("/old") == 1
    assert [answers[s].status for s in (other, missing, invalid, read_only)] == [422, 400, 400, 200]


def test_many_connections_in_one_turn(guarded, tally, key):
    """All requests are there before the worker looks: of ten users with one key, and of one user ten times."""
    gateway = guarded("idempotency_wait 20s;", workers=1)
    (worker,) = gateway.workers()
    users = [f"user-{n}" for n in range(10)] + 10 * ["twin"]
    with contextlib.ExitStack() as connections:
        clients = [connections.enter_context(Http1(gateway.port)) for _ in users]
        for client in clients:  # so that each is accepted
            client.send("/warm", method="GET", body=None)
            assert client.read().status == 200
        freeze(worker)
        for client, user in zip(clients, users):
            client.send(f"/a?sleep=0.1&h=X-User:{user}", key, headers=[("Authorization", user)])
        os.kill(worker, signal.SIGCONT)
        answers = [client.read() for client in clients]
    assert [answer.get("X-User") for answer in answers] == users
    assert len({answer.body for answer in answers}) == 11 and tally.count("/a") == 11
    assert [answer.replayed for answer in answers].count(True) == 9


def test_requests_in_one_pipeline_are_answered_in_order(guarded, tally, key):
    gateway = guarded("idempotency_wait 20s;")
    text = "".join(f"POST /a{n % 4} HTTP/1.1\r\nHost: gateway\r\nIdempotency-Key: {key}-{n % 4}\r\n"
                   "Content-Length: 2\r\n\r\n{}" for n in range(12))
    with Http1(gateway.port) as client:
        client.send_raw(text.encode())
        answers = [client.read() for _ in range(12)]
    assert [answer.replayed for answer in answers] == [n >= 4 for n in range(12)]
    assert [answer.body for answer in answers] == 3 * [answer.body for answer in answers[:4]]
    assert tally.count() == 4


@pytest.mark.parametrize("how", ["reset_stream", "close"])
def test_an_upload_that_is_given_up_at_once_is_not_a_whole_one(guarded, tally, key, how):
    """Without a length, what came until the end of an HTTP/2 stream is a body; what came until its reset is none."""
    gateway = guarded(workers=1)
    with Http2(gateway.port2) as client:
        client.ping()  # who closes with something unread takes back what was sent
        with client.at_once():
            stream = client.send("/a", key, body=b"x" * 1000, end=False, length=False)
            if how == "reset_stream":
                neighbour = client.send("/b", f"{key}-b")
                client.reset_stream(stream)
        if how == "reset_stream":
            assert client.read(neighbour).status == 200
    response = request(gateway, "/a", key, body=b"y")
    assert response.status == 200 and not response.replayed and tally.count("/a") == 1


def test_a_body_is_not_lost_by_what_comes_after_it(guarded, tally, key):
    """Data after the end of an HTTP/2 stream are an error; what was sent before is the request, or nothing is."""
    gateway = guarded(workers=1)
    more = b"\0\0\1" b"\0" b"\0" b"\0\0\0\1" b"x"  # a DATA frame of one byte for stream 1
    with Http2(gateway.port2) as client:
        client.held = True
        client.send("/a", key, body=b"x" * 100, length=False)
        client.socket.sendall(client.h2.data_to_send() + more)
        gateway.wait_until_idle()
    response = request(gateway, "/a", key, body=b"x" * 100)
    assert response.status == 200 and tally.count("/a") == 1
    assert tally.seen("/a")[0].body == b"x" * 100


@contextlib.contextmanager
def held_until_its_time_is_over(guarded, tmp_path):
    """A gateway whose worker reads what came during the block and ends what it has, both in one turn.

    The worker cannot write its log until its time to shut down is over.
    """
    log = str(tmp_path / "log")
    os.mkfifo(log)
    reader = os.open(log, os.O_RDONLY | os.O_NONBLOCK)
    writer = os.open(log, os.O_WRONLY | os.O_NONBLOCK)
    gateway = guarded(workers=1, shutdown="2s", server=f"location /log {{ access_log {log}; return 204; }}")
    (worker,) = gateway.workers()
    with Http1(gateway.port) as blocker:
        blocker.send_raw(b"GET /log HTTP/1.1\r\nHost: gateway\r\n")

        def hold():
            gateway.wait_until_idle()  # the old worker has the connections
            gateway.reload()
            with contextlib.suppress(BlockingIOError):
                while os.write(writer, b"x" * 4096):
                    pass
            blocker.send_raw(b"\r\n")
            wait_until(lambda: "pipe" in sleeps_in(worker), what="the worker to be held")
            settle(2.1)  # its time to shut down

        yield gateway, hold

        def ended():
            with contextlib.suppress(BlockingIOError):
                os.read(reader, 1 << 16)
            return not alive(worker)

        wait_until(ended, what="the end of the worker")
    os.close(reader)
    os.close(writer)


def test_a_request_that_ends_right_after_its_claim_leaves_its_key_free(guarded, tally, key, tmp_path):
    with contextlib.ExitStack() as stack:
        gateway, hold = stack.enter_context(held_until_its_time_is_over(guarded, tmp_path))
        client = stack.enter_context(Http1(gateway.port))
        client.send("/a", key, body=b"ab", length=4)
        hold()
        client.send_raw(b"cd")
        stack.pop_all().close()
    assert tally.count() == 0
    response = request(gateway, "/a", key, body=b"abcd")
    assert response.status == 200 and not response.replayed


def test_a_request_that_ends_right_after_its_response_came_is_recorded(guarded, tally, key, tmp_path):
    with held_until_its_time_is_over(guarded, tmp_path) as (gateway, hold):
        with Http1(gateway.port) as client:
            client.send("/a?status=201&gate=g", key)
            wait_until(lambda: tally.count("/a") == 1, what="the execution")
            hold()
            tally.open("g")
            wait_until(lambda: unread(os.getpid(), tally.port, closed=True), what="the whole answer")
    response = request(gateway, "/a?status=201&gate=g", key)
    assert response.status == 201 and response.replayed and tally.count("/a") == 1


def test_responses_that_come_together_stay_apart(guarded, tally, key):
    """All answers are there before the worker looks: whole, empty, long, cut and missing ones."""
    gateway = guarded("idempotency_max_response 8k;", workers=1)
    (worker,) = gateway.workers()
    kept = {f"/a{n}?gate=go&status=201&len={n}": n for n in (0, 1, 100, 8000)}
    long, cut, dropped = "/long?gate=go&len=300000", "/cut?gate=go&len=100&cut=50", "/drop?gate=go&drop=1"
    keys = {uri: f"{key}-{n}" for n, uri in enumerate([*kept, long, cut, dropped])}
    with contextlib.ExitStack() as connections:
        clients = {uri: connections.enter_context(Http1(gateway.port)) for uri in keys}
        for uri, client in clients.items():
            client.send(uri, keys[uri])
        wait_until(lambda: tally.count() == len(keys), what="the executions")
        freeze(worker)
        tally.open("go")
        wait_until(lambda: unread(worker, tally.port) == len(keys) and tally.ended >= len(keys) - 1,
                   what="the answers; of the long one, its beginning")
        os.kill(worker, signal.SIGCONT)
        answers = {uri: client.read() for uri, client in clients.items()}
    again = {uri: request(gateway, uri, keys[uri]) for uri in keys}
    assert {uri: len(answers[uri].body) for uri in kept} == kept
    assert all(again[uri].replayed and again[uri].body == answers[uri].body for uri in kept)
    assert (answers[long].status, len(answers[long].body)) == (200, 300000)
    assert [answers[uri].status for uri in (cut, dropped)] == [502] * 2
    assert [code(again[uri]) for uri in (long, cut, dropped)] == ["response-not-kept"] + 2 * ["outcome-unknown"]
    assert tally.count() == len(keys)


@pytest.mark.parametrize("how", ["half-close", "close", "reset", "reset_stream", "close2"])
def test_a_client_that_leaves_in_the_turn_of_its_response(guarded, tally, key, how):
    """What it came too late for is recorded as it was; who only says that it sends no more gets it."""
    gateway = guarded(workers=1)
    (worker,) = gateway.workers()
    second = how in ("reset_stream", "close2")
    with (Http2(gateway.port2) if second else Http1(gateway.port)) as client:
        stream = client.send("/a?gate=go&status=201&reason=Fine&len=9", key)
        wait_until(lambda: tally.count("/a") == 1, what="the execution")
        freeze(worker)
        tally.open("go")
        wait_until(lambda: tally.ended == 1, what="the answer")
        if how == "reset_stream":
            client.reset_stream(stream)
        elif how == "half-close":
            client.socket.shutdown(socket.SHUT_WR)
        elif how == "reset":
            client.reset()
        else:
            client.close()
        os.kill(worker, signal.SIGCONT)
        if how == "half-close":
            answer = client.read()
            assert (answer.status, len(answer.body)) == (201, 9)
    for version in (1, 2):
        retry = request(gateway, "/a?gate=go&status=201&reason=Fine&len=9", key, version=version)
        assert (retry.status, len(retry.body), retry.replayed) == (201, 9, True)
    assert tally.count("/a") == 1


def test_what_follows_an_upgrade_at_once_comes_after_its_head(nginx, key):
    with socket.create_server(("127.0.0.1", 0)) as listener:

        def serve():
            connection, _ = listener.accept()
            connection.recv(65536)
            connection.sendall(b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: echo\r\nConnection: upgrade\r\n\r\nhello")
            connection.recv(1)
            connection.close()

        threading.Thread(target=serve, daemon=True).start()
        gateway = nginx(f"""
            location / {{ idempotency keys; proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade;
                proxy_set_header Connection upgrade; proxy_pass http://127.0.0.1:{listener.getsockname()[1]}; }}""")
        with Http1(gateway.port) as client:
            client.send("/a", key, headers=[("Upgrade", "echo"), ("Connection", "upgrade")])
            assert client.read_head()[0] == 101 and client.stream.read(5) == b"hello"


@pytest.mark.parametrize("buffering", ["on", "off"])
def test_a_long_response_to_nobody_leaves_no_connection(guarded, tally, key, buffering):
    gateway = guarded(f"idempotency_max_response 8k; proxy_buffering {buffering};", workers=1)
    (worker,) = gateway.workers()

    def sockets():
        """The worker's ends of the connections with client and backend."""
        with open("/proc/net/tcp", encoding="ascii") as table:
            return {f"socket:[{row[9]}]" for row in map(str.split, table)
                    if row[3] == "01" and (row[1].endswith(f":{gateway.port:04X}") or row[2].endswith(f":{tally.port:04X}"))}

    with Http1(gateway.port) as client:
        client.send("/a?gate=go&len=400000", key)
        wait_until(lambda: tally.count("/a") == 1, what="the execution")
        both = wait_until(lambda: len(found := sockets() & set(open_files(worker).values())) == 2 and found)
        freeze(worker)
        tally.open("go")
        wait_until(lambda: unread(worker, tally.port), what="the beginning of the answer")
        client.reset()
        os.kill(worker, signal.SIGCONT)
    wait_until(lambda: both.isdisjoint(open_files(worker).values()), what="the end of the connections")
