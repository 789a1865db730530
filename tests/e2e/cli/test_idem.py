"""The idem command, beside a gateway that uses the store at the same time."""
import contextlib
import fcntl
import json
import os
import re
import resource
import select
import signal
import struct
import subprocess
import termios
import threading

import pytest
import redis as redis_client

from harness.client import Http1, request
from harness.gateway import ROOT
from harness.idem import IDEM, Store, at_a_terminal, idem
from harness.redis import Redis
from harness.stores import ON_SERVER, STORE, line_to, own_server, store_line
from harness.tools import tool
from harness.wait import wait_until

CLI = os.path.join(ROOT, "cli")
WITH_A_STORE = pytest.mark.durable_only
COMMANDS = ("check", "contract", "copy", "doctor", "fetch-jwks", "forget", "get", "health", "init", "key", "list", "purge", "reload", "report", "resolve", "serve",
            "setup", "stats", "verify")


# What it is


@pytest.mark.parametrize("command", COMMANDS)
def test_each_command_says_what_it_takes(command):
    text = idem(command, "--help")
    assert f"Usage: idem {command}" in text and "\n Options:\n" in text
    assert re.search(rf"^Examples?:\n  .*idem {command}\b", text, re.M)


def test_the_help_lists_all_commands():
    assert {line.split()[0] for line in idem("--help").splitlines() if line.startswith("  ")} == set(COMMANDS)
    assert re.fullmatch(r"idem \d+\.\d+\.\d+\n", idem("--version", code=None))
    assert idem.code == 0 and re.search(r"^nginx 1\.\d+\.\d+.*\nOpenSSL 3\.\d.*\n\Z", idem.said, re.M)


@pytest.mark.parametrize("command", COMMANDS)
def test_help_may_be_asked_for_as_one_does_elsewhere(command):
    assert idem("help", command) == idem(command, "--help")


def options_of(command):
    return set(re.findall(r"(--[a-z0-9-]+)", idem(command, "--help").partition("\n\n")[2].split("Mandatory")[0].split("\nExample")[0])) - {"--usage"}


def completed(*words):
    script = f"""source {CLI}/idem.bash-completion
        COMP_WORDS=(idem "$@"); COMP_CWORD=$#; _idem; echo "${{COMPREPLY[@]}}" """
    return subprocess.run(["bash", "-c", script, "bash", *words], capture_output=True, text=True, check=True).stdout.split()


@pytest.mark.parametrize("command", COMMANDS)
def test_the_completion_knows_each_option(command):
    assert set(completed(command, "--")) == options_of(command)


def test_the_completion_finds_the_directory_of_a_store(tmp_path):
    (tmp_path / "idem-keys").mkdir()
    assert completed("list", "--store", "lmdb", ":", f"{tmp_path}/id") == [f"{tmp_path}/idem-keys"]


@pytest.fixture(scope="module")
def zsh():
    """Says what a real zsh lists after a tab."""
    ours, its = os.openpty()
    fcntl.ioctl(its, termios.TIOCSWINSZ, struct.pack("HHHH", 200, 200, 0, 0))  # room for all, or it would ask
    with subprocess.Popen(["zsh", "-f", "-i"], stdin=its, stdout=its, stderr=its, start_new_session=True,
                          env=dict(os.environ, TERM="dumb")) as process:
        os.close(its)

        def read_until(all_of_it):
            seen = ""
            while not all_of_it(seen):
                assert select.select([ours], [], [], 20)[0], seen
                seen += os.read(ours, 65536).decode()
            return seen

        def offered(typed, pattern, expected):
            """It lists nothing while more is typed, so that the line is taken back when all is there: and what else is?"""
            os.write(ours, typed.encode() + b"\t")
            seen = read_until(lambda seen: expected <= set(re.findall(pattern, seen, re.M)))
            os.write(ours, b"\x15print end  of it\n")
            return set(re.findall(pattern, seen + read_until(lambda seen: "end of it" in seen), re.M))

        os.write(ours, f"fpath=({CLI} $fpath); LISTMAX=0; autoload -Uz compinit; compinit -u -D; PROMPT=; print it is  ready\n".encode())
        read_until(lambda seen: "it is ready" in seen)
        yield offered
        process.kill()
        os.close(ours)


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.release
def test_the_completion_of_zsh_knows_each_option(zsh, command):
    expected = options_of(command)
    assert zsh(f"idem {command} --", r"(?<![\w-])--[a-z0-9-]+", expected) == expected


@pytest.mark.release
def test_the_completion_of_zsh_knows_each_command(zsh):
    assert zsh("idem ", r"^([\w-]+) +-- ", {*COMMANDS, "help"}) == {*COMMANDS, "help"}


@pytest.mark.release
def test_the_man_page_knows_each_option_and_is_well_formed():
    run = subprocess.run(["man", "--warnings", "-l", f"{CLI}/idem.1.in"], capture_output=True, text=True, check=True,
                         env=dict(os.environ, MANWIDTH="200", MAN_KEEP_FORMATTING="", LC_ALL="C.UTF-8"))
    assert run.stderr == ""
    for command in COMMANDS:
        assert re.search(rf"^ +{command}\b", run.stdout, re.M)
        missing = {option for option in options_of(command) if option not in run.stdout} - {"--help"}
        assert not missing


@pytest.mark.parametrize("words,said", [
    ((), "Usage: idem COMMAND"),
    (("nonsense",), 'unknown command "nonsense"'),
    (("get", "-s", "lmdb:/nowhere"), "no KEY given"),
    (("get", "-s", "lmdb:/nowhere", "one", "two"), "give one KEY"),
    (("get", "lmdb:/nowhere", "one"), "pass the store as --store URI"),
    (("get", "key"), "pass --store URI, or set IDEM_STORE_URI"),
    (("get", "-s", "lmdb:/nowhere", ""), "empty"),
    (("get", "-s", "lmdb:/nowhere", "--id", "abc"), "64 hexadecimal digits"),
    (("get", "-s", "lmdb:/nowhere", "--timeout", "soon", "key"), '"soon" is not a time'),
    (("get", "-s", "lmdb:/nowhere", "--nonsense", "key"), "nonsense"),
    (("get", "-s", "lmdb:/nowhere", "--scope-file", "/nowhere/scope", "key"), "/nowhere/scope: No such file"),
    (("list", "-s", "lmdb:/nowhere", "--state", "dead"), '"dead" is not running'),
    (("list", "-s", "lmdb:/nowhere", "--older", "-1"), '"-1" is not a time'),
    (("purge", "-s", "lmdb:/nowhere", "--older", "d7"), '"d7" is not a time'),
    (("list", "-s", "lmdb:/nowhere", "--limit", "0"), '"0" is not a positive number'),
    (("list", "-s", "lmdb:/nowhere", "--prefix", "xyz"), '"xyz" is not an even number'),
    (("list", "-s", "lmdb:/nowhere", "--prefix", "00", "--scope", "me"), "give one of them"),
    (("list", "-s", "lmdb:/nowhere", "more"), 'unexpected argument "more"'),
    (("stats",), "pass its URI, or set IDEM_STORE_URI"),
    (("verify", "lmdb:/a", "lmdb:/b"), 'unexpected argument "lmdb:/b"'),
    (("purge", "-s", "lmdb:/nowhere"), "pass --older 0 to select all keys"),
    (("purge", "-s", "lmdb:/nowhere", "--label", ""), "an empty --label matches all keys"),
    (("doctor",), "pass its URI or an nginx.conf, or set IDEM_STORE_URI"),
    (("doctor", "lmdb:/a", "lmdb:/b"), 'unexpected argument "lmdb:/b"'),
    (("init",), "pass its URI, or set IDEM_STORE_URI"),
    (("init", "lmdb:/a", "lmdb:/b"), 'unexpected argument "lmdb:/b"'),
    (("init", "--print", "lmdb:/a"), "does not apply to an LMDB store"),
    (("copy", "lmdb:/nowhere"), "give the URIs of the source and the destination"),
    (("copy", "redis://u:secret@a", "redis://u:secret@a"), '"redis://a": the source and the destination are the same store'),
    (("copy", "lmdb:/a", "lmdb:/b", "redis://u:secret@a"), 'unexpected argument "redis://a"'),
    (("verify", "lmdb:/a", "postgres://a/b?password=secret"), 'unexpected argument "postgres://a/b"'),
    (("copy", "lmdb:/nowhere", "lmdb:/nowhere"), '"lmdb:/nowhere": the source and the destination are the same store'),
    (("copy", "lmdb:/a", "lmdb:/b", "lmdb:/c"), 'unexpected argument "lmdb:/c"'),
    (("copy", "--timeout", "0", "lmdb:/a", "lmdb:/b"), '"0" is not a time'),
    (("resolve", "-s", "lmdb:/nowhere", "key"), "pass --done FILE if"),
    (("resolve", "-s", "lmdb:/nowhere", "--retry", "--done", "-", "key"), "pass --done FILE if"),
])
def test_wrong_arguments_are_told_with_what_would_be_right(words, said):
    idem(*words, code=2, env={"IDEM_STORE_URI": ""})
    assert said in idem.said


@pytest.mark.parametrize("command,words", [
    (command, words) for command in COMMANDS for words in [("--nonsense",), ("--timeout",), ("one", "two", "three", "four")]
    if (command, words[0]) != ("report", "one")])  # it takes any number of files
def test_each_command_refuses_what_it_does_not_know(command, words):
    idem(command, *words, code=2, env={"IDEM_STORE_URI": "lmdb:/nowhere"})
    assert f"`idem {command} --help'" in idem.said or f"`idem {command} --usage'" in idem.said


@pytest.mark.parametrize("where,said", [
    ("lmdb:/nowhere/keys", "/nowhere/keys/data.mdb: No such file or directory: no LMDB store found; create one with \"idem init\""),
    ("lmdb:/tmp?sync=often", '"sync=often": invalid option; an LMDB store takes'),
    ("memory:?size=8m", "a memory store exists only inside the nginx that uses it"),
    ("mysql://alice:secret@localhost", '"mysql": unknown URI scheme'),
    ("unix:/nowhere/redis.sock", "/nowhere/redis.sock"),
    ("postgres://gateway@/postgres?host=/nowhere", "/nowhere"),
    ("redis://127.0.0.1?nonsense=1", "an unknown option in the URI"),
])
@pytest.mark.parametrize("command", [("get", "key"), ("list",), ("stats",), ("verify",), ("forget", "--yes", "key"),
                                     ("purge", "--older", "0", "--yes"), ("resolve", "--retry", "--yes", "key")])
def test_a_store_that_cannot_be_used_is_told_with_the_cure(command, where, said):
    idem(command[0], "--store", where, *command[1:], code=3)
    assert said in idem.said, idem.said


def test_nothing_is_made_where_no_store_is(tmp_path):
    idem("list", "--store", f"lmdb:{tmp_path}/keys", code=3)
    idem("list", "--store", f"lmdb:{tmp_path}", code=3)
    assert os.listdir(tmp_path) == []


def test_new_keys_are_uuids_and_differ():
    keys = {idem("key").strip() for _ in range(20)}
    assert len(keys) == 20
    assert all(re.fullmatch(r"[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}", key) for key in keys)


# Looking


@WITH_A_STORE
@pytest.mark.each_store
def test_what_is_recorded_is_shown(guarded, key):
    gateway = guarded()
    store = Store(gateway)
    first = request(gateway, "/a?status=201&h=X-One:1&h=X-One:2", key)
    found = store.get(key)
    assert found["state"] == "done" and found["attempt"] == 1 and found["expires_in_ms"] > 86000000
    assert found["response"]["status"] == 201 and found["response"]["reason"] == "Fine"
    assert [value for name, value in found["response"]["headers"] if name == "X-One"] == ["1", "2"]
    assert found["response"]["body"].encode() == first.body
    text = store("get", key)
    assert re.search(r"^state    done$", text, re.M) and "\n201 Fine\n" in text
    assert "X-One: 1\nX-One: 2\n" in text and text.endswith("\n\n" + first.body.decode() + "\n")
    hidden = store("get", "--no-body", key)
    assert first.body.decode().strip() not in hidden and f"(a body of {len(first.body)} bytes)" in hidden
    assert "body" not in store.get(key, "--no-body")["response"]
    assert store.get(f'"{key}"') and idem("get", key, env={"IDEM_STORE_URI": store.uri})
    assert store.get("--id", found["id"])["response"] == found["response"]


@WITH_A_STORE
def test_a_key_belongs_to_its_scope(guarded, plain_key, tmp_path):
    gateway = guarded()
    store = Store(gateway)
    request(gateway, "/a", plain_key, headers=[("Authorization", "Bearer secret")])
    store("get", plain_key, code=1)
    assert "has another scope" in idem.said
    found = store.get(plain_key, "--scope", "Bearer secret")
    (tmp_path / "scope").write_text("Bearer secret\n", encoding="ascii")
    assert store.get(plain_key, "--scope-file", str(tmp_path / "scope"))["id"] == found["id"]
    assert json.loads(store("get", "--json", plain_key, "--scope-file", "-", input=b"Bearer secret"))["id"] == found["id"]
    request(gateway, "/a", plain_key)
    assert [each["id"] for each in store.list("--scope", "Bearer secret")] == [found["id"]]
    assert [each["id"] for each in store.list("--scope-file", str(tmp_path / "scope"))] == [found["id"]]
    assert [each["id"] for each in store.list("--prefix", found["id"][:32])] == [found["id"]]
    assert len(store.list()) == 2


@WITH_A_STORE
def test_the_store_may_be_the_argument_of_what_takes_no_other(guarded, key):
    gateway = guarded()
    store = Store(gateway)
    request(gateway, "/a", key)
    for command in ("list", "stats", "verify"):
        assert idem(command, store.uri).split("  ")[0] == store(command).split("  ")[0]
    assert idem("purge", store.uri, "--older", "0", "--yes") == "1 keys forgotten\n"
    assert "a test key was claimed, recorded, replayed and deleted" in idem("doctor", "--store", store.uri, code=None)


@WITH_A_STORE
def test_who_gives_an_id_for_a_key_is_told(guarded, key):
    gateway = guarded()
    store = Store(gateway)
    request(gateway, "/a", key)
    (found,) = store.list()
    for words in (("get",), ("forget", "--yes"), ("resolve", "--retry", "--yes")):
        store(*words, found["id"], code=1)
        assert "pass --id" in idem.said


@WITH_A_STORE
@pytest.mark.each_store
def test_keys_are_listed_by_what_they_are(guarded, tally):
    gateway = guarded()
    store = Store(gateway)
    request(gateway, "/a", "done")
    request(gateway, "/a?drop=1", "lost")
    running = threading.Thread(target=request, args=(gateway, "/a?gate=hold", "running"))
    running.start()
    wait_until(lambda: tally.count("/a") == 3)
    states = {state: [each["id"] for each in store.list("--state", state)] for state in ("done", "running", "in_doubt")}
    ids = {"done": store.get("done"), "running": store.get("running"), "in_doubt": store.get("lost")}
    assert states == {state: [found["id"]] for state, found in ids.items()}
    assert ids["running"]["lease_left_ms"] > 0 and ids["in_doubt"]["lease_left_ms"] == 0
    assert "response" not in ids["running"] and "response" not in ids["in_doubt"]
    stats = json.loads(store("stats", "--json"))
    assert (stats["done"], stats["running"], stats["in_doubt"]) == (1, 1, 1)
    assert re.search(r"^in_doubt 1", store("stats"), re.M) and re.search(r"^done     1$", store("stats"), re.M)
    tally.open("hold")
    running.join()
    lines = store("list").splitlines()
    assert lines[0].split()[:2] == ["ID", "STATE"] and len(lines) == 4
    assert store.list("--older", "1h") == [] and len(store.list("--older", "0")) == 3
    assert len(store.list("--limit", "2")) == 2


@pytest.mark.release
@WITH_A_STORE
def test_all_of_many_keys_are_listed(guarded):
    gateway = guarded()
    store = Store(gateway)
    for n in range(700):
        request(gateway, "/a", f"key-{n}")
    assert len({each["id"] for each in store.list()}) == 700
    assert store("verify") == "700 keys, 700 responses, 0 cannot be read\n"


@contextlib.contextmanager
def in_a_pager(store, *words):
    """A listing that has filled its pipe and waits; what is yielded reads the rest, and says what all of it is."""
    ours, its = os.pipe()
    size = fcntl.fcntl(its, fcntl.F_SETPIPE_SZ, 4096)
    with open(ours, "rb") as output, subprocess.Popen([IDEM, "list", "--json", "--store", store.uri, *words], stdout=its) as process:
        os.close(its)

        def is_full():
            return struct.unpack("i", fcntl.ioctl(output, termios.FIONREAD, bytes(4)))[0] == size

        def rest():
            ids = [json.loads(line)["id"] for line in output]
            assert process.wait(30) == 0
            return ids

        try:
            wait_until(is_full, what="the listing to wait")
            yield rest
        finally:
            process.kill()


@pytest.mark.release
@pytest.mark.disk_only
def test_a_listing_that_nobody_reads_takes_no_room(guarded):
    """Also while a worker is killed that writes."""
    gateway = guarded(http="idempotency_store keys lmdb:{dir}/keys.idem?size=1m timeout=5s;")
    store = Store(gateway)
    for n in range(60):
        request(gateway, "/a", f"key-{n}")
    before = [each["id"] for each in store.list()]
    with in_a_pager(store) as rest:
        for n in range(150):  # each write copies pages: more than the store has
            if n == 75:
                gateway.kill_worker(gateway.workers()[0])
            assert request(gateway, "/a", f"more-{n}").status == 200, n
        listed = rest()
    assert len(set(listed)) == len(listed) and set(before) <= set(listed)


@WITH_A_STORE
def test_a_listing_goes_on_when_all_is_forgotten_meanwhile(guarded):
    gateway = guarded()
    store = Store(gateway)
    for n in range(120):
        request(gateway, "/a", f"key-{n}")
    with in_a_pager(store) as rest:
        assert store("purge", "--older", "0", "--yes") == "120 keys forgotten\n"
        listed = rest()
    assert 0 < len(set(listed)) == len(listed)


@contextlib.contextmanager
def following(store, *words):
    """What it prints, line by line; it ends with 0 when it is interrupted."""
    process = subprocess.Popen([IDEM, "list", "--follow", "--json", "--store", store.uri, *words],
                               stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    try:
        yield lambda: json.loads(process.stdout.readline())
        process.send_signal(signal.SIGINT)
        assert process.wait(30) == 0 and process.stderr.read() == b""
    finally:
        process.kill()
        process.communicate()


@WITH_A_STORE
def test_what_comes_and_changes_is_shown_as_it_does(guarded, tally):
    gateway = guarded()
    store = Store(gateway)
    request(gateway, "/a", "before")
    with following(store) as line:
        assert line()["id"] == store.get("before")["id"]
        running = threading.Thread(target=request, args=(gateway, "/a?gate=hold", "key"))
        running.start()
        found = line()
        assert (found["id"], found["state"]) == (store.get("key")["id"], "running")
        tally.open("hold")
        running.join()
        changed = line()
        assert (changed["id"], changed["state"]) == (found["id"], "done")
        request(gateway, "/a", "after")  # nothing was shown twice
        assert line()["id"] == store.get("after")["id"]


@WITH_A_STORE
def test_a_renewed_lease_is_not_shown_but_its_end_is(guarded, tally):
    gateway = guarded("idempotency_lease 3s;", workers=1)
    store = Store(gateway)
    with following(store) as line:
        running = threading.Thread(target=request, args=(gateway, "/a?gate=hold", "key"))
        running.start()
        shown = [line()]
        for key in ("one", "two", "three"):  # each is shown by a look of its own, and the lease is renewed meanwhile
            request(gateway, "/a?drop=1", key)
            while shown[-1]["state"] != "in_doubt" or shown[-1]["id"] != store.get(key)["id"]:
                shown.append(line())
        tally.open("hold")
        running.join()
        while shown[-1]["state"] != "done":
            shown.append(line())
    assert [each["state"] for each in shown if each["id"] == store.get("key")["id"]] == ["running", "done"]


@WITH_A_STORE
def test_it_follows_only_so_many(guarded):
    gateway = guarded()
    store = Store(gateway)
    request(gateway, "/a", "one")
    more = threading.Timer(0.1, request, args=(gateway, "/a", "two"))
    more.start()
    assert len(store.list("--follow", "--limit", "2")) == 2
    more.join()


@WITH_A_STORE
def test_an_empty_store_is_no_error(guarded):
    store = Store(guarded())
    assert store("list") == "" and store.list() == []
    assert json.loads(store("stats", "--json"))["done"] == 0
    assert store("verify") == "0 keys, 0 responses, 0 cannot be read\n"


@WITH_A_STORE
def test_no_command_minds_an_empty_store(guarded, key):
    store, other = Store(guarded()), Store(guarded())
    for words in (("get", key), ("forget", "--yes", key), ("resolve", "--retry", "--yes", key)):
        store(*words, code=1)
        assert "no such key" in idem.said
    assert store("purge", "--older", "0", "--yes") == "0 keys forgotten\n"
    assert idem("copy", store.uri, other.uri) == "0 keys copied, 0 updated, 0 replaced; 0 were there\n"
    assert "a test key was claimed, recorded, replayed and deleted" in idem("doctor", store.uri, code=None)


@WITH_A_STORE
def test_the_uri_may_be_that_of_the_configuration_with_its_timeout(guarded):
    store = Store(guarded())
    uri = store.uri + ("&" if "?" in store.uri else "?") + "timeout=4s"
    assert idem("stats", "--store", uri) == store("stats")
    assert findings(idem("doctor", uri, code=None)) == findings(idem("doctor", store.uri, code=None))


def findings(said):
    """Without figures, which differ from one look to the next."""
    return re.sub(r"\d+", "N", said)


# With very many keys


MANY, BODY = 10000, 8000
ROOM = 48 << 20  # for what a command allocates: far less than all responses take, which is 80 MB


def within(room):
    """Runs commands so that they cannot allocate more."""
    return {"preexec_fn": lambda: resource.setrlimit(resource.RLIMIT_DATA, (room, room))}


@pytest.fixture
def many(guarded, tally):
    """A store with very many keys, of which one has a response of a gateway, and the others a copy of that."""
    server = Redis()
    try:
        gateway = guarded(http=f"idempotency_store keys redis://{server.host}:{server.port};")
        request(gateway, f"/a?len={BODY}", "one")
        (name, cell, _), = server.records("idem:")
        with redis_client.Redis(unix_socket_path=server.socket) as client:
            pipe = client.pipeline(transaction=False)
            for n in range(MANY - 1):
                pipe.set(name[:-32] + f"{n:032x}", cell, ex=86400)
            pipe.execute()
        of_server = Store(gateway)
        gateway.stop()
        if STORE == "redis":
            yield of_server
            return
        store = Store(guarded(http=store_line(size="256m")))
        assert f"{MANY} keys copied" in idem("copy", of_server.uri, store.uri, **within(ROOM))
        yield store
    finally:
        server.stop()


@pytest.mark.release
@WITH_A_STORE
def test_very_many_keys_need_little_memory(many, guarded, tmp_path):
    assert len(set(many("list", **within(ROOM)).splitlines())) == MANY + 1
    assert json.loads(many("stats", "--json", **within(ROOM)))["done"] == MANY
    assert many("verify", **within(ROOM)) == f"{MANY} keys, {MANY} responses, 0 cannot be read\n"
    assert len(many("list", "--limit", "10", **within(ROOM)).splitlines()) == 11
    assert many.get("one", **within(ROOM))["response"]["body_length"] == BODY
    assert "a test key was claimed, recorded, replayed and deleted" in idem("doctor", many.uri, code=None, **within(ROOM))
    other = Store(guarded(http=store_line(size="256m", name="keys", directory=str(tmp_path))))
    told = f"{MANY} keys copied, 0 updated, 0 replaced; 0 were there\n"
    assert idem("copy", "--dry-run", many.uri, other.uri, **within(ROOM)) == told.replace("copied", "to be copied")
    assert many("purge", "--prefix", many.get("one")["id"], "--yes", **within(ROOM)) == "1 keys forgotten\n"
    assert many("purge", "--older", "0", "--yes", **within(ROOM)) == f"{MANY - 1} keys forgotten\n"
    assert many.list() == []


def multiply(server, by):
    """Beside each key so many more, as the server can make them: it takes less time than to write them one by one."""
    if STORE == "postgres":
        server.sql(f"""INSERT INTO idem.cells SELECT scope, substr(key, 1, 12) || int4send(n), state, tag, fingerprint, attempt,
            created, written, lease_ms, retain_ms, expires, look_at, waited, payload FROM idem.cells, generate_series(1, {by}) n""")
        return
    for name, _, _ in server.records("idem:"):
        server.cli("EVAL", f"""local cell, like = redis.call('GET', KEYS[1]), string.sub(KEYS[1], 1, -9)
            for n = 1, {by} do redis.call('SET', like .. string.format('%08x', n), cell, 'EX', '86400') end""", "1", name)


@pytest.fixture
def million(guarded):
    """A store with a million keys, and nothing that is acknowledged late."""
    if not ON_SERVER:
        store = Store(guarded(http="idempotency_store keys lmdb:{dir}/keys.idem?size=2g&sync=process;"))
        subprocess.run([tool("fill_store"), store.uri, "1000000"], check=True, timeout=300)
        yield store
        return
    server = own_server(keeps=False)
    try:
        store = Store(guarded(http=line_to(server)))
        subprocess.run([tool("fill_store"), store.uri, "100"], check=True, timeout=300)
        multiply(server, 9999)
        yield store
    finally:
        server.stop()


@WITH_A_STORE
@pytest.mark.sweep
@pytest.mark.each_store("sweep")
def test_no_command_minds_a_million_keys(million, guarded, tmp_path):
    """Few copies of a page, and no list of all keys: in less memory than a tenth of what they take. What is written on
    stderr says how far it is, when the machine is busy."""
    other = Store(guarded(http=store_line(directory=str(tmp_path))))

    def run(*words):
        return subprocess.run(["prlimit", f"--data={ROOM}", IDEM, *words], stdout=subprocess.PIPE, text=True, check=False,
                              timeout=300, stderr=subprocess.DEVNULL).stdout

    def of_store(command, *words):
        return run(command, "--store", million.uri, *words)

    assert "\nstate    done\n" in of_store("get", "key-99")
    assert of_store("forget", "--yes", "key-0") == "forgotten\n"
    assert len(of_store("list", "--limit", "100000").splitlines()) == 100001
    stats, in_doubt = of_store("stats"), of_store("list", "--state", "in_doubt")
    purge, verify = of_store("purge", "--older", "1d", "--yes"), of_store("verify")
    copy, doctor = run("copy", "--dry-run", million.uri, other.uri), run("doctor", million.uri)
    assert stats.startswith("done     999999\n")
    assert in_doubt == ""
    assert purge == "0 keys forgotten\n"
    assert verify == "999999 keys, 999999 responses, 0 cannot be read\n"
    assert copy.startswith("999999 keys to be copied, ")
    assert "a test key was claimed, recorded, replayed and deleted" in doctor
    _, seen = at_a_terminal("verify", "--store", million.uri)
    assert re.search(r"#+ *\] read: \d+ of 999999, \d+ a second", seen)
    assert STORE != "lmdb" or re.search(r"#+ *\] checked: \d+ of 999999, \d+ a second", seen)


# While a server is away


@pytest.mark.release
@pytest.mark.server_only
@pytest.mark.parametrize("how", ["frozen", "dead"])
@pytest.mark.each_store("sweep")
def test_every_command_ends_when_the_server_does_not_answer(guarded, key, how):
    server, other = own_server(), Store(guarded())
    try:
        gateway = guarded(http=line_to(server, timeout="5s"))
        store = Store(gateway)
        request(gateway, "/a", key)
        gateway.stop()
        if how == "dead":
            server.kill()
        else:
            server.freeze()
        try:
            for words in (("get", key), ("list",), ("stats",), ("verify",), ("forget", "--yes", key),
                          ("purge", "--older", "0", "--yes"), ("resolve", "--retry", "--yes", key)):
                store(*words, "--timeout", "300ms", code=3)
                assert str(server.port) in idem.said, (words, idem.said)
            for words in (("copy", store.uri, other.uri), ("init", store.uri)):
                idem(*words, "--timeout", "300ms", code=3)
                assert str(server.port) in idem.said, (words, idem.said)
            found = idem("doctor", store.uri, "--timeout", "300ms", code=3)
            assert found.startswith("problem ") and str(server.port) in found
        finally:
            if how == "dead":
                server.start()
            else:
                server.thaw()
        assert store.get(key)["state"] == "done"
    finally:
        server.stop()


@WITH_A_STORE
def test_no_response_tells_the_terminal_what_to_do(guarded):
    gateway = guarded()
    store = Store(gateway)
    request(gateway, "/a?len=600&h=X-Title:%1b]0;owned%07", "bytes")
    shown = store("get", "bytes")
    assert not re.search(r"[\x00-\x09\x0b-\x1f\x7f-\x9f]", shown)
    assert "X-Title: ?]0;owned?" in shown and "000102030405" in shown
    assert store.get("bytes")["response"]["body_base64"]


# Deciding


@WITH_A_STORE
@pytest.mark.each_store("ci")
def test_a_request_that_was_not_executed_is_executed_by_the_next_retry(guarded, tally, key):
    gateway = guarded()
    store = Store(gateway)
    assert request(gateway, "/a?drop=1", key).status == 502
    assert request(gateway, "/a?drop=1", key).status == 409
    store("resolve", "--retry", key, code=1, stdin=subprocess.DEVNULL)
    assert "pass --yes" in idem.said and request(gateway, "/a?drop=1", key).status == 409
    assert store("resolve", "--retry", "--yes", key) == "resolved\n"
    assert tally.count("/a") == 1
    request(gateway, "/a?drop=1", key, body=b"another")
    assert [(r.body, r.header("Idempotency-Attempt")) for r in tally.seen("/a")] == [(b"{}", ["1"]), (b"another", ["1"])]


@WITH_A_STORE
@pytest.mark.each_store
def test_a_request_that_was_executed_gets_the_response_that_is_given(guarded, tally, key, tmp_path):
    gateway = guarded()
    store = Store(gateway)
    request(gateway, "/a?drop=1", key)
    response = tmp_path / "response"
    response.write_bytes(b"HTTP/1.1 201 Created\r\nContent-Type: application/json\r\nDate: then\r\nX-A: 1\r\nX-A:2\r\n"
                         b"Content-Length: 15\r\nTransfer-Encoding: chunked\r\n\r\n{\"id\":\"ch_1\"}\n\x00")
    assert store("resolve", "--done", str(response), "--ttl", "1h", "--yes", key) == "resolved\n"
    for _ in range(2):
        retry = request(gateway, "/a?drop=1", key)
        assert (retry.status, retry.reason, retry.replayed) == (201, "Created", True)
        assert retry.get("Content-Type") == "application/json" and retry.all("X-A") == ["1", "2"]
        assert retry.body == b"{\"id\":\"ch_1\"}\n\x00" and retry.get("Date") != "then"
    assert request(gateway, "/other", key).status == 422  # it still is that request's key
    assert tally.count("/a") == 1 and 3500000 < store.get(key)["expires_in_ms"] <= 3600000


@WITH_A_STORE
@pytest.mark.each_store("ci")
@pytest.mark.parametrize("ttl, hours", [("7d", 168), ("1h", 24)])
def test_a_resolution_shortens_a_keys_life_only_if_told_to(guarded, key, ttl, hours):
    gateway = guarded(f"idempotency_ttl {ttl};")
    store = Store(gateway)
    request(gateway, "/a?drop=1", key)
    for words, expected in (([], hours), (["--replace"], hours), (["--replace", "--ttl", "2h"], 2)):
        store("resolve", "--done", "-", *words, "--yes", key, input=b"HTTP/1.1 201 Created\n\npaid")
        assert round(store.get(key)["expires_in_ms"] / 3600000) == expected


@WITH_A_STORE
@pytest.mark.parametrize("before", [b"HTTP/1.1 100 Continue\r\n\r\n", b"HTTP/1.1 200 Connection established\r\nVia: proxy\r\n\r\n",
                                    b"HTTP/1.1 302 Found\r\nLocation: /b\r\nContent-Length: 99\r\n\r\nHTTP/1.1 103 Early Hints\r\n\r\n"])
def test_of_all_responses_that_curl_prints_the_last_is_given(guarded, key, before):
    gateway = guarded()
    request(gateway, "/a?drop=1", key)
    text = before + b"HTTP/1.1 201 Created\r\nX-A: 1\r\nContent-Length: 2\r\n\r\n{}"
    assert Store(gateway)("resolve", "--done", "-", "--yes", key, input=text) == "resolved\n"
    retry = request(gateway, "/a?drop=1", key)
    assert (retry.status, retry.body, retry.get("X-A"), retry.get("Via"), retry.get("Location")) == (201, b"{}", "1", None, None)


@WITH_A_STORE
@pytest.mark.parametrize("fields,body", [(b"Content-Length: 9\r\n", b"HTTP/2 it"), (b"", b"HTTP/1.1 200 OK\r\n\r\n")])
def test_a_body_is_taken_as_it_is(guarded, key, fields, body):
    """It may speak of HTTP."""
    gateway = guarded()
    request(gateway, "/a?drop=1", key)
    text = b"HTTP/1.1 201 Created\r\n" + fields + b"\r\n" + body
    assert Store(gateway)("resolve", "--done", "-", "--yes", key, input=text) == "resolved\n"
    assert request(gateway, "/a?drop=1", key).body == body


@WITH_A_STORE
@pytest.mark.parametrize("text,said", [
    (b"", "status line"), (b"nonsense\n\n", "line 1: invalid status line"), (b"HTTP/1.1 abc Fine\n\n", "three-digit"),
    (b'{"id": 7}', 'line 1: expected a status line, such as "HTTP/1.1 201 Created", and then the headers'),
    (b"HTTP/1.1 100 Continue\n\n", "no final response follows"),
    (b"HTTP/1.1 200 Connection established\n\nHTTP/1.1 2", "expected a status line"),
    (b"HTTP/1.1 200 OK\ncontent-length: 10\n\n{\"id\":", "the response is truncated: its Content-Length is 10, and its body has 6 bytes"),
    (b"HTTP/1.1 200 OK\nno field\n\n", "line 2: invalid header"), (b"HTTP/1.1 200 OK\nA: b\n", "line 3: expected an empty line"),
    (b"HTTP/1.1 200 OK\nA: b\x00c\n\n", "line 2: a header contains a NUL"),
    (b"HTTP/1.1 200 OK\n" + b"A: b\n" * 300 + b"\n", "too many headers"),
])
def test_a_file_that_is_no_response_changes_nothing(guarded, key, text, said):
    gateway = guarded()
    store = Store(gateway)
    request(gateway, "/a?drop=1", key)
    store("resolve", "--done", "-", key, code=2, input=text)
    assert said in idem.said, idem.said
    assert request(gateway, "/a?drop=1", key).status == 409 and store.get(key)["state"] == "in_doubt"


@WITH_A_STORE
def test_a_resolution_is_shown_checked_and_can_be_corrected(guarded, key, tmp_path):
    gateway, caller = guarded(), [("Authorization", "me")]
    request(gateway, "/a?rst=1", key, headers=caller)
    (tmp_path / "scope").write_bytes(b"\xef\xbb\xbfme\r\n\r\n")

    def resolve(status, *words, code=0):
        (tmp_path / "answer").write_bytes(b"\xef\xbb\xbfHTTP/1.1 %d X\r\nContent-Length: 7\r\n\r\none\ntwo\r\n\r\n" % status)
        Store(gateway)("resolve", key, "--scope-file", f"{tmp_path}/scope", "--done", f"{tmp_path}/answer", "-y", *words, code=code)
        return request(gateway, "/a?rst=1", key, headers=caller)

    for status in (401, 429, 502):
        assert resolve(status, code=2).status == 409 and f"status {status}, 7 bytes: one\n" in idem.said
    assert resolve(502, "--force").status == resolve(201, code=1).status == 502 and "--replace" in idem.said
    corrected = resolve(201, "--replace")
    assert (corrected.status, corrected.body) == (201, b"one\ntwo")


@WITH_A_STORE
def test_only_doubt_is_resolved(guarded, tally, key):
    gateway = guarded()
    store = Store(gateway)
    store("resolve", "--retry", "--yes", key, code=1)
    assert "no such key" in idem.said
    request(gateway, "/a", key)
    store("resolve", "--retry", "--yes", key, code=1)
    assert "the key is not in doubt: it is done" in idem.said
    assert request(gateway, "/a", key).replayed and tally.count("/a") == 1


@WITH_A_STORE
@pytest.mark.each_store("ci")
def test_what_is_forgotten_is_executed_again(guarded, tally, key):
    gateway = guarded()
    store = Store(gateway)
    request(gateway, "/a", key)
    store("forget", key, code=1, stdin=subprocess.DEVNULL)
    assert request(gateway, "/a", key).replayed
    assert store("forget", "--yes", key) == "forgotten\n"
    store("forget", "--yes", key, code=1)
    assert not request(gateway, "/a", key).replayed and tally.count("/a") == 2


@WITH_A_STORE
def test_what_runs_is_forgotten_only_by_who_says_so(guarded, tally, key):
    gateway = guarded()
    store = Store(gateway)
    running = threading.Thread(target=request, args=(gateway, "/a?gate=hold", key))
    running.start()
    wait_until(lambda: tally.count("/a") == 1)
    store("forget", "--yes", key, code=1)
    assert "--even-running" in idem.said and store.get(key)["state"] == "running"
    assert store("forget", "--yes", "--even-running", key) == "forgotten\n"
    tally.open("hold")
    running.join()


@WITH_A_STORE
def test_a_purge_spares_a_running_key(guarded, tally):
    gateway = guarded()
    store = Store(gateway)
    request(gateway, "/a", "done")
    with Http1(gateway.port) as client:
        client.send("/a?gate=hold", "running")
        wait_until(lambda: tally.count("/a") == 2)
        assert store("purge", "--older", "0", "--yes") == "1 keys forgotten\n"
        assert [each["state"] for each in store.list()] == ["running"]
        tally.open("hold")
        assert client.read().status == 200
    assert request(gateway, "/a?gate=hold", "running").replayed


@WITH_A_STORE
@pytest.mark.each_store("ci")
def test_many_are_forgotten_at_once_but_none_that_runs(guarded, tally):
    gateway = guarded()
    store = Store(gateway)
    for n in range(300):
        request(gateway, "/a", f"key-{n}", headers=[("Authorization", "me" if n % 3 else "you")])
    request(gateway, "/a?drop=1", "lost")
    running = threading.Thread(target=request, args=(gateway, "/a?gate=hold", "running"))
    running.start()
    wait_until(lambda: tally.count("/a") == 302)
    store("purge", "--scope", "me", code=1, stdin=subprocess.DEVNULL)
    assert "200 keys would be forgotten" in idem.said and len(store.list()) == 302
    assert store("purge", "--scope", "me", "--yes") == "200 keys forgotten\n"
    assert store("purge", "--older", "1h", "--yes") == "0 keys forgotten\n"
    assert store("purge", "--state", "in_doubt", "--yes") == "1 keys forgotten\n"
    assert len(store.list()) == 101
    assert store("purge", "--older", "0", "--yes") == "100 keys forgotten\n"
    assert [each["state"] for each in store.list()] == ["running"]
    tally.open("hold")
    running.join()
    assert not request(gateway, "/a", "key-0", headers=[("Authorization", "you")]).replayed


@WITH_A_STORE
def test_at_a_terminal_it_asks_before_anything_is_changed(guarded, tally, tmp_path):
    gateway = guarded()
    store = Store(gateway)
    (tmp_path / "response").write_text("HTTP/1.1 201 Created\n\n", encoding="ascii")
    for n, (words, question) in enumerate({
            ("forget", "done"): "Forget this key, which is done?",
            ("purge", "--state", "done"): "Forget 1 keys?",
            ("resolve", "--retry", "lost"): "as not executed, and execute the next retry?",
            ("resolve", "--done", str(tmp_path / "response"), "lost"): "replay the response in"}.items()):
        request(gateway, "/a", "done")
        request(gateway, "/a?drop=1", "lost")
        before, executed = [each["state"] for each in store.list()], tally.count()
        assert sorted(before) == ["done", "in_doubt"]
        for typed in ("n\n", "\n", "\x04"):
            code, seen = at_a_terminal(words[0], "--store", store.uri, *words[1:], typed=typed)
            assert code == 1 and question in seen and "nothing was changed" in seen, seen
        assert [each["state"] for each in store.list()] == before
        code, seen = at_a_terminal(words[0], "--store", store.uri, *words[1:], typed="y\n")
        assert code == 0 and question in seen and len(store.list()) == (2 if "--done" in words else 1), seen
        assert tally.count() == executed, n


@WITH_A_STORE
def test_a_response_that_comes_on_standard_input_wants_a_yes(guarded, key):
    gateway = guarded()
    store = Store(gateway)
    request(gateway, "/a?drop=1", key)
    response = b"HTTP/1.1 201 Created\n\n"
    store("resolve", "--done", "-", key, code=1, input=response)
    assert "pass --yes" in idem.said and store.get(key)["state"] == "in_doubt"
    assert store("resolve", "--done", "-", "--yes", key, input=response) == "resolved\n"


# Checking


@pytest.mark.disk_only
def test_a_damaged_store_is_told(guarded, key):
    gateway = guarded()
    store = Store(gateway)
    body = "y" * 64
    request(gateway, f"/a?h=X-Y:{body}", key)
    gateway.stop()
    path = store.uri.split(":", 1)[1].split("?")[0] + "/data.mdb"
    with open(path, "r+b") as data:
        where = data.read().rindex(body.encode())
        data.seek(where)
        data.write(b"Y")
    assert store("verify", code=1).strip()


@pytest.mark.disk_only
@pytest.mark.root
@pytest.mark.release
def test_the_files_stay_their_owners(guarded, key):
    gateway = guarded()
    store = Store(gateway)
    request(gateway, "/a", key)
    gateway.stop()
    directory = store.uri.split(":", 1)[1].split("?")[0]
    for name in ["", *os.listdir(directory)]:
        os.chown(os.path.join(directory, name), 65534, 65534)
    for name in ("lock.mdb", "idem.run"):
        os.unlink(os.path.join(directory, name))
    subprocess.run(["chmod", "go+x", *[d for d in parents(directory)]], check=True)
    assert store.get(key)["state"] == "done"
    assert {os.stat(os.path.join(directory, name)).st_uid for name in os.listdir(directory)} == {65534}


@pytest.mark.disk_only
@pytest.mark.root
@pytest.mark.release
def test_who_may_not_look_into_a_store_is_told_who_may(guarded):
    store = Store(guarded())
    store("list", code=3, user="nobody", group="nogroup", extra_groups=[])
    assert "Permission denied: run idem as the store's owner or as root" in idem.said


def parents(directory):
    while directory not in ("/", "/tmp"):
        directory = os.path.dirname(directory)
        yield directory
