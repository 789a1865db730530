"""A client that hangs up at any point: what was executed is stored, what was not is not kept."""
import h2.events
import pytest

from harness.client import Http1, Http2, request
from harness.gateway import owner_of_upstream
from harness.stores import line_to, own_server, store_line
from harness.wait import wait_until

BUFFERING = pytest.mark.parametrize("buffering", ["on", "off"])


class Leaver:
    """A client of either protocol that leaves in one of several ways."""

    def __init__(self, gateway, how):
        self.how = how
        self.client = Http1(gateway.port) if how.startswith("h1") else Http2(gateway.port2)
        self.stream = None

    def send(self, *arguments, **more):
        self.stream = self.client.send(*arguments, **more)

    def leave(self):
        if self.how == "h1 reset":
            self.client.reset()
        elif self.how == "h2 reset_stream":
            self.client.reset_stream(self.stream)
        else:
            self.client.close()


HOWS = pytest.mark.parametrize("how", ["h1 close", "h1 reset", "h2 reset_stream", "h2 close"])


@HOWS
@BUFFERING
def test_while_the_backend_works(guarded, tally, key, how, buffering):
    gateway = guarded(f"proxy_buffering {buffering}; idempotency_wait 20s;")
    leaver = Leaver(gateway, how)
    leaver.send("/a?gate=g&len=100000", key)
    wait_until(lambda: tally.count("/a"))
    leaver.leave()
    tally.open("g")
    response = request(gateway, "/a?gate=g&len=100000", key)
    assert response.replayed and len(response.body) == 100000 and tally.count("/a") == 1


@HOWS
def test_what_nginx_does_after_a_request_is_not_recorded(guarded, tally, key, how):
    """A post_action makes a response of its own, at once if the client has gone, and nobody is to see it."""
    gateway = guarded("post_action /after; idempotency_wait 20s;", server="location /after { return 302 /else; }")
    uri = "/a?gate=g&status=201&len=9&h=Location:/orders/1"
    leaver = Leaver(gateway, how)
    leaver.send(uri, key)
    wait_until(lambda: tally.count("/a"))
    leaver.leave()
    tally.open("g")
    retry = request(gateway, uri, key)
    assert retry.replayed and retry.status == 201 and len(retry.body) == 9 and tally.count("/a") == 1
    assert [value for name, value in retry.headers if name.lower() == "location"] == ["/orders/1"]


# What nginx makes a response of: a request, its response's status, and what has been asked for when the client leaves.
MADE_LATER = {
    "error page": ("/error?gate=g&status=500", 500, "/error"),
    "error page after a delay": ("/late-error?status=500", 500, "/late-error"),
    "error page after a subrequest": ("/asked-error?status=500", 500, "/ask"),
    "file": ("/a?gate=g&h=X-Accel-Redirect:/file", 200, "/a"),
    "file read by threads": ("/a?gate=g&h=X-Accel-Redirect:/threads", 200, "/a"),
    "file after a delay": ("/a?h=X-Accel-Redirect:/late", 200, "/a"),
    "file after a subrequest": ("/a?h=X-Accel-Redirect:/asked", 200, "/ask"),
    "answer beside a mirror": ("/mirrored?gate=g&status=201", 201, "/mirrored"),
}


@HOWS
@pytest.mark.parametrize("made", MADE_LATER)
def test_while_nginx_makes_a_response_of_the_answer(nginx, tally, tmp_path, key, how, made):
    (tmp_path / "file").write_bytes(b"x" * 500000)
    to_tally = f"proxy_pass http://127.0.0.1:{tally.port}"
    gateway = nginx(f"""
        idempotency keys; idempotency_wait 20s;
        location / {{ {to_tally}; }}
        location /error {{ proxy_intercept_errors on; error_page 500 /file; {to_tally}; }}
        location /late-error {{ proxy_intercept_errors on; error_page 500 /late; {to_tally}; }}
        location /asked-error {{ proxy_intercept_errors on; error_page 500 /asked; {to_tally}; }}
        location /mirrored {{ mirror /mirror; {to_tally}; }}
        location = /mirror {{ internal; {to_tally}/quick; }}
        location = /file {{ internal; root {tmp_path}; }}
        location = /threads {{ internal; aio threads; alias {tmp_path}/file; }}
        location = /late {{ internal; limit_req zone=slow burst=99; alias {tmp_path}/file; }}
        location = /asked {{ internal; auth_request /ask; alias {tmp_path}/file; }}
        location = /ask {{ internal; proxy_method GET; proxy_pass_request_body off; proxy_set_header Content-Length "";
                           {to_tally}/ask?gate=g; }}""", http=store_line(size="8m") + "limit_req_zone all zone=slow:1m rate=120r/m;")
    uri, status, asked_for = MADE_LATER[made]
    path = uri.partition("?")[0]
    # who comes next has to wait for half a second
    assert request(gateway, "/first?h=X-Accel-Redirect:/late", key + "-first").status == 200
    leaver = Leaver(gateway, how)
    leaver.send(uri, key)
    wait_until(lambda: tally.count(asked_for) == 1)
    leaver.leave()
    gateway.wait_until_idle()
    tally.open("g")
    retry = request(gateway, uri, key)
    assert retry.status == status and retry.replayed and tally.count(path) == 1


@pytest.mark.server_only
@HOWS
def test_during_the_commit(guarded, tally, key, how):
    """The store answers once the client has left."""
    server = own_server()
    gateway = guarded("idempotency_wait 20s;", http=line_to(server, timeout="10s"), workers=1)
    leaver = Leaver(gateway, how)
    leaver.send("/a?gate=g&len=100000", key)
    wait_until(lambda: tally.count("/a"))
    server.freeze()
    tally.open("g")
    wait_until(lambda: not asks_backend(gateway, tally), what="the whole answer")
    leaver.leave()
    gateway.wait_until_idle()
    server.thaw()
    response = request(gateway, "/a?gate=g&len=100000", key)
    assert response.replayed and len(response.body) == 100000 and tally.count("/a") == 1
    server.stop()


def asks_backend(gateway, tally):
    try:
        return owner_of_upstream(gateway, tally.port)
    except AssertionError:
        return None


@HOWS
@BUFFERING
def test_while_the_response_is_sent(guarded, tally, key, how, buffering):
    gateway = guarded(f"proxy_buffering {buffering}; idempotency_max_response 8m; idempotency_wait 20s;",
                      http=store_line(size="32m"))
    leaver = Leaver(gateway, how)
    leaver.send("/a?len=5000000", key)
    if how.startswith("h1"):
        leaver.client.read_head()
    else:
        leaver.client.wait_for_response()
    leaver.leave()
    response = request(gateway, "/a?len=5000000", key)
    assert response.replayed and len(response.body) == 5000000 and tally.count("/a") == 1


def test_a_replay_that_is_cancelled_leaves_its_connection_whole(guarded, key):
    """Frames of it that wait for the socket are sent all the same (RFC 9113, 5.1): what is in them must live on."""
    gateway = guarded("idempotency_max_response 32m;", http=store_line(size="64m"), workers=1)
    assert len(request(gateway, "/a?len=20000000", key).body) == 20000000
    gateway.reload()  # a worker that has had no such piece of memory gives it back to the system at once
    with Http2(gateway.port2) as client:
        stream = client.send("/a?len=20000000", key)
        client.wait_for_response()
        gateway.wait_until_idle()  # nobody reads: the socket is full
        client.reset_stream(stream)
        gateway.wait_until_idle()
        later = client.read(client.send("/b", f"{key}-b"))
    assert later.status == 200 and b"/b" in later.body


@HOWS
def test_during_its_upload(guarded, tally, key, how):
    gateway = guarded()
    leaver = Leaver(gateway, how)
    if how.startswith("h1"):
        leaver.send("/a", key, body=b"x" * 1000, length=5000)
    else:
        leaver.send("/a", key, body=b"x" * 1000, end=False, length=False)
    leaver.leave()
    response = request(gateway, "/a", key, body=b"y")
    assert response.status == 200 and not response.replayed
    assert tally.count("/a") == 1


def test_a_thousand_fast_disconnects_are_a_thousand_executions(guarded, tally, key):
    gateway = guarded("idempotency_wait 20s;", http=store_line(size="8m"), connections=2048)
    for n in range(1000):
        client = Http1(gateway.port)
        client.send("/a?sleep=0.005", f"{key}-{n}")
        client.close()
    wait_until(lambda: len(gateway.results()) >= 1000, 60)
    executed = tally.count("/a")
    for n in range(0, 1000, 10):
        assert request(gateway, "/a?sleep=0.005", f"{key}-{n}").status == 200
    # A client may leave before its request is read whole: then nothing was executed, and its retry is the first.
    assert executed <= tally.count("/a") <= 1000
    for n in range(0, 1000, 10):
        assert request(gateway, "/a?sleep=0.005", f"{key}-{n}").replayed


def test_an_upload_shorter_than_announced_claims_nothing(guarded, tally, key):
    gateway = guarded("client_body_timeout 300ms;")
    with Http1(gateway.port) as client:
        client.send("/a", key, body=b"abc", length=10)
        with pytest.raises(ConnectionError):
            client.read()
    assert tally.count() == 0
    assert not request(gateway, "/a", key, body=b"abc").replayed


def test_a_failed_upload_with_an_error_page_does_not_hang(guarded, tally, key):
    """The error page leads through the phases again, with a request that was never whole."""
    gateway = guarded("client_max_body_size 10; error_page 413 408 400 /sorry;",
                      server=f"""
        location /sorry {{ idempotency keys; idempotency_methods POST GET; proxy_pass_request_body off;
                           proxy_set_header Content-Length ""; proxy_pass http://127.0.0.1:{tally.port}; }}""")
    with Http1(gateway.port) as client:
        client.send("/a", key, body=b"x" * 100, chunked=True)
        assert client.read().status == 413
    assert request(gateway, "/a", key, body=b"x").status == 200


def test_expect_100_continue(guarded, tally, key):
    gateway = guarded()
    with Http1(gateway.port) as client:
        client.send("/a", key, body=b"", length=3, headers=[("Expect", "100-continue")])
        assert client.read_head()[0] == 100
        client.send_raw(b"abc")
        assert client.read().status == 200
    assert tally.seen("/a")[0].body == b"abc"
    assert request(gateway, "/a", key, body=b"abc").replayed


def test_while_a_large_response_is_sent_from_a_temporary_file(guarded, key):
    gateway = guarded("sendfile on; proxy_max_temp_file_size 8m;", workers=1)
    with Http1(gateway.port) as client:
        client.send("/a?len=60000000", key)
        wait_until(lambda: "buffered to a temporary file" in gateway.log())
        gateway.wait_until_idle()
        client.stream.read(5_000_000)
        gateway.wait_until_idle()
    assert b"response-not-kept" in request(gateway, "/a?len=60000000", key).body


def cancel(client, tally, keys):
    """Each request is cancelled once the backend has it."""
    before = tally.count("/a")
    streams = [client.send("/a?gate=g", key) for key in keys]
    wait_until(lambda: tally.count("/a") == before + len(keys))
    for stream in streams:
        client.reset_stream(stream)


@pytest.mark.parametrize("limit,live", [(128, 0), (4, 3), (1, 0)])
def test_a_connection_that_cancelled_executions_fill_gets_a_goaway(guarded, tally, key, limit, live):
    gateway = guarded(server=f"http2_max_concurrent_streams {limit};")
    keys = [f"{key}-{n}" for n in range(limit - live)]
    with Http2(gateway.port2) as client:
        streams = [client.send("/live?gate=live", f"{key}-live-{n}") for n in range(live)]
        cancel(client, tally, keys)
        assert client.wait_for_goaway().error_code == 0
        client.send("/ignored", key)  # the connection starts no more work
        client.ping()
        tally.open("live")
        assert [response.status for response in client.read_all(streams)] == [200] * live
    assert request(gateway, "/b", version=2, method="GET", body=None).status == 200
    tally.open("g")
    assert all(request(gateway, "/a?gate=g", each).replayed for each in keys)
    assert (tally.count("/a"), tally.count("/ignored")) == (len(keys), 0)


def test_a_connection_stays_open_until_a_cancelled_execution_takes_a_stream_that_it_needs(guarded, tally, key):
    gateway = guarded(server="http2_max_concurrent_streams 3;")
    with Http2(gateway.port2) as client:
        def fill(gate, count):
            streams = [client.send(f"/{gate}?gate={gate}", method="GET", body=None) for _ in range(count)]
            wait_until(lambda: tally.count(f"/{gate}") == count)
            client.ping()
            told = any(isinstance(event, h2.events.ConnectionTerminated) for event in client.events)
            tally.open(gate)
            assert [response.status for response in client.read_all(streams)] == [200] * count
            return told

        cancel(client, tally, [key])
        assert not fill("room", 1)
        tally.open("g")
        gateway.results(2)
        assert not fill("ended", 3)
        stream = client.send("/slow?gate=slow", f"{key}-slow")
        wait_until(lambda: tally.count("/slow"))
        client.reset_stream(stream)
        assert fill("full", 2)
