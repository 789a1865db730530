"""An HTTP/2 backend says that it has not processed a request (RFC 9113, section 8.7)."""
import contextlib
import socket
import struct
import subprocess
import threading
import time
import uuid

import pytest

from harness.client import request
from harness.outcomes import problem
from harness.ports import free_port
from harness.wait import wait_until

HEADERS, RST_STREAM, SETTINGS, GOAWAY = 1, 3, 4, 7
END_STREAM, END_HEADERS = 1, 4
CANCEL, REFUSED_STREAM = 8, 7


def frame(kind, stream, payload=b"", flags=0):
    return struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload


def reset(stream, code):
    return frame(RST_STREAM, stream, struct.pack(">I", code))


def goaway(last):
    return frame(GOAWAY, 0, struct.pack(">II", last, 0) + b"restarting")


def header(stream, flags=0):
    return frame(HEADERS, stream, b"\x88", END_HEADERS | flags)  # :status 200


def success(stream):
    return header(stream, END_STREAM)


class Backend:
    """Answers each request with what the next function of `script` makes of its stream's id, and then with success."""

    def __init__(self):
        self.script, self.streams, self.slowly = [], [], False
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=self.listener.accept()[:1], daemon=True).start()

    def serve(self, connection):
        with connection, connection.makefile("rb") as source, contextlib.suppress(OSError):
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            source.read(24)
            connection.sendall(frame(SETTINGS, 0))
            while start := source.read(9):
                source.read(int.from_bytes(start[:3], "big"))
                stream = int.from_bytes(start[5:], "big")
                if stream and start[4] & END_STREAM:
                    self.streams.append(stream)
                    answer = self.script.pop(0) if self.script else success
                    self.send(connection, answer(stream))
                    if answer is not success:
                        connection.shutdown(socket.SHUT_WR)

    def send(self, connection, data):
        size = 1 if self.slowly else len(data)
        for at in range(0, len(data), size):
            connection.sendall(data[at:at + size])
            time.sleep(0.002)  # so that nginx reads the pieces apart


@pytest.fixture
def backend():
    server = Backend()
    yield server
    server.listener.shutdown(socket.SHUT_RDWR)
    server.listener.close()


@pytest.fixture
def gateway(nginx, backend):
    server = f"server 127.0.0.1:{backend.port} max_fails=0;"
    return nginx("""
        idempotency keys; idempotency_refused_stream not-executed;
        location /       { grpc_pass grpc://kept; }
        location /resent { grpc_pass grpc://two; grpc_next_upstream error invalid_header non_idempotent; }""",
                 http=f"idempotency_store keys memory:; upstream kept {{ {server} keepalive 2; }} upstream two {{ {server} {server} }}",
                 workers=1)


def is_released(gateway, key, target="/"):
    first, retry = (request(gateway, target, key) for _ in range(2))
    assert (first.status, retry.status) in ((502, 200), (502, 409)) and not retry.replayed
    assert problem(retry) in (None, "outcome-unknown")
    return retry.status == 200


ANSWERS = {
    "refused": (True, lambda stream: reset(stream, REFUSED_STREAM)),
    "goaway below": (True, lambda stream: goaway(max(stream - 2, 0))),
    "graceful goaway, then below": (True, lambda stream: goaway(2**31 - 1) + goaway(max(stream - 2, 0))),
    "cancelled": (False, lambda stream: reset(stream, CANCEL)),
    "another code with the same end": (False, lambda stream: reset(stream, 2**31 + REFUSED_STREAM)),
    "another stream refused": (False, lambda stream: reset(stream + 2, REFUSED_STREAM)),
    "goaway at the stream": (False, goaway),
    "goaway at the stream, then nonsense": (False, lambda stream: goaway(stream) + b"\xff" * 9),
    "goaway too short": (False, lambda stream: frame(GOAWAY, 0, bytes(4))),
    "refused after its header": (False, lambda stream: header(stream) + reset(stream, REFUSED_STREAM)),
    "a refusal inside another frame": (False, lambda stream: frame(0x42, 0, reset(stream, REFUSED_STREAM))),
}


@pytest.mark.parametrize("reused", [True, False], ids=["kept connection", "new connection"])
@pytest.mark.parametrize("slowly", [False, True], ids=["at once", "byte by byte"])
def test_only_a_refusal_releases_the_key(gateway, backend, reused, slowly):
    backend.slowly = slowly
    for number, (name, (released, answer)) in enumerate(ANSWERS.items()):
        if reused:
            # nginx does not keep a new connection whose SETTINGS came together with the response.
            wait_until(lambda: request(gateway, "/", str(uuid.uuid4())).status == 200 and backend.streams[-1] > 1)
        else:
            backend.script.append(ANSWERS["cancelled"][1])
            request(gateway, "/", f"before-{number}")
        before = len(backend.streams)
        backend.script.append(answer)
        assert is_released(gateway, f"key-{number}") == released, name
        assert (backend.streams[before] > 1) == reused


def test_a_refusal_says_nothing_of_another_try(gateway, backend):
    for tries, released in [(("refused", "refused"), True), (("refused", "cancelled"), False), (("cancelled", "refused"), False)]:
        backend.script = [ANSWERS[name][1] for name in tries]
        assert is_released(gateway, "-".join(tries), "/resent") == released, tries


def test_without_the_directive_only_a_goaway_releases_the_key(nginx, backend):
    gateway = nginx(f"location / {{ idempotency keys; grpc_pass grpc://127.0.0.1:{backend.port}; }}")
    for name, released in (("refused", False), ("goaway below", True)):
        backend.script = [ANSWERS[name][1]]
        assert is_released(gateway, name[:6]) == released
    assert gateway.log().count("(cause refused-stream, ") == 1


@pytest.mark.sweep
def test_haproxy_refuses_a_stream_that_was_executed_so_no_default_believes_it(nginx, tally, tmp_path, key):
    port = free_port()
    (tmp_path / "haproxy.cfg").write_text(f"listen api\n mode http\n bind 127.0.0.1:{port} proto h2\n server one 127.0.0.1:{tally.port}\n")
    gateway = nginx("location / { idempotency keys; grpc_pass grpc://api; }", workers=1,
                    http=f"idempotency_store keys memory:; upstream api {{ server 127.0.0.1:{port}; keepalive 2; }}")
    with subprocess.Popen(["haproxy", "-db", "-f", tmp_path / "haproxy.cfg"]) as haproxy:
        try:
            wait_until(lambda: request(gateway, "/warm?keep=1", str(uuid.uuid4())).status == 200 and tally.count() >= 10)
            assert [problem(request(gateway, "/a?drop=1", key)) for _ in range(2)] == 2 * ["outcome-unknown"]
        finally:
            haproxy.kill()
    assert tally.count("/a") == 1 and "(cause refused-stream, " in gateway.log()
