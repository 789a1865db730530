"""What docs/guides/jobs.md advises if an HTTP library retries a POST to a provider that takes no keys."""

import contextlib
import http.server
import subprocess
import threading
import types

import pytest
from job_libraries import PROGRAMS, find_python, make_environment

from harness.manual import find_recipe
from harness.ports import free_port
from harness.site import Site

pytestmark = [pytest.mark.release, pytest.mark.parametrize("store", ["redis"])]


class Provider(http.server.BaseHTTPRequestHandler):
    """Creates an object for each POST to its own host name. It loses the first response."""

    def do_POST(self):
        is_own = self.headers["Host"] == self.server.host
        self.server.objects += is_own
        if not is_own or self.server.objects > 1:
            self.send_response(201 if is_own else 421)
            self.send_header("Content-Length", "0")
            self.end_headers()


@pytest.fixture
def provider():
    with http.server.HTTPServer(("127.0.0.1", free_port()), Provider) as server:
        server.objects, server.host = 0, f"127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        yield server
        server.shutdown()


def deliver_twice(uri, port, retries, header="Authorization"):
    command = [find_python(), PROGRAMS / "http_retries.py", f"http://127.0.0.1:{port}/objects", str(retries), header]
    return subprocess.check_output(command, env=make_environment(uri), text=True, timeout=300).split()


@pytest.mark.parametrize("retries, ends, objects", [(2, ["201", "201"], 2), (0, ["lost", "outcome-unknown"], 1)])
def test_a_job_creates_one_object_only_without_its_librarys_retries(uri, provider, retries, ends, objects):
    assert (deliver_twice(uri, provider.server_port, retries), provider.objects) == (ends, objects)


@pytest.mark.parametrize("names_host, header, caller, end, objects", [
    (True, "Authorization", "", "409", 1), (False, "Authorization", "", "421", 0),
    (True, "X-Api-Key", "caller header X-Api-Key", "409", 1), (True, "X-Api-Key", "", "400", 0)])
def test_a_gateway_before_the_provider_stops_the_retry_but_needs_its_host_and_credential(uri, provider, tmp_path, names_host, header, caller, end, objects):
    provider.host = "api.provider.example"
    with contextlib.ExitStack() as stack:
        site = Site(tmp_path, types.SimpleNamespace(port=provider.server_port))
        stack.callback(site.stop)
        site.start(find_recipe("text", "before-provider") if names_host else "", caller)
        assert (deliver_twice(uri, site.port, 2, header), provider.objects) == ([end, end], objects)
