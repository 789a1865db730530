"""Where "idem serve" refuses its default store, and where it must not."""
import contextlib
import os
import pathlib
import shutil
import socket
import subprocess
import types

import pytest

from harness.client import request
from harness.gateway import MODULE
from harness.idem import IDEM
from harness.outcomes import describe
from harness.ports import free_ports
from harness.wait import wait_until

pytestmark = pytest.mark.disk_only
API = "http://127.0.0.1:1"


class User:
    """Runs the command with an empty home, and not as root, whose default store belongs to the whole machine."""

    def __init__(self, place, cleanup):
        self.home, self.cleanup = pathlib.Path(place, "home"), cleanup
        self.store = f"lmdb:{self.home}/.local/state/idem"
        self.idem, self.module = shutil.copy(IDEM, place), shutil.copy(MODULE, place)
        self.identity = {"user": "nobody", "group": "nogroup", "extra_groups": []} if os.geteuid() == 0 else {}
        self.home.mkdir()
        if self.identity:
            shutil.chown(self.home, "nobody")

    def launch(self, words, variables, output):
        environment = {name: os.environ[name] for name in ("PATH", "LD_LIBRARY_PATH", "ASAN_OPTIONS") if name in os.environ}
        environment |= {"HOME": str(self.home), "TMPDIR": str(self.home), "IDEM_SERVE_MODULE": self.module, **variables}
        return subprocess.Popen([self.idem, *words], env=environment, cwd=self.home, text=True, stdout=output, stderr=subprocess.PIPE, **self.identity)

    def run(self, *words, code=0, **variables):
        with self.launch(words, variables, subprocess.PIPE) as process:
            said = "".join(process.communicate(timeout=60))
        assert process.returncode == code, said
        return said

    def plan(self, *words, **more):
        return self.run("serve", "-u", API, "--print-config", *words, **more)

    def serve(self, *words, **variables):
        """Returns once the gateway has started or has been refused."""
        port, = free_ports(1)
        process = self.cleanup.enter_context(self.launch(["serve", "--listen", f"127.0.0.1:{port}", "--workers=1", *words], variables, subprocess.DEVNULL))
        self.cleanup.callback(process.terminate)
        said = ""
        while "listening on" not in said and (line := process.stderr.readline()):
            said += line
        return types.SimpleNamespace(port=port, process=process, said=said, has_started="listening on" in said)


@pytest.fixture
def user(open_place):
    with contextlib.ExitStack() as cleanup:
        yield User(open_place, cleanup)


def is_listening(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


def charge(gateway, key):
    assert gateway.has_started, gateway.said
    wait_until(lambda: is_listening(gateway.port), what="nginx")
    return describe(request(gateway, "/charges", key, headers=[("Authorization", "Bearer alice")]))


def stop(gateway):
    gateway.process.terminate()
    gateway.process.wait(30)


# ---- replicas ----


@pytest.mark.parametrize("variable", ["DYNO", "K_SERVICE", "ECS_CONTAINER_METADATA_URI_V4", "KUBERNETES_SERVICE_HOST", "IDEM_STORE_URI"])
def test_among_replicas_it_is_refused_with_its_uri_and_the_cure(user, variable):
    sign = {variable: "redis://:hunter2@h"}
    said = user.plan("--store-name=shop", code=2, **sign)
    assert f"{variable} is set" in said and f"{user.store}/shop," in said and '"local-store allow"' in said and "hunter2" not in said
    assert user.store in user.plan("--set", "local_store=allow", **sign)
    assert "hunter2" not in user.plan("--store", "lmdb:/data", **sign)


def test_the_variables_of_a_developer_are_no_sign_of_replicas(user):
    user.plan(DYNO="", IDEM_STORE_URI="", VERCEL="1", VERCEL_ENV="development")
    for uri in ("memory:", "sqlite:/var/lib/shop", "lmdb:~/.local/state/idem", f"{user.store}/other"):
        user.plan("--store-name=shop", IDEM_STORE_URI=uri)
    user.plan(code=2, IDEM_STORE_URI=f"{user.store}2")
    user.plan(code=2, VERCEL="1", VERCEL_ENV="preview")
    user.plan(code=2, DYNO="web.1", VERCEL_ENV="development")


def test_an_operator_still_reaches_a_refused_store(user, tally, key):
    (user.home / "api.conf").write_text(f"upstream http://127.0.0.1:{tally.port}\n")
    assert charge(user.serve("--config", "api.conf"), key) == "200"
    assert 'write "local-store allow"' in user.run("serve", "--config", "api.conf", "--check", code=2, DYNO="web.1")
    assert key in user.run("list", "--config", "api.conf", DYNO="web.1")


# ---- XDG_STATE_HOME ----


def test_xdg_state_home_moves_the_store_only_if_no_keys_stay_behind(user, tally, key):
    api, moved = ("-u", f"http://127.0.0.1:{tally.port}"), {"XDG_STATE_HOME": f"{user.home}/state"}
    first = user.serve(*api)
    assert charge(first, key) == "200"
    stop(first)
    assert f'write "store {user.store}";' in user.plan(code=2, **moved)
    assert charge(user.serve(*api, "--store", user.store, **moved), key) == "200 replayed"
    assert f"lmdb:{user.home}/state/idem/shop" in user.plan("--store-name=shop", **moved)


def test_an_empty_store_in_the_home_does_not_stop_the_move(user):
    stop(user.serve("-u", API))
    assert user.serve("-u", API, XDG_STATE_HOME=f"{user.home}/state").has_started


def test_a_store_in_xdg_state_home_stays_in_use_beside_one_in_the_home(user):
    moved = {"XDG_STATE_HOME": f"{user.home}/state"}
    assert user.serve("-u", API, **moved).has_started and user.serve("-u", API).has_started
    assert f"lmdb:{user.home}/state/idem" in user.plan(**moved)


# ---- two APIs ----


@pytest.mark.parametrize("first_names_it", [False, True])
def test_a_second_api_is_kept_out_until_it_has_its_own_name(user, tally, key, first_names_it):
    shop, bank = (f"http://127.0.0.1:{tally.port}/{name}" for name in ("shop", "bank"))
    (user.home / ".local/state").mkdir(parents=True)
    for directory in user.home.glob(".local/**") if user.identity else ():
        shutil.chown(directory, "nobody")
    assert charge(user.serve("-u", shop, *("--store", user.store) * first_names_it), key) == "200"
    for words in ("-u", bank), ("-u", shop, "--upstream-host", "bank.example"):
        refused = user.serve(*words)
        assert not refused.has_started and refused.process.wait(30) == 2
        assert 'write "store-name NAME"' in refused.said and f'write "store {user.store}"\n' in refused.said
    assert charge(user.serve("-u", bank, "--store-name", "bank"), key) == "200"
    assert charge(user.serve("-u", bank, "--store", user.store), f"{key}-2") == "200"


def test_one_api_keeps_its_store_through_a_rolling_deploy_a_crash_and_a_new_upstream(user, tally, key):
    api = f"http://127.0.0.1:{tally.port}"
    old = user.serve("-u", api)
    assert charge(old, key) == "200"
    new = user.serve("-u", API, "-u", f"{api}/")
    assert charge(new, key) == "200 replayed"
    stop(old)
    new.process.kill()
    new.process.wait(30)
    assert charge(user.serve("-u", "http://127.0.0.1:2"), key) == "200 replayed"


def test_a_reload_may_change_the_upstream_but_not_join_another_api(user):
    def write(name, text):
        (user.home / name).write_text(text)

    for name in "one.conf", "two.conf":
        write(name, f"upstream {API}/old\n")
    write("bank.conf", f"upstream {API}/bank\nstore-name bank\n")
    for name in "one.conf", "two.conf", "bank.conf":
        gateway = user.serve("--config", name)
        wait_until(lambda gateway=gateway: is_listening(gateway.port), what="nginx")
    for name in "one.conf", "two.conf":
        write(name, f"upstream {API}/new\n")
        user.run("reload", "--yes", "--config", name)
    assert user.serve("-u", f"{API}/new").has_started and not user.serve("-u", f"{API}/old").has_started
    write("bank.conf", f"upstream {API}/bank\n")
    assert 'write "store-name NAME"' in user.run("reload", "--yes", "--config", "bank.conf", code=2)


def test_setup_gives_similar_urls_their_own_stores_and_finds_them_again(user, tally, key):
    def set_up(path, name):
        user.run("setup", f"http://127.0.0.1:{tally.port}{path}", "--yes", "--no-check", "--observe=off", "--config", name)
        return user.serve("--config", name, "--status", f"127.0.0.1:{free_ports(1)[0]}")

    gateways = [set_up("/shop/eu", "a.conf"), set_up("/shop-eu", "b.conf"), set_up("/shop/eu/", "c.conf")]
    assert [charge(gateway, key) for gateway in gateways] == ["200", "200", "200 replayed"]


def test_setup_keeps_a_store_whose_name_has_no_hash(user):
    assert user.serve("-u", f"{API}/shop", "--store-name", "127-0-0-1-1-shop").has_started
    assert "belong to another API" in user.run("setup", f"{API}/shop", "--yes", "--no-check")
    assert "store-name 127-0-0-1-1-shop\n" in (user.home / "idem.conf").read_text()
