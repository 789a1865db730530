"""exactlyOnce() waits for a request's body, and only if one is coming. Bun has its own implementation of node:http."""
import http.client
import platform
import socket
import subprocess

import pytest

from harness.node import APP, find_modules
from harness.ports import free_port
from harness.postgres import postgres

pytestmark = pytest.mark.release

CHUNKED = "Transfer-Encoding: chunked\r\n\r\n"
# The end of a request, and the size of its body.
ENDINGS = {
    "no length": ("\r\n", 0),
    "length 0": ("Content-Length: 0\r\n\r\n", 0),
    "no chunk": (CHUNKED + "0\r\n\r\n", 0),
    "one chunk": (CHUNKED + "2\r\nab\r\n0\r\n\r\n", 2),
    "small": ("Content-Length: 2\r\n\r\nab", 2),
    "large": ("Content-Length: 2000000\r\n\r\n" + "a" * 2_000_000, 2_000_000),
}


def install_bun(directory):
    package = "@oven/bun-linux-" + platform.machine().replace("x86_64", "x64")
    subprocess.run(["npm", "install", "--prefix", directory, "--prefer-offline", "--no-audit", f"{package}@1.5.0"], check=True)
    return directory / "node_modules" / package / "bin/bun"


@pytest.fixture(scope="module", params=["node", "bun"])
def port(request, tmp_path_factory):
    runtime = [install_bun(tmp_path_factory.mktemp("bun")), "--no-install"] if request.param == "bun" else ["node"]
    postgres().need("idem")
    port = free_port()
    environment = {**find_modules(), "PORT": str(port), "DATABASE": postgres().uri("idem", "service"), "DO_NOT_TRACK": "1"}
    with subprocess.Popen([*runtime, APP / "uploads.js"], env=environment, stdout=subprocess.PIPE) as service:
        try:
            assert service.stdout.readline() == b"listening\n"
            yield port
        finally:
            service.kill()


def send(port, path, ending):
    client = socket.create_connection(("127.0.0.1", port), timeout=20)
    client.sendall(f"POST {path} HTTP/1.1\r\nHost: shop\r\n{ending}".encode())
    return client


def read_size(client):
    with client, http.client.HTTPResponse(client) as response:
        response.begin()
        assert response.status == 201
        return int(response.read())


@pytest.mark.parametrize("path", ["/plain", "/json", "/login"])
@pytest.mark.parametrize("body", ENDINGS)
def test_each_post_is_answered(port, path, body):
    ending, size = ENDINGS[body]
    assert read_size(send(port, path, ending)) == size


@pytest.mark.parametrize("body", ["small", "one chunk"])
def test_a_stalled_upload_holds_no_connection(port, body):
    ending, size = ENDINGS[body]
    middle = ending.rindex("b")
    with send(port, "/plain", ending[:middle]) as stalled:
        assert read_size(send(port, "/login", ending)) == size
        stalled.sendall(ending[middle:].encode())
        assert read_size(stalled) == size
