"""The services of docs/gateway/helpers.md, in front of a real PostgreSQL, behind the manual's gateway or nginx: each charges once."""
import http.server
import json
import re
import subprocess
import sys
import threading
import time
import urllib.request
import uuid

import pytest

from harness.manual import ROOT, find_recipe, read_manual
from machine import IDEM, NGINX, OF_THIS_MACHINE, compile_c, framed

from harness.ports import free_ports
from harness.postgres import PROGRAMS, Postgres


@pytest.fixture(scope="module")
def server():
    postgres = Postgres()
    postgres.need("idem")
    postgres.sql(find_recipe("sql", "table.sql"))
    yield postgres
    postgres.stop()


@pytest.fixture
def service(server, monkeypatch):
    """The environment of a service."""
    for name, value in {"PGHOST": server.dir, "PGPORT": str(server.port), "PGUSER": "service", "PGDATABASE": "postgres"}.items():
        monkeypatch.setenv(name, value)
    return server


def configure_gateway(text, directory, port, backend):
    path = directory / "idem.conf"
    path.write_text(f"listen 127.0.0.1:{port}\nupstream http://127.0.0.1:{backend}\n{text}", encoding="utf-8")
    return [IDEM, "serve", "--config", path, *OF_THIS_MACHINE]


def configure_nginx(text, directory, port, backend):
    path = directory / "nginx.conf"
    path.write_text(framed("http", text, directory, {8080: port, 9000: backend}), encoding="utf-8")
    return [NGINX, "-p", directory, "-c", path, "-g", "daemon off;"]


CONFIGURE = {"text": configure_gateway, "nginx": configure_nginx}


@pytest.fixture(params=CONFIGURE)
def gateway(request, service, tmp_path):
    """Runs one of the page's configurations. Yields its port and the backend's."""
    port, backend = free_ports(2)
    text = find_recipe(request.param, "transaction").replace("postgres://gateway@db1.example/shop", service.uri("idem"))
    with subprocess.Popen(CONFIGURE[request.param](text, tmp_path, port, backend), stdout=subprocess.DEVNULL) as process:
        yield port, backend
        process.terminate()


def charge(port, key):
    """Status, body, and whether it is a replay. Whatever is not there yet comes within some seconds."""
    deadline = time.monotonic() + 20
    while True:
        wanted = urllib.request.Request(f"http://127.0.0.1:{port}/charges", b'{"amount":10}',
                                        {"Authorization": "Bearer alice", "Idempotency-Key": key})
        try:
            with urllib.request.urlopen(wanted, timeout=20) as response:
                return response.status, response.read(), response.headers.get("Idempotent-Replayed")
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.05)


def assert_charges_once(server, port):
    key = str(uuid.uuid4())
    before = int(server.sql("SELECT count(*) FROM charges"))
    status, body, replayed = charge(port, key)
    assert (status, replayed) == (201, None) and json.loads(body)["amount"] == 10
    assert charge(port, key) == (201, body, "true")
    assert server.sql("SELECT count(*) FROM charges") == str(before + 1)


@pytest.mark.release
def test_the_service_in_python_charges_once(server, gateway):
    program = ROOT / "examples/transaction/charge.py"
    with subprocess.Popen([sys.executable, program, str(gateway[1])], stderr=subprocess.DEVNULL) as process:
        try:
            assert_charges_once(server, gateway[0])
        finally:
            process.terminate()


def command_service(port, command):
    """Runs the command for each request, and never answers: what it has recorded is what counts."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            subprocess.run(command(self.headers["Idempotency-Claim"], str(json.loads(body)["amount"])), check=True,
                           stdout=subprocess.DEVNULL)
            self.close_connection = True

        def log_message(self, *_):
            pass

    backend = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
    threading.Thread(target=backend.serve_forever, daemon=True).start()
    return backend


def test_the_statements_charge_once(server, gateway, tmp_path):
    (tmp_path / "charge.sql").write_text(find_recipe("sql", "charge.sql"), encoding="utf-8")
    backend = command_service(gateway[1], lambda claim, amount: [
        PROGRAMS + "psql", "-X", "-q", "-v", "ON_ERROR_STOP=1", "-v", "claim=" + claim, "-v", "amount=" + amount,
        "-f", str(tmp_path / "charge.sql")])
    assert_charges_once(server, gateway[0])
    backend.shutdown()
    backend.server_close()


def test_the_program_in_c_charges_once(server, gateway, tmp_path):
    compile_c(ROOT / "examples/transaction/finish.c", "-o", str(tmp_path / "finish"))
    backend = command_service(gateway[1], lambda claim, amount: [str(tmp_path / "finish"), claim, amount])
    assert_charges_once(server, gateway[0])
    backend.shutdown()
    backend.server_close()


def test_the_page_has_every_error_and_warning_that_a_service_can_get():
    source = "".join(path.read_text(encoding="ascii") for path in ROOT.glob("src/stores/postgres/*.sql"))
    raised = set(re.findall(r"ERRCODE = '(\w+)'", source)) - {"ID001"}  # that one is for gateways
    assert set(re.findall(r"`(ID\d+)`", "".join(read_manual().values()))) == raised
