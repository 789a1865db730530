"""An API closes connections without saying so, as uWSGI always does, and uvicorn after an exception."""
import contextlib
import os
import select

import pytest

from harness.client import Http1, request
from harness.idem import idem
from harness.ports import free_port
from harness.stores import store_line
from harness.tally import Tally
from harness.wait import wait_until


class Api(Tally):
    """Its responses allow reuse. Unless it `keeps` a connection, it closes that at the worst time: when the next request comes."""
    keeps = False

    def __init__(self):
        super().__init__()
        self.connections = set()

    def _answer(self, connection, sent, number):
        self.connections.add(connection)
        sent.query["keep"] = ["1"]
        super()._answer(connection, sent, number)
        if not self.keeps:
            select.select([connection], [], [], 60)
        return self.keeps


@pytest.fixture
def tally():
    with contextlib.closing(Api()) as api:
        yield api


@pytest.fixture(params=["idempotency_probe /health?len=0;", "idempotency_whoami /me?h=X-User:7 header=X-User; idempotency_silence whoami-guest;"],
                ids=["probe", "whoami"])
def gateway(request, nginx, tally):
    return nginx(f"""proxy_http_version 1.1; proxy_set_header Connection "";
        location / {{ idempotency keys; {request.param} proxy_pass http://api; }}""",
                 http=store_line() + f"upstream api {{ server 127.0.0.1:{tally.port}; keepalive 4; keepalive_timeout 50s; }}", workers=1)


def pay(gateway, times):
    """Each payment takes so long that the next one needs a probe."""
    return [request(gateway, "/charges?status=201&sleep=0.03", f"order-{number}").status for number in range(times)]


def test_a_payment_does_not_follow_idems_own_request_into_a_closing_connection(gateway, tally):
    assert pay(gateway, 3) == [201] * 3 and tally.count("/charges") == 3


def test_a_connection_that_the_api_has_kept_is_used_further(gateway, tally):
    tally.keeps = True
    assert pay(gateway, 6) == [201] * 6 and len(tally.connections) == 2


def test_an_upstream_that_gets_only_questions_keeps_its_connection(nginx, tally):
    tally.keeps = True
    with contextlib.closing(Tally()) as shop:
        gateway = nginx(f"""proxy_http_version 1.1; proxy_set_header Connection "";
            idempotency_whoami /me?h=X-User:7 header=X-User; idempotency_silence whoami-guest;
            location / {{ idempotency keys; proxy_pass http://127.0.0.1:{shop.port}; }}
            location = /me {{ proxy_pass http://accounts; }}""",
                        http=store_line() + f"upstream accounts {{ server 127.0.0.1:{tally.port}; keepalive 4; }}", workers=1)
        assert pay(gateway, 20) == [201] * 20
    assert len(tally.connections) == 1


@pytest.mark.parametrize("page, words", [("status=500", ["--upstream-idle=50s"]), ("status=500&chunked=1", ["--upstream-idle=50s"]),
                                         ("status=200", ["--upstream-idle=0"])], ids=["exception", "chunked", "background task"])
def test_a_payment_does_not_follow_a_failed_page_into_a_closing_connection(serve, tally, key, page, words):
    with serve(*words) as served, Http1(served.port) as client:  # One worker gets both requests.
        client.send(f"/page?len=100000&{page}", method="GET", body=None)
        assert len(client.read().body) == 100000
        client.send("/charges?status=201", key)
        assert client.read().status == 201


def test_a_storm_of_500s_blocks_no_local_ports(serve, tally):
    def list_sockets_to_api():
        with open("/proc/net/tcp", encoding="ascii") as table:
            return {local for _, local, remote, *_ in map(str.split, table) if remote.endswith(f":{tally.port:04X}")}

    tally.keeps = True
    with serve("--upstream-idle=50s") as served:
        before = list_sockets_to_api()
        assert {request(served, "/page?status=500", method="GET", body=None).status for _ in range(20)} == {500}
        wait_until(lambda: list_sockets_to_api() <= before, what="the ports to be free")


@pytest.mark.parametrize("keeps, line", [(False, "upstream-idle 0\n"), (True, "upstream-idle 50ms\n")])
def test_setup_and_the_doctor_find_out_whether_the_api_keeps_connections(tally, tmp_path, keeps, line):
    tally.keeps, file = keeps, tmp_path / "idem.conf"
    listeners = [f"--{name}=127.0.0.1:{free_port()}" for name in ("listen", "status")]
    idem("setup", f"http://127.0.0.1:{tally.port}", "--yes", "--store=lmdb:keys", *listeners, *["--user=root"] * (os.geteuid() == 0), cwd=tmp_path)
    assert line in file.read_text() and "upstream-idle" not in idem("doctor", str(file))
    file.write_text(file.read_text().replace(line, ""))
    assert ('set "upstream-idle 0"' in idem("doctor", str(file))) == (not keeps)
