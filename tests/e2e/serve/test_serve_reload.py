"""idem reload, the doctor and --check compare idem.conf with the gateway that runs it."""
import contextlib
import os
import signal
import socket
import subprocess
import uuid

import pytest

from harness.idem import IDEM, at_a_terminal, idem
from harness.ports import free_port
from harness.redis import Redis
from harness.site import Site
from harness.tally import Tally
from harness.wait import wait_until

CALLER, ROUTE = "caller header X-Api-Key", "route POST /users/{id}/orders"
OTHER = "caller header X-User"
RISK = "so retries of earlier requests are executed again"


def test_a_reload_prints_the_changed_lines_which_hold_for_the_very_next_request(site):
    site.start(CALLER, ROUTE, "observe on", "ttl 2d")
    text = site.reload(CALLER, ROUTE, "observe off", "ttl 2d", "in-doubt retry", "key header Idempotency-Key or header X-Id")
    assert [line for line in text.splitlines() if line[0] in "+-"] == [
        "- observe on", "+ in-doubt retry", "+ key header idempotency-key or header x-id", "+ observe off"]
    assert "The gateway has reloaded." in text
    site.reload(CALLER, ROUTE, words=["--yes"])
    for required in ["off", "on"] * 3:
        site.reload(CALLER, ROUTE, f"required {required}")
        assert {site.send(None) for _ in range(8)} == {"200" if required == "off" else "400 key-missing"}
    assert "No line has changed." in site.reload(CALLER, ROUTE, "required on") and "[warn]" not in site.log()


@pytest.mark.release
def test_the_doctor_says_first_that_the_file_is_not_loaded(site):
    site.start(CALLER, ROUTE, "observe on", "log-format json")
    assert site.run("doctor", "idem.conf").startswith("ok       the running gateway has loaded idem.conf")
    usual = idem.code
    site.write(CALLER, ROUTE, "observe off", "log-format json")
    first = site.run("doctor", "idem.conf").splitlines()[0]
    assert first == ('warning  the running gateway has not loaded idem.conf: it still has "observe on", and lacks "observe off"'
                     ' — run "idem reload"') and idem.code == usual
    assert "has not loaded" in site.run("serve", "--check") and idem.code == 0
    site.run("reload")
    assert "has not loaded" not in site.run("doctor", "idem.conf")
    site.reload(CALLER, ROUTE, "required off")
    site.write(CALLER, ROUTE)
    assert 'ask "idem report" whether all clients send keys' in site.run("doctor", "idem.conf")


def test_flags_and_variables_of_the_gateway_are_no_difference(site):
    site.env["IDEM_SERVE_WAIT"] = "3s"
    site.start(CALLER, ROUTE, "ttl 2d", flags=["--ttl", "3d"])
    del site.env["IDEM_SERVE_WAIT"]
    assert "No line has changed." in site.reload(CALLER, ROUTE, "ttl 2d")


# What runs, what is written, the line that the refusal names, and the file with that line.
CURABLE = {
    "caller": ([CALLER, ROUTE], [OTHER, ROUTE], 'add the line "former-caller header X-Api-Key"', [OTHER, "former-caller header X-Api-Key", ROUTE]),
    "tenant": ([CALLER, ROUTE], [CALLER + " tenant=host", ROUTE], '"former-caller header X-Api-Key"',
               [CALLER + " tenant=host", "former-caller header X-Api-Key", ROUTE]),
    "route's caller": ([CALLER, ROUTE], [CALLER, f'{ROUTE} caller="header X-User"'], f'add former-caller="header X-Api-Key" to the line "{ROUTE}"',
                       [CALLER, f'{ROUTE} caller="header X-User" former-caller="header X-Api-Key"']),
    "new route within a prefix": ([CALLER, "guard /users"], [CALLER, "guard /users", f"{ROUTE} caller=shared"], 'former-caller="header X-Api-Key"',
                                  [CALLER, "guard /users", f'{ROUTE} caller=shared former-caller="header X-Api-Key"']),
    "key": ([CALLER, ROUTE], [CALLER, ROUTE, "key header X-Order"], 'add the line "former-key header idempotency-key"',
            [CALLER, ROUTE, "key header X-Order", "former-key header idempotency-key"]),
    "scope": (["scope $http_x_api_key", ROUTE], [OTHER, ROUTE], 'add the line "former-scope $http_x_api_key"', [OTHER, ROUTE, "former-scope $http_x_api_key"]),
}


@pytest.mark.parametrize("before, mistake, cure, after", CURABLE.values(), ids=list(CURABLE))
def test_a_change_that_hides_records_is_refused_with_the_line_that_keeps_them(site, key, before, mistake, cure, after):
    assert site.start(*before).send(key) == "200"
    text = site.reload(*mistake, code=1)
    assert RISK in text and cure in text and "--yes" in text
    assert site.send(key) == "200 replayed"
    assert cure in site.run("doctor", "idem.conf") and cure in site.run("serve", "--check")
    site.reload(*after)
    assert site.send(key) == "200 replayed"


HARMFUL = {
    "observe": ([CALLER, ROUTE, "observe on"], "is only observed"),
    "route's observe": ([CALLER, ROUTE + " observe=on"], "is only observed"),
    "route": ([CALLER, "route POST /orders"], "POST /users/{id}/orders is no longer guarded"),
    "method": ([CALLER, ROUTE.replace("POST", "PUT")], "is no longer guarded"),
    "exception": ([CALLER, ROUTE, "route POST /users/7/orders off"], "POST /users/7/orders is no longer guarded"),
    "store": ([CALLER, ROUTE, "store memory:"], "idem copy"),
    "namespace": ([CALLER, ROUTE, "namespace orders"], "another contract or namespace"),
    "caller": ([OTHER, ROUTE], "has another caller"),
    "overlap": ([CALLER, ROUTE, "route POST /users/7/{thing} off"], "is no longer guarded"),
    "overlap with the rest": ([CALLER, ROUTE, "route POST /users/7/* off"], "is no longer guarded"),
    "new key first": ([CALLER, ROUTE, "key header X-Order or header Idempotency-Key"], "has another key"),
}


@pytest.mark.parametrize("lines, said", HARMFUL.values(), ids=list(HARMFUL))
@pytest.mark.ci
def test_what_is_refused_does_run_a_retry_again_once_it_is_confirmed(site, tally, lines, said):
    key = "order-1"
    site.start(CALLER, ROUTE).send(key)
    assert said in site.reload(*lines, words=["--dry-run"], code=1) and said in site.reload(*lines, code=1)
    assert site.send(key) == "200 replayed"
    site.reload(*lines, words=["--yes"])
    assert site.send(key) == "200" and tally.count("/users/7/orders") == 2 and RISK in site.log()


@pytest.mark.parametrize("lines", [
    [CALLER, ROUTE + " ttl=1h required=off", "route POST /other"], [CALLER, "guard /"], [CALLER, "route POST,PUT /users/:user/*"],
    ["caller header x-api-key", ROUTE], ["scope $http_x_api_key", ROUTE], [CALLER, ROUTE + " contract=double-submit"],
    [CALLER, ROUTE, "route POST /new caller=shared", "route POST /hooks contract=stripe-webhooks"], [CALLER, ROUTE, "store-error pass"]])
@pytest.mark.ci
def test_a_change_that_keeps_all_records_needs_no_confirmation(site, key, lines):
    site.start(CALLER, ROUTE).send(key)
    site.reload(*lines)
    assert site.send(key) == "200 replayed"


@pytest.mark.parametrize("before, after, said", [
    (["methods POST=/c"], ["methods POST=/d"], "POST /c* is no longer guarded"), (["methods POST=/c"], ["methods POST=/c", OTHER], "has another caller"),
    (["contract jsonrpc", "jsonrpc transfer refund"], ["contract jsonrpc", "jsonrpc transfer"], "other JSON-RPC methods"),
    (["route POST /orders/*"], ["route POST /orders/{id}", "route POST /orders/{id}/pay"], "POST /orders/* is no longer guarded"),
    (["guard /orders/", "methods POST"], ["route POST /orders/{id}"], "POST /orders/* is no longer guarded"),
    (["key-format uuid"], ["key-format uuid nocase"], "case-sensitive"), (["ttl 7d"], ["ttl 3s"], "a minute or less"),
    (["set set=$who $http_a", "scope $who"], ["set set=$who $http_b", "scope $who"], "has another caller"),
    (["store postgres://ann@127.0.0.1:1", "store-error pass"], ["store postgres://bob@127.0.0.1:1", "store-error pass"], "has another store"),
    (["caller whoami /me?key=s3cret /id"], [OTHER], '"former-caller OLD-VALUE"')])
@pytest.mark.ci
def test_rarer_settings_are_compared_too(site, before, after, said):
    text = site.start(*before).reload(*after, code=1)
    assert said in text and "s3cret" not in text and text.count(RISK) == 1


def test_a_store_may_be_spelled_in_another_way(site):
    site.start(CALLER, ROUTE).reload(CALLER, ROUTE, site.store + "/?size=2g")


def test_only_the_file_that_was_shown_can_be_confirmed(site):
    site.start(CALLER, ROUTE).send("order-1")
    site.write(OTHER, ROUTE)
    ours, its = os.openpty()
    with subprocess.Popen([IDEM, "reload"], cwd=site.home, env=os.environ | site.env, stdin=its, stdout=its, stderr=its) as reloading:
        seen = b""
        while b"[y/N]" not in seen:
            seen += os.read(ours, 4096)
        site.write(OTHER, ROUTE, "observe on")
        os.write(ours, b"y\n")
        assert reloading.wait(60) == 1
    os.close(ours)
    os.close(its)
    assert site.send("order-1") == "200 replayed"


def test_a_reload_that_nginx_does_not_live_to_confirm_has_failed(site):
    site.start(CALLER, ROUTE).write(CALLER, ROUTE, "ttl 2d")
    master = int(next(site.home.glob("idem-serve.*/nginx.pid")).read_text())
    os.kill(master, signal.SIGSTOP)
    with subprocess.Popen([IDEM, "reload"], cwd=site.home, env=os.environ | site.env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as reloading:
        wait_until(lambda: list(site.home.glob("idem-serve.*/reloading")))
        os.kill(master, signal.SIGKILL)
        said = reloading.communicate(timeout=60)[0].decode()
    assert "has not confirmed" in said and "stays in use" not in said + site.log() and reloading.returncode == 2
    assert site.process.wait(30) == 1
    site.process = None


def test_a_dry_run_may_change_anything(site):
    site.start(CALLER, ROUTE, "observe on").reload(OTHER, "route POST /other", "observe on")


def test_both_rounds_of_a_change_pass_but_the_former_caller_must_stay_for_one_ttl(site):
    site.start(CALLER, ROUTE, "former-caller shared").reload(CALLER, ROUTE)
    site.reload(CALLER, "former-caller header X-User", ROUTE)
    site.reload(OTHER, "former-caller header X-Api-Key", ROUTE)
    assert "keep former-caller until one ttl has passed" in site.reload(OTHER, ROUTE, code=1)


def test_another_route_for_the_current_user_is_refused(site):
    site.start("caller whoami /me /id", ROUTE).reload("caller whoami /me /id cache=5s", ROUTE)
    assert "has another caller" in site.reload("caller whoami /me /account/id", ROUTE, code=1)


def test_a_password_may_change_and_is_never_printed(site):
    server = Redis()
    store = f"store redis://default:%s@127.0.0.1:{server.port}"
    try:
        site.start(CALLER, ROUTE, store % "first-secret")
        texts = [site.reload(CALLER, ROUTE, store % "second-secret"), site.reload(CALLER, ROUTE, store % "third-secret" + "?prefix=b", code=1)]
        assert f"+ store redis://127.0.0.1:{server.port} ***" in texts[0] and "has another store" in texts[1]
        assert "-secret" not in "".join([*texts, site.run("doctor", "idem.conf"), site.log()])
    finally:
        server.stop()


def test_a_new_probe_is_tried(site):
    probe = "probe /helth?status=404"
    assert "the probe /helth gets 404" in site.start(CALLER, ROUTE).reload(CALLER, ROUTE, probe)
    assert "the probe" not in site.reload(CALLER, ROUTE, probe, "ttl 2d")


class Service(Tally):
    """It has only these paths, and answers the host other.example with this status for any path."""

    def __init__(self, *paths, otherwise=404):
        super().__init__()
        self.paths, self.otherwise, self.line = paths, otherwise, f"upstream http://127.0.0.1:{self.port}"

    def _answer(self, connection, sent, number):
        status = 200 if sent.path in self.paths else 404
        sent.query.update(status=[self.otherwise if sent.header("Host") == ["other.example"] else status], text=["ok"])
        return super()._answer(connection, sent, number)


def test_a_probe_that_passed_must_still_pass(site, key):
    with contextlib.closing(Service("/health", "/users/7/orders")) as api, contextlib.closing(Service("/up")) as other:
        lines, probe = (CALLER, ROUTE, "route POST /old probe=/gone"), "probe /health"
        site.start(*lines, probe, api.line)
        for wrong in ([probe, other.line], [probe, api.line + "/v1"], [probe, api.line, other.line], ["probe /typo", other.line]):
            assert "may reach the wrong API" in site.reload(*lines, *wrong, code=1)
        for api.otherwise in (404, 400, 503, 200):
            assert "the probe /health gets" in site.reload(*lines, probe, api.line, "upstream-host other.example", code=1)
        assert site.send(key) == "200"
        site.reload(*lines, probe, api.line, "upstream-host shop.example")
        site.reload(*lines, "probe /up", other.line)
        other.close()
        assert "the probe /up gets 404" in site.reload(*lines, "probe /up", api.line, code=1)
        site.reload(*lines, "probe /up", api.line, words=["--yes"])


class Member(Tally):
    """It answers /health with this status."""

    def __init__(self, health):
        super().__init__()
        self.health, self.line = health, f"upstream http://127.0.0.1:{self.port}"

    def _answer(self, connection, sent, number):
        sent.query.update(status=[self.health if sent.path == "/health" else 404])
        return super()._answer(connection, sent, number)


@pytest.mark.parametrize("old, new", [(200, 503), (200, 400), (500, 200)], ids=["starting", "needs-its-name", "unchanged-and-sick"])
def test_a_pool_grows_without_a_question(site, old, new):
    with contextlib.ExitStack() as stack:
        pool = [stack.enter_context(contextlib.closing(Member(health))).line for health in (200, old, new)]
        site.start(CALLER, ROUTE, "probe /health", *pool[:2])
        site.reload(CALLER, ROUTE, "probe /health", *pool)


def test_a_mistyped_password_is_refused_even_if_the_old_one_no_longer_works(site, key):
    server = Redis()
    store = f"store redis://idem:%s@127.0.0.1:{server.port}?timeout=10s"
    try:
        server.cli("ACL", "SETUSER", "idem", "on", ">old-secret", "~*", "&*", "+@all")
        assert site.start(CALLER, ROUTE, store % "old-secret").send(key) == "200"
        server.cli("ACL", "SETUSER", "idem", "resetpass", ">new-secret")
        for words in [], ["--dry-run"]:
            text = site.reload(CALLER, ROUTE, store % "mew-secret", words=words, code=1)
            assert "password" in text and 'correct the line "store"' in text and "-secret" not in text + site.log()
        site.reload(CALLER, ROUTE, store % "new-secret")
        assert site.send(key) == "200 replayed"
    finally:
        server.stop()


@pytest.mark.parametrize("line, said", [
    ("upstream http://127.0.0.1:{closed}", "the API cannot be reached"), ("upstream http://unix:{home}/absent", "the API cannot be reached"),
    ("store redis://127.0.0.1:{closed}", "the store cannot be used"), ("store postgres://127.0.0.1:{closed}/keys", "the store cannot be used")])
def test_a_server_that_is_not_there_needs_a_confirmation(site, key, line, said):
    line = line.format(closed=free_port(), home=site.home)
    assert said in site.start(CALLER, ROUTE).reload(CALLER, ROUTE, line, code=1)
    assert site.send(key) == "200"
    assert f"after this reload, {said}" in site.reload(CALLER, ROUTE, line, words=["--yes"])
    assert site.send("order-2").startswith("50")
    assert "problem" not in site.reload(CALLER, ROUTE, line, "ttl 2d"), "an outage holds up no other change"


def test_an_api_that_hangs_up_is_refused_only_if_it_answered_before(site, tally):
    redis = Redis()
    try:
        other = f"upstream http://127.0.0.1:{redis.port}"
        assert "the API no longer answers" in site.start(CALLER, ROUTE).reload(CALLER, ROUTE, other, code=1)
        site.reload(CALLER, ROUTE, other, words=["--yes"])
        assert "no answer from the API" in site.reload(CALLER, ROUTE, other, "upstream-host shop.example")
    finally:
        redis.stop()


def test_one_upstream_that_answers_is_enough(site, key):
    down = f"http://127.0.0.1:{free_port()}"
    with contextlib.closing(Tally()) as new:
        text = site.start(CALLER, ROUTE).reload(CALLER, ROUTE, f"upstream http://127.0.0.1:{new.port}", f"upstream {down}")
        assert f"no answer from the API at {down}" in text
        assert site.send(key) == "200" and new.count("/users/7/orders") == 1
        site.reload(CALLER, ROUTE, f"upstream {down}", code=1)


def test_an_invalid_file_stays_invalid_if_its_server_is_down_too(site):
    site.start(CALLER, ROUTE).reload(CALLER, ROUTE, f"upstream http://127.0.0.1:{free_port()}", "set proxy_buffering=maybe", code=2)


def test_a_new_route_for_the_current_user_is_tried(site):
    text = site.start(CALLER, ROUTE).reload(CALLER, ROUTE, 'route POST /new caller="whoami /me?status=404 /id"')
    assert "answers 404" in text


def test_an_invalid_file_is_refused_with_its_line(site, key):
    site.start(CALLER, ROUTE).send(key)
    for line in "tll 2d", "ttl soon":
        assert "idem.conf, line" in site.reload(CALLER, ROUTE, line, words=["--dry-run"], code=2)
        text = site.reload(CALLER, ROUTE, line, code=2)
        assert "idem.conf, line" in text and "the old configuration stays in use" in text
    assert site.send(key) == "200 replayed" and "the reload failed" in site.log()


@pytest.mark.release
def test_what_only_the_running_nginx_refuses_is_a_failure_too(site):
    with socket.create_server(("127.0.0.1", free_port())) as taken:
        lines = [CALLER, ROUTE, "required off", f"status 127.0.0.1:{taken.getsockname()[1]}"]
        assert "a new port is in use" in site.start(CALLER, ROUTE).reload(*lines, code=2)
        assert site.send(None) == "400 key-missing"
    assert "+ required off" in site.reload(*lines) and site.send(None) == "200"


@pytest.mark.parametrize("typed, code, retry", [("n\n", 1, "200 replayed"), ("y\n", 0, "200")])
def test_a_terminal_is_asked(site, typed, code, retry):
    site.start(CALLER, ROUTE).send("order-1")
    site.write(OTHER, ROUTE)
    ended, seen = at_a_terminal("reload", str(site.home / "idem.conf"), typed=typed, env=site.env)
    assert (ended, seen.count("+ " + OTHER), site.send("order-1")) == (code, 1, retry) and "[y/N]" in seen


def test_sighup_applies_any_change_and_logs_its_risk(site):
    site.start(CALLER, ROUTE).send("order-1")
    site.write(OTHER, ROUTE)
    site.process.send_signal(signal.SIGHUP)
    wait_until(lambda: RISK in site.log())
    assert site.send("order-1") == "200" and "has loaded" in site.run("doctor", "idem.conf")


def test_reload_and_the_doctor_take_only_the_gateway_of_its_directory(site, tally):
    (site.home / "other").mkdir()
    other = Site(site.home / "other", tally)
    other.env = site.start(CALLER, ROUTE).env
    other.write(CALLER, ROUTE)
    assert "no gateway is running with idem.conf" in other.run("reload") and idem.code == 3
    assert "only the file is checked" in other.run("doctor", "idem.conf")


def test_health_beside_an_unused_file_asks_the_running_gateway_and_says_so(site, tally):
    (site.home / "other").mkdir()
    other = Site(site.home / "other", tally)
    other.env = site.start(CALLER, ROUTE).env
    other.write(CALLER, ROUTE)
    own = site.run("health")
    assert (idem.code, idem.said) == (0, "")
    assert other.run("health") == own + idem.said and idem.code == 0 and "do not read ./idem.conf" in idem.said
    assert "no gateway is listening with that file" in other.run("health", "--config", "idem.conf") and idem.code == 1
    try:
        other.start(CALLER, ROUTE)
        wait_until(lambda: site.run("health") == 2 * own, what="the answers of both gateways")
    finally:
        other.process.terminate()
        other.process.wait(30)


def test_a_gateway_without_a_file_reloads_too(serve, tmp_path):
    env = {"TMPDIR": serve().ready().directory}
    assert "has reloaded" in idem("reload", cwd=tmp_path, env=env, code=None) and idem.code == 0
    serve(directory=tmp_path, own_store=False, *("--store", "memory:")).ready()
    idem("reload", cwd=tmp_path, env=env, code=2)
    assert "2 gateways" in idem.said


def test_retries_run_once_while_the_gateway_reloads(site, tally):
    site.start(CALLER, ROUTE)
    keys = [str(uuid.uuid4()) for _ in range(5)]
    for days, key in enumerate(keys, 1):
        site.write(CALLER, ROUTE, f"ttl {days}d")
        with subprocess.Popen([IDEM, "reload"], cwd=site.home, env=os.environ | site.env, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as reloading:
            site.send(key)
            assert f"+ ttl {days}d" in reloading.communicate(timeout=60)[0].decode() and reloading.returncode == 0
        assert site.send(key) == "200 replayed"
    assert tally.count("/users/7/orders") == len(keys)
