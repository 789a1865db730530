"""No password is printed, however its address is spelled and wherever it is put.

Every part of every password here contains MARK. Every reading of an address is refused or leads to a server of this file.
"""
import os
import re
import signal
import socket
import subprocess
from pathlib import Path
from types import SimpleNamespace
from urllib.parse import quote

import pytest

from harness.client import request
from harness.gateway import MODULE
from harness.idem import IDEM, at_a_terminal, idem
from harness.ports import free_port
from harness.postgres import Postgres
from harness.redis import Redis
from harness.served import Served
from harness.wait import wait_until

pytestmark = pytest.mark.postgres_only

MARK = "zqx"
RIGHT = "zqx@/?#%:& '\"zqx"
WORKING = [
    "redis://app:{right}@{redis}/1", "valkey://{redis}?user=app&password={right}",
    "unix:{socket}?password={right}&user=app&timeout=5s",
    "postgres://gateway:{right}@{pg}/postgres", "postgresql://gateway@{pg}/postgres?password={right}&sslpassword=zqx",
    "postgres://gateway@{pg}/postgres?p%61ssword={right}", "postgres://gateway:zqx?zqx@{pg}/postgres",
    "postgres://gateway:zqx@{pg}/postgres?application_name=me@home",
]
UNENCODED = [frame.replace("PW", f"zqx{character}zqx") for character in "@/?#%:& '\"=;,\\" for frame in (
    "redis://app:PW@{redis}", "unix:{socket}?password=PW",
    "postgres://127.0.0.1:PW@{pg}/postgres", "postgres://nobody@{pg}/postgres?password=PW")]
OTHERS = [
    *(f"{name}{kind}://:zqx@{{closed}}{path}" for name in ("redis", "rediss", "valkey", "valkeys")
      for kind, path in (("", ""), ("+cluster", ""), ("+sentinel", "/main?sentinel_password=zqx"))),
    *(scheme + "app:zqx@{redis}" for scheme in (
        "", "//", "REDIS://", "Postgres://", "reddis://", "redis:", "redis:/", "redis//", " redis://", "jdbc:postgresql://",
        "http://", "memory://", "lmdb:redis://")),
    "redis://zqx@{redis}", "redis://app:zqx", "redis://?password=zqx", "redis://{redis},password=zqx",
    "redis://app:zqx@{redis} db=1", "redis://{redis}?PASSWORD=zqx", "redis://{redis}?timeout=1s?password=zqx",
    "redis://{redis}?key_file=/nowhere;password=zqx", "redis://{redis}?prefix=a?password=zqx",
    "unix:{socket}&password=zqx", "unix://:zqx@{socket}", "memory:?size=big&password=zqx", "lmdb:keys?password=zqx",
    "postgres://127.0.0.1:zqx", "postgres://gateway:zqx@{pg}/zqx@{pg}/postgres", "postgres://gateway:zqx@{pg}?zqx=zqx@{pg}",
    "postgres://gateway@{pg}/postgres&password=zqx", "postgres://gateway@{pg}/postgres?sslmode=disable;password=zqx",
    "postgres://gateway@{pg}/postgres?sslpassword=zqx&zqx=zqx",
    "postgres://gateway@127.0.0.1:zqx/postgres", "redis://{redis}@app:zqx", "redis://{redis}?auth=zqx", "postgres://{pg}/?pass=zqx",
    "host=127.0.0.1 password=zqx", "password = 'zqx zqx' host=127.0.0.1",
]
COMMANDS = {"get": ["key"], "list": [], "stats": [], "resolve": ["--retry", "--yes", "key"], "forget": ["--yes", "key"],
            "purge": ["--older", "0", "--yes"], "doctor": [], "init": [], "verify": []}
MISPLACED = ["redis://app:zqx@{closed}", "redis://:zqx=/? zqx@{closed}", "postgres://{closed}/db?password=zqx&zqx"]


@pytest.fixture(scope="module")
def places():
    redis, postgres = Redis(), Postgres()
    redis.cli("ACL", "SETUSER", "app", "on", ">" + RIGHT, "~*", "&*", "+@all")
    postgres.need("idem")
    with socket.socket() as closed, pytest.MonkeyPatch.context() as patch:
        closed.bind(("127.0.0.1", 0))
        # Whatever libpq takes for the host, it resolves no name and uses no default port.
        patch.setenv("PGHOSTADDR", "127.0.0.1")
        patch.setenv("PGPORT", str(postgres.port))
        patch.setenv("SSL_CERT_FILE", os.devnull)  # reading the system's certificates is slow
        yield {"redis": f"127.0.0.1:{redis.port}", "socket": redis.socket, "pg": f"127.0.0.1:{postgres.port}",
               "closed": f"127.0.0.1:{closed.getsockname()[1]}", "right": quote(RIGHT, safe="")}
    redis.stop()
    postgres.stop()


@pytest.fixture
def address(spelling, places):
    return spelling.format(**places)


@pytest.fixture
def serve(tmp_path, monkeypatch):
    """The words of an "idem serve" that touches nothing outside tmp_path."""
    monkeypatch.chdir(tmp_path)
    return ["serve", "--module", MODULE, "-u", f"http://unix:{tmp_path}/api", "--listen", f"unix:{tmp_path}/in"]


def run(*words, **env):
    """Runs idem with all its output in one log, which must hold no password."""
    done = subprocess.run([IDEM, *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, timeout=60, check=False, env=dict(os.environ, **env))
    assert MARK not in done.stdout, words
    assert done.returncode == 0 or (done.returncode in (1, 2, 3) and done.stdout), words
    return done


def quoted(text):
    return '"' + re.sub(r'["\\]', r"\\\g<0>", text) + '"'


def test_the_table_has_every_command():
    assert set(re.findall(r"^  ([\w-]+) ", idem("--help"), re.M)) == {*COMMANDS, "copy", "serve", "key", "health", "reload", "fetch-jwks", "contract", "check", "report", "setup"}


@pytest.mark.parametrize("spelling", WORKING + [pytest.param(each, marks=pytest.mark.release if number % 7 else ())
                                                for number, each in enumerate(UNENCODED + OTHERS)])
@pytest.mark.ci
def test_no_command_prints_the_password(spelling, address, serve, nginx, tally):
    quick = [] if spelling in WORKING else ["--timeout", "300ms"]
    for command, words in COMMANDS.items():
        run(command, "--store", address, *words, *quick)
    assert run("stats", *quick, IDEM_STORE_URI=address).returncode == 0 or spelling not in WORKING
    Path("store").write_text(address + "\n")
    for env in ({"IDEM_SERVE_STORE": address}, {"IDEM_SERVE_STORE_FILE": "store"}):
        assert run("stats", *quick, **env).returncode == 0 or spelling not in WORKING
        assert run(*serve, "--check", **env).returncode == 0 or spelling not in WORKING
    run("init", "--print", address)
    run("copy", address, address)
    run("copy", address, "lmdb:nowhere", *quick)
    run(*serve, "--store", address, "--print-config")
    Path("idem.conf").write_text(f"store: {quoted(address)}\n")
    run(*serve, "--config", "idem.conf", "--print-config")
    Path("idem.conf").write_text(f"store {quoted(address)}\n")
    assert run(*serve, "--config", "idem.conf", "--check").returncode == 0 or spelling not in WORKING
    assert run("stats", "--config", "idem.conf", *quick).returncode == 0 or spelling not in WORKING
    setup = run("setup", f"http://127.0.0.1:{tally.port}", "--yes", "--config", "new.conf", "--module", MODULE, "--store", address)
    assert spelling not in WORKING if setup.returncode else MARK not in Path("new.conf").read_text()
    gateway = nginx("", http=f"idempotency_store keys {quoted(address)};", run=False)
    assert MARK not in gateway.test()[1]


@pytest.mark.release
@pytest.mark.parametrize("spelling", MISPLACED)
def test_an_address_in_the_wrong_place_is_not_printed(address, serve):
    run(address)
    run("help", address)
    for words in (["stats"], ["doctor"], [*serve, "--check"]):
        assert run(*words, IDEM_SERVE_STORE_FILE=address).returncode == 2
    run("init", "lmdb:keys?size=8m")
    run("copy", "lmdb:keys", address, "--timeout", "300ms")
    starts = [[name, "-s", "lmdb:keys", *words] for name, words in COMMANDS.items()]
    for start in (*starts, ["key"], ["health"], ["report"], ["copy", "lmdb:keys", "lmdb:other"], [*serve, "--store", "memory:", "--check"]):
        options = re.findall(r"^ {2,6}(?:-\w, )?(--[\w-]+=)", idem(start[0], "--help"), re.M)
        for glued in ("", "--", "--stroe=", "--store", "--s=", "-store=", *options):
            run(*start, glued + address)
    for name in ("", "store=", "ttl=", "idempotency=", "proxy_read_timeout="):
        assert run(*serve, "--store", "memory:", "--check", "--set", name + quoted(address)).returncode == 2
    for text in ("{}", "stroe {}", "stroe: {}", "store {};", "store '{}'\nstore memory:", "store {}\u00a0", "workers {}"):
        Path("idem.conf").write_text(text.format(address), encoding="utf-8")
        assert run(*serve, "--config", "idem.conf", "--print-config").returncode == 2


@pytest.mark.parametrize("spelling", [
    "redis://:zqx@{closed} keys", "keys redis://:zqx;zqx@{closed}", "keys postgres://127.0.0.1:zqx zqx@{closed}",
    "keys memory: redis://:zqx@{closed}", "keys lmdb:keys password=zqx", "keys memory: key_file=zqx",
    "keys memory: key_file=zqx key_file=zqx"])
def test_nginx_refuses_a_garbled_store_without_its_password(address, nginx):
    code, said = nginx("", http=f"idempotency_store {address};", run=False).test()
    assert code == 1 and "idempotency" in said and MARK not in said


@pytest.mark.parametrize("spelling", [f"idempotency{name} redis://:zqx@{{closed}}" for name in ("", " keys", "_store_error", "_docs_url")])
def test_nginx_does_not_quote_an_address_in_another_directive(address, nginx):
    code, said = nginx(f"{address};", run=False).test()
    assert code == 1 and "idempotency" in said and MARK not in said


@pytest.mark.parametrize("spelling", MISPLACED)
@pytest.mark.parametrize("before", ["idempotency_store keys", "idempotency_store keys memory:;", "sendfile"])
def test_doctor_prints_no_password_of_an_nginx_conf(before, address, nginx):
    gateway = nginx("", http=f"{before} {quoted(address)};", run=False)
    gateway.write()
    assert run("doctor", gateway.path("nginx.conf"), "--timeout", "300ms").returncode == 3


def test_other_credentials_are_not_printed(serve, places):
    serve += ["--store", "memory:", "--print-config"]
    assert "http://app:***@127.0.0.1" in run(*serve, "-u", f"http://app:zqx@{places['closed']}").stdout
    assert '"Bearer ***"' in run(*serve, "--set", 'proxy_set_header=Authorization "Bearer zqx"').stdout
    assert "more than one directive" in run(*serve, "--set", "proxy_set_header=X-Api-Key zqx;").stdout
    for words in (["get", "key"], ["list"]):
        assert "in quotes" in run(*words, "-s", "lmdb:keys", "--scope", "Bearer", "zqx").stdout
    key = "0123456789abcdef" * 4
    Path("records.keys").write_text(key + "\n")
    assert key[:16] not in run(*serve, "--config", "records.keys").stdout + run("init", f"lmdb:keys?key_file={key}").stdout


def test_serve_does_not_print_a_key_that_is_given_as_key_file(serve):
    key = "0123456789abcdef" * 4
    refused = run(*serve, "--store", f"memory:?key_file={key}", "--check")
    assert refused.returncode != 0 and "key_file" in refused.stdout and key[:16] not in refused.stdout
    Path("records.keys").write_text(key + "\n")
    assert run(*serve, "--store", "memory:?key_file=records.keys", "--check").returncode == 0


def test_a_password_that_is_a_common_word_does_not_garble_messages(places):
    assert f'unknown command "postgres://postgres:***@{places["pg"]}/postgres"' in \
        run(f"postgres://postgres:postgres@{places['pg']}/postgres").stdout


def test_a_part_of_a_password_is_not_taken_for_a_host(places):
    assert "invalid host or port" in run("stats", f"postgres://gateway:zqx@zqx@{places['pg']}/postgres").stdout


@pytest.mark.parametrize("spelling,status", [
    ("redis://app:{right}@{redis}", 200), ("redis://app:zqx@{redis}", 503),
    ("postgres://gateway@{pg}/postgres?password=zqx", 200), ("postgres://gateway:zqx@{pg}/zqx@{pg}/postgres", 503)])
def test_a_running_gateway_shows_its_password_nowhere(address, status, tmp_path, tally, key):
    page = SimpleNamespace(port=free_port())
    with Served(tmp_path, "--store", address, "--status", f"127.0.0.1:{page.port}", "--policy", "/policy",
                upstream=f"http://127.0.0.1:{tally.port}") as served:
        answers = [request(served, "/a", key)]
        for server, path in ((served, "/policy"), (page, "/"), (page, "/metrics")):
            answers += [request(server, path, method="GET", body=b"", headers=[("Accept", kind)])
                        for kind in ("text/html", "application/json")]
        assert [answer.status for answer in answers] == [status] + [200] * 6
        assert not any(MARK.encode() in answer.body for answer in answers)
        assert MARK not in Path(f"/proc/{served.process.pid}/cmdline").read_text()
        conf, = tmp_path.glob("idem-serve.*/nginx.conf")
        first, text = conf.stat(), conf.read_text()
        served.process.send_signal(signal.SIGHUP)
        wait_until(lambda: conf.stat().st_ino != first.st_ino, what="the reload")
        assert first.st_mode & 0o777 == conf.stat().st_mode & 0o777 == 0o600 and conf.read_text() == text
    assert re.search(r"keys in \w+://127.0.0.1:\d+", served.said())
    assert MARK not in served.said() + Path(served.out).read_text()


def test_print_config_gives_the_password_only_to_a_pipe_or_a_private_file(serve, places, nginx):
    address = f"redis://:zqx@{places['closed']}"
    serve += ["--store", address, "--print-config"]
    piped = idem(*serve, code=None)
    assert idem.code == 0 and address in piped and "holds a password" in idem.said

    conf = Path("printed.conf")
    with conf.open("w") as out:
        conf.chmod(0o644)
        said = subprocess.run([IDEM, *serve], stdout=out, stderr=subprocess.PIPE, text=True, check=True).stderr
    assert conf.read_text() == piped and conf.stat().st_mode & 0o777 == 0o600 and "only the output file's owner" in said

    code, seen = at_a_terminal(*serve)
    assert code == 0 and MARK not in seen and f'"redis://{places["closed"]}"' in seen
    assert 'unknown directive "passwords_are_hidden"' in nginx("", modules=seen, http="", run=False).test()[1]


def test_print_config_takes_no_ordinary_value_for_a_password(serve):
    printed = run(*serve, "--store", "lmdb:me@home", "--print-config", "--set", "label=$host:$remote_user@$uri",
                  "--set", "proxy_redirect=http://127.0.0.1:$server_port /", "--set", "proxy_cache_bypass=1",
                  "--set", 'add_header=WWW-Authenticate "Bearer realm=api"').stdout
    assert printed.startswith("# Generated by") and "***" not in printed


@pytest.mark.parametrize("mode,warns", [(0o644, True), (0o640, False)])
def test_a_password_in_a_world_readable_idem_conf_is_warned_of(serve, places, mode, warns):
    Path("idem.conf").write_text(f"store redis://:zqx@{places['closed']}\n")
    Path("idem.conf").chmod(mode)
    assert ("every user can read it" in run(*serve, "--config", "idem.conf", "--check").stdout) == warns
