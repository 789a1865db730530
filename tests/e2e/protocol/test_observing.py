"""Observing logs what the guard would have said, and leaves no doubt of its own."""
import pytest

from harness.client import Http1, Http2, request
from harness.status import LOCATION, wait_for_waiters
from harness.stores import store_line
from harness.streams import Backend, Reader, reset
from harness.wait import wait_until


@pytest.fixture
def modes(nginx, tally):
    """/watch is observed, /guard is guarded with the same keys, and /plain is without Idem."""
    def start(settings=""):
        return nginx(f"proxy_http_version 1.1; idempotency_fingerprint all; {settings}" + "".join(
            f"location /{path} {{ idempotency {mode}; proxy_pass http://127.0.0.1:{tally.port}; }}"
            for path, mode in [("watch", "keys observe"), ("guard", "keys"), ("plain", "off")]), workers=1, http=store_line(size="8m"))
    return start


def results(gateway, count):
    return [line.split()[3] for line in gateway.results(count)]


SCRIPTS = ["len=9", "len=0", "nobody=204", "len=900000", "len=90000&chunked=1", "len=3000000", "status=500", "status=429", "status=503",
           "status=303&h=Location:/b", "rst=1", "len=100&cut=5", "len=9&eof=1", "h=X-Accel-Redirect:/file"]


@pytest.mark.parametrize("buffering", ["on", "off"])
@pytest.mark.parametrize("version, leave", [(Http1, "close"), (Http1, "reset"), (Http2, "reset")])
def test_a_client_that_gives_up_and_retries_is_logged_as_under_the_guard(modes, tally, tmp_path, version, leave, buffering):
    (tmp_path / "file").write_text("a file")
    gateway = modes(f"proxy_buffering {buffering}; location = /file {{ root {tmp_path}; }}")
    lines = 0
    for script in SCRIPTS:
        for path in ("/watch", "/guard"):
            before = tally.count()
            with version(gateway.port if version is Http1 else gateway.port2) as client:
                client.send(f"{path}?gate={lines}&{script}", f"k{lines}")
                wait_until(lambda: tally.count() > before)
                if leave == "reset":
                    reset(client.socket)
            gateway.wait_until_idle()
            tally.open(str(lines))
            gateway.results(lines + 1)
            request(gateway, path, f"k{lines}")
            lines += 2
            said = results(gateway, lines)
        assert said[-4:-2] == said[-2:], script
    assert said[:2] == ["executed", "replayed"] and request(gateway, "/guard", "k0").replayed


@pytest.mark.parametrize("buffering", ["on", "off"])
def test_an_observed_client_gets_what_it_would_without_idem(modes, tally, tmp_path, buffering):
    tally.bodies.update(short=b"a short body", long=bytes(3000000))
    (tmp_path / "file").write_text("a file")
    gateway = modes(f"proxy_buffering {buffering}; location = /file {{ root {tmp_path}; }}")

    def received(target, key):
        with Http1(gateway.port) as client:
            client.send(target, key, headers=[("Connection", "close")])
            return [line for line in client.stream.read().split(b"\r\n") if not line.startswith((b"Date:", b"X-Execution"))]

    for number, script in enumerate(["is=short", "len=0", "nobody=204", "is=long", "is=short&status=408", "rst=1", "is=short&cut=5", "is=short&eof=1",
                                     "is=short&chunkcut=1", "h=X-Accel-Redirect:/file"]):
        assert received(f"/watch?{script}", f"k{number}") == received(f"/plain?{script}", "k"), script


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("script, expected", [("", ["executed", "replayed"]), ("rst=1", ["in_doubt", "in_doubt"]), ("status=429", ["released", "executed"])])
def test_an_overlapping_duplicate_gets_the_result_that_it_would_have_waited_for(modes, tally, key, script, expected):
    gateway = modes(LOCATION)
    with Http1(gateway.port) as first, Http1(gateway.port) as second:
        first.send(f"/watch/1?gate=first&{script}", key)
        wait_until(lambda: tally.count() == 1)
        second.send("/watch/2?gate=second", key)
        wait_until(lambda: tally.count() == 2)
        wait_for_waiters(gateway, 1)
        tally.open("first")
        first.read()
        wait_for_waiters(gateway, 0)
        tally.open("second")
        assert second.read().status == 200
    assert request(gateway, "/guard", key).status == (409 if script == "rst=1" else 200)
    assert [line.split()[3] for line in gateway.results(2) if "/watch" in line] == expected


@pytest.mark.parametrize("wait, result", [("20s", "replayed"), ("0", "in_progress")])
def test_a_duplicate_that_overtakes_the_first_request_is_not_delayed(modes, tally, key, wait, result):
    gateway = modes(f"idempotency_wait {wait};")
    with Http1(gateway.port) as first:
        first.send("/watch?gate=first", key)
        wait_until(lambda: tally.count() == 1)
        assert request(gateway, "/watch", key).status == 200 and results(gateway, 1) == [result]
        tally.open("first")


@pytest.mark.parametrize("page", ["", "error_page 504 /page; location = /page { return 200 sorry; }"], ids=["plain", "error_page"])
def test_a_timeout_that_the_guard_would_outlast_leaves_no_doubt(modes, tally, key, page):
    gateway = modes(f"idempotency_late 1m; proxy_read_timeout 300ms; {page}")
    answer = request(gateway, "/watch?gate=late", key)
    assert answer.status == 504 and (b"sorry" if page else b"504 Gateway Time-out") in answer.body
    tally.open("late")
    assert results(gateway, 1) == ["executed"]
    retry = request(gateway, "/guard", key)
    assert retry.status != 409 and retry.replayed == (not page)


@pytest.mark.parametrize("kind, version, linger, result", [
    ("text/event-stream", 1, "5m", "executed"), ("text/event-stream", 2, "5m", "executed"), ("application/x-ndjson", 1, "5m", "executed"),
    ("text/event-stream", 1, "0", "in_doubt")])
def test_the_disconnect_from_a_stream_reaches_the_backend(modes, key, kind, version, linger, result):
    with Backend() as backend:
        gateway = modes(f"""location = / {{ idempotency keys observe; idempotency_stream auto linger={linger};
                                            proxy_buffering off; proxy_pass http://127.0.0.1:{backend.port}; }}""")
        client = Reader(gateway.port if version == 1 else gateway.port2, key, version)
        execution = backend.accept().start(content_type=kind)
        execution.send(b"data: 1\n\n")
        client.expect(b"data: 1\n\n")
        client.close()
        assert execution.is_cut_off() and results(gateway, 1) == [result]
    assert request(gateway, "/guard", key, body=b"{}").status == (200 if result == "executed" else 409)
