"""The recipes of docs/gateway/backends.md release requests that reached no handler, and never one that did."""
import concurrent.futures
import signal

import pytest

from harness.client import Http1
from harness.gateway import open_files
from harness.outcomes import problem
from harness.ports import free_port
from harness.wait import wait_until
from scene import PATIENCE, PLAIN, RECIPES, Scene, charge

pytestmark = pytest.mark.sweep

SPARE = "server 127.0.0.1:DEAD backup max_fails=0;"
ELSEWHERE = "location @spare { proxy_pass http://127.0.0.1:DEAD; }"
# Nothing listens on the port DEAD. A proxy that turns there ends with "connection refused", whatever happened before.
PROXIES = {
    "nginx": {"more": ELSEWHERE},
    "nginx retrying": {"upstream": SPARE, "more": "proxy_next_upstream error timeout http_502 http_503 non_idempotent;"},
    "nginx keeping connections": {"upstream": "keepalive 4;", "more": "proxy_http_version 1.1; proxy_set_header Connection '';"},
    "nginx with a second backend": {"more": "proxy_intercept_errors on; error_page 502 503 504 = @spare;" + ELSEWHERE},
    "nginx with an error page": {"more": "proxy_intercept_errors on; error_page 502 503 504 /sorry; location /sorry { return 200 sorry; }"},
    "haproxy": {"more": "retries 0"},
    "haproxy retrying": {"more": "retries 1\n retry-on empty-response"},
    "haproxy keeping connections": {"more": "retries 1\n http-reuse always"},
    "haproxy denying": {"more": "retries 0\n http-response deny deny_status 503 if { status ge 500 }"},
}


@pytest.fixture
def scene():
    """The gateway reuses its connections, which is the harder case."""
    with Scene({**RECIPES, "gateway": PLAIN["gateway"]}, keep_sockets=True) as made:
        yield made


def behind(scene, proxy, more=""):
    backend, dead = scene.backend("node", keep_socket=False), str(free_port())
    parts = {name: text.replace("DEAD", dead) for name, text in PROXIES[proxy].items()}
    scene.proxy(proxy.split()[0], **{**parts, "more": f"{parts['more']}\n{more}"}, check="")
    scene.serve()
    return backend


def runs(scene, key):
    return [started for started, _ in scene.starts()].count(key)


def in_background(function, *arguments, **more):
    return concurrent.futures.ThreadPoolExecutor().submit(function, *arguments, **more)


def hold(scene, key, **more):
    """Returns the future response of a request that is running."""
    response = in_background(charge, scene.gateway, key, "hold=1", **more)
    wait_until(lambda: runs(scene, key), PATIENCE, "a running request")
    return response


def assert_stays_in_doubt(scene, key, query, **more):
    assert problem(charge(scene.gateway, key, query, **more)) == "outcome-unknown" and runs(scene, key) == 1


@pytest.mark.parametrize("proxy", PROXIES)
def test_a_proxy_releases_what_it_could_not_send(scene, proxy):
    backend = behind(scene, proxy)
    backend.kill()
    assert charge(scene.gateway, "k").status in (502, 503)
    backend.start()
    assert charge(scene.gateway, "k").status == 201 and charge(scene.gateway, "k").replayed and runs(scene, "k") == 1


@pytest.mark.parametrize("method", ["POST", "PUT"])
@pytest.mark.parametrize("proxy", PROXIES)
def test_a_proxy_does_not_release_a_request_whose_backend_was_killed(scene, proxy, method):
    scene.texts["gateway"] += f" --set methods={method}"
    backend = behind(scene, proxy)
    assert charge(scene.gateway, "opens-connections", method=method).status == 201
    first = hold(scene, "k", method=method)
    backend.kill()
    assert first.result().status != 201
    assert_stays_in_doubt(scene, "k", "hold=1", method=method)


@pytest.mark.parametrize("proxy", PROXIES)
def test_a_proxy_does_not_release_after_an_error_of_the_application(scene, proxy):
    behind(scene, proxy)
    for status in ("502", "503", "504"):
        assert charge(scene.gateway, status, f"status={status}").status >= 502
        assert_stays_in_doubt(scene, status, f"status={status}")


@pytest.mark.parametrize("proxy, more, query, status", [
    ("nginx", "proxy_read_timeout 1s;", "hold=1", 504), ("nginx retrying", "proxy_read_timeout 1s;", "hold=1", 502),
    ("haproxy", "timeout server 1s", "hold=1", 504), ("nginx", "", "delegate=@spare", 502)])
def test_a_proxy_does_not_release_after_its_timeout_or_a_delegation(scene, proxy, more, query, status):
    behind(scene, proxy, more)
    assert charge(scene.gateway, "k", query).status == status
    wait_until(lambda: runs(scene, "k"))
    assert_stays_in_doubt(scene, "k", query)


def test_haproxy_does_not_release_if_earlier_rules_skip_the_recipe(scene):
    scene.texts["haproxy"] = "http-request allow if { query -m sub hold }\n http-response deny deny_status 503 if { status 500 }\n" + scene.texts["haproxy"]
    backend = behind(scene, "haproxy retrying")
    first = hold(scene, "k")
    # A killed process may close its listener last. The second try would then connect, and end in 502.
    backend.process.terminate()
    wait_until(lambda: charge(backend, "probe") is None, PATIENCE, "Node to stop listening")
    backend.kill()
    assert first.result().status == 503
    assert_stays_in_doubt(scene, "k", "hold=1")
    backend.start()
    assert charge(scene.gateway, "denied", "status=500").status == 503
    assert_stays_in_doubt(scene, "denied", "status=500")


def test_uvicorn_releases_only_what_exceeds_its_limit(scene):
    scene.backend("uvicorn")
    scene.serve()
    assert charge(scene.gateway, "own", "status=503").status == 503
    assert_stays_in_doubt(scene, "own", "status=503")
    held = [hold(scene, f"held-{number}") for number in range(20)]
    assert charge(scene.gateway, "k").status == 503 and not runs(scene, "k")
    (scene.dir / "go").touch()
    assert {response.result().status for response in held} == {201}
    assert charge(scene.gateway, "k").status == 201 and runs(scene, "k") == 1


@pytest.mark.parametrize("name", ["gunicorn", "node", "uvicorn"])
def test_a_kept_socket_does_not_repeat_the_request_of_a_killed_backend(scene, name):
    backend = scene.backend(name)
    scene.serve()
    first = hold(scene, "k")
    backend.kill()
    backend.start()
    assert problem(first.result()) == "outcome-unknown"
    assert_stays_in_doubt(scene, "k", "hold=1")


@pytest.mark.parametrize("number", [signal.SIGHUP, signal.SIGTERM])
def test_gunicorn_finishes_its_requests_and_has_no_idle_connection_to_drop(scene, number):
    backend = scene.backend("gunicorn")
    scene.serve()
    assert charge(backend, "direct").get("Connection") == "close"
    running = hold(scene, "k")
    backend.process.send_signal(number)
    wait_until(lambda: "Handling signal" in scene.log())
    (scene.dir / "go").touch()
    assert running.result().status == 201


def test_a_stopping_node_answers_on_an_idle_connection_and_then_exits(scene):
    backend = scene.backend("node")
    scene.serve()
    running, pid = hold(scene, "k"), backend.process.pid
    listening = open_files(pid)[f"/proc/{pid}/fd/3"]
    with Http1(backend.port) as idle:
        idle.send("/")
        assert idle.read().get("Connection") == "keep-alive"
        backend.process.terminate()
        wait_until(lambda: listening not in open_files(pid).values(), what="Node to stop listening")
        idle.send("/")
        assert idle.read().get("Connection") == "close"
    (scene.dir / "go").touch()
    assert running.result().status == 201 and backend.process.wait(PATIENCE) == 0
