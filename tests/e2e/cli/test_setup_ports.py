"""idem setup beside a running gateway. Each test has a network of its own, in which the default ports are free."""
import contextlib
import ctypes
import os
import subprocess
import types

import pytest

from harness.idem import IDEM, idem
from harness.status import get
from harness.tally import Tally
from harness.tools import Server

pytestmark = [pytest.mark.disk_only, pytest.mark.root, pytest.mark.release]

CLONE_NEWNET = 0x40000000


@pytest.fixture
def api():
    """Moves this thread, and so all that it starts, into a new network. Yields the URL of an API there."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open("/proc/thread-self/ns/net", "rb") as former:
        assert libc.unshare(CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())
        try:
            subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
            with contextlib.closing(Tally()) as tally:
                yield f"http://127.0.0.1:{tally.port}"
        finally:
            assert libc.setns(former.fileno(), CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())


@pytest.fixture
def set_up(api, tmp_path):
    return lambda name, *words: idem("setup", api, "--yes", f"--config={name}.conf", f"--store=lmdb:{name}", "--user=root", "--workers=1",
                                     *words, cwd=tmp_path)


@contextlib.contextmanager
def serving(directory, name, port):
    gateway = Server([IDEM, "serve", f"--config={name}.conf"], port, cwd=directory, env=os.environ | {"TMPDIR": str(directory)})
    try:
        yield
    finally:
        gateway.process.terminate()
        gateway.process.wait(30)


def test_a_second_gateway_starts_beside_the_first(set_up, tmp_path):
    assert "The status page is http://127.0.0.1:8081/" in set_up("first")
    with serving(tmp_path, "first", 8081):
        assert "The status page is http://127.0.0.1:8091/" in set_up("second", "--listen=7000")
        with serving(tmp_path, "second", 8091):
            assert get(types.SimpleNamespace(port=8091), "/healthz").status == 200
        assert "127.0.0.1:8081/" in set_up("elsewhere", "--listen=7000", "--no-check")
    assert "127.0.0.1:8081/" in set_up("afterwards")


def test_a_file_that_may_replace_a_running_gateway_keeps_its_ports(set_up, tmp_path):
    set_up("first")
    with serving(tmp_path, "first", 8081):
        said = set_up("new")
    assert "Clients connect to port 8080. The status page is http://127.0.0.1:8081/" in said
    assert 'write "listen 8090" and "status 127.0.0.1:8091"' in said


@pytest.mark.parametrize("words, lines", [
    ((), '"listen 8090" and "status 127.0.0.1:8091"'),
    (("--listen=127.0.0.1:8080",), '"listen 127.0.0.1:8090" and "status 127.0.0.1:8091"'),
    (("--status=127.0.0.1:7001",), '"listen 8090"'),
], ids=["by default", "on one address", "with a status port"])
def test_the_last_step_before_the_start_names_free_ports(set_up, tmp_path, words, lines):
    assert "another program" not in set_up("first")
    with serving(tmp_path, "first", 8081):
        assert f"write {lines} in second.conf\n\nNow start the gateway" in set_up("second", *words)
