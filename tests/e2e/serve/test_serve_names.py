"""idem serve follows the name of its upstream, as the system resolves it."""
import concurrent.futures
import contextlib
import itertools
import signal
import types

import pytest

from harness.client import Http1, request
from harness.gateway import MODULE, children, settle
from harness.idem import idem
from harness.names import SERVFAIL, SILENT, Names
from harness.ports import free_port
from harness.tally import Tally
from harness.wait import wait_until

pytestmark = pytest.mark.disk_only

KEYS = map(str, itertools.count())
PROMISED_S = 15


@pytest.fixture
def names(tmp_path):
    names = Names(tmp_path)
    yield names
    names.close()


@pytest.fixture
def api(nginx):
    """Answers on every loopback address with the one that it was reached at."""
    port = free_port()
    nginx("".join(f"listen 127.0.0.{n}:{port};" for n in (2, 3, 4)) + 'return 200 "$server_addr";')
    return port


def answered_by(served):
    response = request(served, "/a", next(KEYS))
    return response.body.decode() if response.status == 200 else response.status


def goes_to(served, *expected):
    wait_until(lambda: {answered_by(served) for _ in range(8)} == set(expected), PROMISED_S, f"requests to reach {expected}")


def readiness(port):
    return request(types.SimpleNamespace(port=port), "/readyz", method="GET", body=None).status


@pytest.mark.root
@pytest.mark.release
def test_a_new_address_is_followed_without_a_reload(serve, names, api):
    names.records["api.shop.test"] = ["127.0.0.2"]
    served = serve(upstream=f"http://api:{api}", run=names.run).ready()
    workers = children(served.master)
    assert answered_by(served) == "127.0.0.2"
    names.records["api.shop.test"] = ["127.0.0.3", "127.0.0.4"]
    goes_to(served, "127.0.0.3", "127.0.0.4")
    names.hosts.write_text("127.0.0.2 api\n")
    goes_to(served, "127.0.0.2")
    assert children(served.master) == workers and "upstream api is now at 127.0.0.3" in served.said()


@pytest.mark.root
@pytest.mark.release
def test_a_name_may_appear_late_and_a_resolver_may_fail(serve, names, api):
    status = free_port()
    served = serve("--status", f"127.0.0.1:{status}", upstream=f"http://api.shop.test.:{api}", run=names.run).ready()
    assert request(served, "/a", "early").status == 502 and readiness(status) == 503
    assert "cannot resolve upstream api" in served.said()
    names.records["api.shop.test"] = ["127.0.0.2"]
    wait_until(lambda: readiness(status) == 200, PROMISED_S)
    assert request(served, "/a", "early").body == b"127.0.0.2"
    names.records["api.shop.test"] = SERVFAIL
    wait_until(lambda: "its last addresses stay in use" in served.said())
    goes_to(served, "127.0.0.2")
    del names.records["api.shop.test"]  # another service may get its address
    goes_to(served, 502)
    assert readiness(status) == 200 and request(served, "/a", "early").replayed


@pytest.mark.root
@pytest.mark.release
def test_a_silent_resolver_delays_neither_other_names_nor_the_exit(serve, names, api):
    names.records = {"slow.shop.test": SILENT, "api.shop.test": ["127.0.0.2"]}
    served = serve("-u", f"http://api:{api}", upstream=f"http://slow:{api}", run=names.run).ready()
    assert "has not answered for upstream slow" in served.said()
    names.records["api.shop.test"] = ["127.0.0.3"]
    goes_to(served, "127.0.0.3")
    served.process.terminate()
    assert served.process.wait(8) == 0


@pytest.mark.root
@pytest.mark.release
def test_a_running_request_outlives_its_address(serve, names, tally, key):
    names.hosts.write_text("127.0.0.1 api\n")
    served = serve(upstream=f"http://api:{tally.port}", run=names.run).ready()
    with Http1(served.port) as client:
        client.send("/held?gate=g", key)
        wait_until(tally.count)
        names.hosts.write_text("127.0.0.9 api\n")
        goes_to(served, 502)
        tally.open("g")
        assert client.read().status == 200
    assert request(served, "/held?gate=g", key).replayed


@pytest.mark.parametrize("host", ["localhost", "127.0.0.1", "127.1"])
def test_a_backend_that_returns_is_used_at_once(serve, nginx, host):
    """nginx would rest for 10 s when every address has failed."""
    port = free_port()
    served = serve("-u", f"http://127.0.0.2:{port}", upstream=f"http://{host}:{port}").ready()
    with Http1(served.port) as client:  # one connection, so one worker
        client.send("/a", "1")
        assert client.read().status == 502
        nginx(f"listen 127.0.0.1:{port}; return 200;")
        client.send("/a", "1")
        assert client.read().status == 200


class Closing(Tally):
    """It reads a request and closes the connection, while `is_closing` is set. The path `closes_from` sets it."""
    is_closing, closes_from = True, None

    def _answer(self, connection, sent, number):
        self.is_closing |= sent.path == self.closes_from
        if self.is_closing:
            sent.query.update(drop=["1"])
        return super()._answer(connection, sent, number)


@pytest.fixture
def closing():
    with contextlib.closing(Closing()) as server:
        yield server


def count_failures(served):
    return sum(request(served, "/a", next(KEYS)).status != 200 for _ in range(64))


def test_an_address_that_fails_twice_is_avoided_by_all_workers(serve, closing):
    served = serve("-u", f"http://127.0.0.1:{closing.port}", workers=16, spread=True).ready()
    assert count_failures(served) == 2


def test_a_probe_confirms_a_failure_so_that_no_second_request_does(serve, closing):
    closing.is_closing = False
    served = serve("-u", f"http://127.0.0.1:{closing.port}", "--probe=/health", workers=16, spread=True).ready()
    closing.closes_from = "/last"
    wait_until(lambda: request(served, "/last", next(KEYS)).status != 200, what="a failure")
    assert (count_failures(served), closing.requests[-1].path) == (0, "/health")


class Breaking(Tally):
    """It obeys `script` for each path but `spared`."""
    script, spared = {}, None

    def _answer(self, connection, sent, number):
        if sent.path != self.spared:
            sent.query.update(self.script)
        return super()._answer(connection, sent, number)


def test_a_good_probe_does_not_excuse_a_server_that_drops_all_work(serve):
    with contextlib.closing(Breaking()) as breaking:
        breaking.script, breaking.spared = {"drop": ["1"]}, "/health"
        served = serve("-u", f"http://127.0.0.1:{breaking.port}", "--probe=/health", workers=16, spread=True).ready()
        assert count_failures(served) == 2


@pytest.mark.release
def test_a_probe_that_hangs_confirms_the_timeout_of_a_request(serve):
    with contextlib.closing(Breaking()) as breaking:
        breaking.script, breaking.spared = {"gate": ["never"]}, "/health"
        served = serve("-u", f"http://127.0.0.1:{breaking.port}", "--probe=/health", "--upstream-timeout=3s", workers=16, spread=True).ready()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            for _ in range(200):
                first = pool.submit(request, served, "/first", next(KEYS))
                wait_until(lambda: first.done() or breaking.count("/first"))
                if breaking.count("/first"):
                    break
            breaking.spared = None
            assert first.result().status == 504
        assert count_failures(served) == 0
        breaking.open("never")


def test_one_crash_takes_no_server_from_the_other_workers(serve, tally, closing):
    closing.is_closing = False
    served = serve("-u", f"http://127.0.0.1:{closing.port}", workers=16, spread=True).ready()
    with contextlib.ExitStack() as stack:
        clients = []
        while closing.count("/crash") < 2:
            clients.append(stack.enter_context(Http1(served.port)))
            clients[-1].send("/crash?gate=crash&drop=1", next(KEYS))
            wait_until(lambda: tally.count("/crash") + closing.count("/crash") == len(clients))
        settle(0.01)  # nginx's clock counts milliseconds.
        closing.open("crash")
        wait_until(lambda: served.said().count("prematurely closed") >= 2, what="the crash")
        assert count_failures(served) == 0 and closing.count("/a") > 0
        tally.open("crash")


def test_a_server_that_has_refused_a_few_workers_is_used_as_soon_as_it_is_back(serve, nginx):
    port = free_port()
    served = serve("-u", f"http://127.0.0.1:{port}", workers=16, spread=True).ready()
    wait_until(lambda: answered_by(served) and served.said().count("Connection refused") >= 2, what="two refusals")
    nginx(f"listen 127.0.0.1:{port}; return 200 back;")
    assert "back" in {answered_by(served) for _ in range(64)}


@pytest.mark.release
def test_an_address_that_works_again_is_trusted_by_all_workers(serve, closing):
    """Otherwise the next failure of the other address would look like a failure of all, and both would be tried."""
    with contextlib.closing(Closing()) as other:
        other.is_closing = False
        served = serve("-u", f"http://127.0.0.1:{closing.port}", upstream=f"http://127.0.0.1:{other.port}", workers=16, spread=True).ready()
        assert count_failures(served) == 2
        closing.is_closing = False
        settle(12)  # nginx's fail_timeout, which it counts in whole seconds
        wait_until(lambda: request(served, "/back", next(KEYS)).status == 200 and closing.count("/back"), what="the address to be used")
        other.is_closing = True
        assert count_failures(served) == 2


def test_a_reload_follows_another_name(serve, tally, tmp_path):
    other, conf = Tally(), tmp_path / "idem.conf"
    conf.write_text(f"upstream http://127.0.0.1:{tally.port}\n")
    served = serve("--config", str(conf), upstream=None).ready()
    conf.write_text(f"upstream http://localhost:{other.port}\n")
    served.process.send_signal(signal.SIGHUP)
    wait_until(lambda: served.said().count("gracefully shutting down") >= 2)
    assert request(served, "/a", "1").status == 200 and (tally.count(), other.count()) == (0, 1)
    other.close()


def test_a_reload_with_a_misspelt_name_keeps_the_old_one(serve, tally, tmp_path):
    conf = tmp_path / "idem.conf"
    conf.write_text(f"upstream http://localhost:{tally.port}\n")
    served = serve("--config", str(conf), upstream=None).ready()
    conf.write_text(f"upstream http://local..host:{tally.port}\n")
    for count in (1, 2):
        served.process.send_signal(signal.SIGHUP)
        wait_until(lambda: served.said().count("the old configuration stays in use") == count or "reconfiguring" in served.said())
        assert "reconfiguring" not in served.said() and request(served, "/a", "1").status == 200


def test_an_unresolved_name_does_not_block_other_changes(serve):
    served = serve(upstream="http://a..b").ready()
    served.process.send_signal(signal.SIGHUP)
    wait_until(lambda: "reconfiguring" in served.said())


def test_an_empty_port_is_the_default():
    assert "server localhost:80;" in idem("serve", "-u", "http://localhost:", "--store", "memory:", "--print-config")


@pytest.mark.parametrize("url,said", [("http://a..b", "cannot resolve upstream a..b"), ("http://localhost:http", "has an invalid port"),
                                      ("grpc://localhost/v1", "the path names the method")])
def test_a_check_fails_for_an_upstream_that_cannot_be_reached(url, said):
    idem("serve", "-u", url, "--listen", f"127.0.0.1:{free_port()}", "--module", MODULE, "--store", "memory:", "--check", code=2)
    assert said in idem.said
