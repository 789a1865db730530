"""What idem doctor says about a running gateway."""
import pytest

from harness.client import request
from harness.idem import idem, run_doctors
from harness.ports import free_port
from harness.redis import Redis
from harness.wait import wait_until

pytestmark = pytest.mark.memory_only("each scenario has its own store")


@pytest.fixture
def server():
    redis = Redis()
    yield redis
    redis.stop()


@pytest.mark.parametrize("has_traffic", [True, False], ids=["with traffic", "idle"])
def test_a_store_that_is_down_comes_first(serve, server, key, has_traffic):
    page = f"127.0.0.1:{free_port()}"
    gateway = serve("--store", f"redis://127.0.0.1:{server.port}", "--status", page).ready()
    assert request(gateway, "/a", "first").status == 200
    assert "is down" not in idem("doctor", f"http://{page}/")
    server.kill()
    if has_traffic:
        assert request(gateway, "/a", key).status == 503
    assert idem("doctor", f"http://{page}/", code=3).startswith("problem  keys: the store is down")
    server.start()
    wait_until(lambda: request(gateway, "/a", key).status == 200)
    wait_until(lambda: "may have lost keys" in idem("doctor", f"http://{page}/", code=None) and idem.code == 0)


def test_a_full_store_cannot_be_used(serve, server, key):
    page = f"127.0.0.1:{free_port()}"
    gateway = serve("--store", f"redis://127.0.0.1:{server.port}", "--status", page).ready()
    assert request(gateway, "/a", "first").status == 200
    server.fill()
    assert request(gateway, "/a", key).status == 503
    assert idem("doctor", f"http://{page}/", code=3).startswith("problem  keys: the store is full")


PAGE = "location /idem/ { idempotency_status; }"


@pytest.mark.level("0.5")
def test_every_warning_is_shown_once_without_changing_the_exit_code(guarded, key):
    gateway = guarded("idempotency_scope X-Api-Key; idempotency_label $arg_to;", PAGE)
    request(gateway, "/a?to=ann@example.com", key)
    for text in run_doctors(gateway, 0):
        assert text.count("[scope-constant]") == text.count("[label-sensitive]") == 1
        assert "no warnings" not in text and "level-missing" not in text


@pytest.mark.level("off", reason="the level is what has been forgotten")
def test_a_forgotten_level_is_named_once(guarded):
    for text in run_doctors(guarded("", PAGE), 0):
        line, = (line for line in text.splitlines() if "idempotency_defaults 0.5" in line)
        assert line.startswith("warning") and "executed again" in line
