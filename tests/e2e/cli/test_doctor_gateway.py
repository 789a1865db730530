"""What idem doctor says about a gateway."""
import os
import signal
import tempfile

import pytest

from harness.client import request
from harness.idem import idem, run_doctors
from harness.ports import free_port
from harness.redis import Redis
from harness.wait import wait_until
from observer import new_key, start_user

user = pytest.fixture(start_user, name="user")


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


def test_every_warning_is_shown_once_without_changing_the_exit_code(guarded, key):
    gateway = guarded("idempotency_scope $host$http_authorization required; idempotency_label $uri;", PAGE)
    request(gateway, "/a/ann@example.com", key, headers=[("Authorization", "ann")])
    for text in run_doctors(gateway, 0):
        assert text.count("[scope-never-empty]") == text.count("[label-sensitive]") == 1
        assert "no warnings" not in text


def list_troubles(text):
    return [line for line in text.splitlines() if line.startswith(("warning", "problem"))]


def test_a_correct_file_has_no_trouble_before_its_first_start(user):
    user.write_file("caller header X-Api-Key", "route POST /pay")
    for command in ("idem doctor idem.conf", "idem doctor --config idem.conf", "idem doctor"):
        text = user.shell(command)
        assert list_troubles(text) == [] and "the API at" in text and "can start" in text and "no gateway is running" in text
    assert {sent.method for sent in user.api.requests} == {"HEAD"} and [path.name for path in user.home.iterdir()] == ["idem.conf"]


@pytest.mark.root
@pytest.mark.release
def test_root_keeps_its_rights_after_a_look_into_the_store_of_another_user(user):
    with tempfile.TemporaryDirectory() as directory:
        os.chmod(directory, 0o755)
        user.settings.update(STORE=f"lmdb:{directory}/keys", USER="www-data")
        idem("init", user.settings["STORE"], "--role", "www-data")
        user.env["TMPDIR"] = directory  # only root may write to it
        user.write_file("caller header X-Api-Key")
        assert "a gateway can start" in user.shell("idem doctor idem.conf")


@pytest.mark.release
@pytest.mark.parametrize("line, code, expected", [
    ("ttl 7dyas", 3, "idem.conf, line"), ("rout POST /pay", 3, "idem.conf, line"), ("scope $host", 3, "[scope-is-place]"),
    ("scope $host$http_a required", 1, "[scope-never-empty]"),
    ("upstream http://127.0.0.1:CLOSED", 1, "no answer from the API"), ("caller oidc http://127.0.0.1:CLOSED/ audience=a", 1, "no signing keys"),
    ("store redis://:hunter2@127.0.0.1:CLOSED", 3, "problem  store:"), ("caller whoami /never-ran /id", 0, "/never-ran, answers 404"),
    ('route POST /pay caller="whoami /https-only /id"', 0, "/https-only, answers 301")])
def test_each_part_of_a_setup_is_checked(user, line, code, expected):
    if line.startswith("store"):
        del user.settings["STORE"]
    user.write_file(line.replace("CLOSED", str(free_port())))
    text = user.shell("idem doctor --config idem.conf --timeout 2s", code)
    assert expected in text and list_troubles(text) and "hunter2" not in text and "nginx.conf" not in text


def test_the_file_leads_to_the_warnings_of_its_running_gateway(user):
    user.write_file("caller header Authorization")
    with user.serve_file():
        assert "a test key was claimed" in user.shell("idem doctor idem.conf")
        user.post(new_key(), target="/https-only", X_Forwarded_Proto="https")
        assert 'write "trusted-proxy 127.0.0.1"' in user.shell("idem doctor idem.conf", 1)


def test_a_problem_ends_when_its_line_is_corrected_and_reloaded(user):
    user.write_file("caller header Authorization", "route POST /pay observe=off")
    with user.serve_file() as gateway:
        for host in ("ann.example", "bob.example"):
            user.post("order-1", Host=host)
        assert 'add "tenant=host"' in user.shell("idem doctor idem.conf", 1)
        user.write_file("caller header Authorization tenant=host", "former-caller header Authorization", "route POST /pay observe=off")
        gateway.send_signal(signal.SIGHUP)
        wait_until(lambda: "are not identified reliably" not in user.shell("idem doctor idem.conf || true"))
        assert "no warnings about callers" in user.shell("idem doctor idem.conf")


@pytest.mark.release
@pytest.mark.parametrize("code, options, cure", [
    pytest.param("store-volatile", ["--appendonly", "no"], ["appendonly", "yes"]),
    ("store-too-small", ["--maxmemory", "20mb"], ["maxmemory", "100000gb"])], ids=["volatile", "too small"])
def test_a_warning_about_redis_ends_with_its_cure_without_a_reload(serve, code, options, cure):
    def is_shown():
        assert request(gateway, "/a?len=2000", new_key()).status == 200
        return f"[{code}]" in idem("doctor", f"http://{page}/", code=None)

    page, redis = f"127.0.0.1:{free_port()}", Redis(*options)
    try:
        gateway = serve("--store", f"redis://127.0.0.1:{redis.port}", "--status", page).ready()
        wait_until(is_shown, 90)  # a prediction needs two windows of measurement
        redis.cli("config", "set", *cure)
        wait_until(lambda: not is_shown())
    finally:
        redis.stop()
