"""One table for the commands of Node, Python and Go, which must print the same text and end with the same code.

Each command has a Redis store of its own, with the same keys. KEYS describes them.
"""

import contextlib
import dataclasses
import os
import re
import secrets
import shlex
import subprocess

import pytest

from harness.gateway import BUILD
from harness.go_service import build_command
from harness.python_package import find_package, find_python
from harness.redis import Redis, redis

pytestmark = pytest.mark.release

NODE_PACKAGE = os.path.abspath(f"{BUILD}/node/package")
KEYS = r"""
const jobs = { scope: ["jobs", "pay"], ttl: "1d" };
const fail = () => Promise.reject(Object.assign(new Error(), { code: "EPIPE" }));
process.argv.slice(2).forEach(async (store) => {
  const idem = require(process.argv[1]).createIdem({ store });
  const once = (options, work) => idem.once({ ...jobs, ...options }, work).catch(() => {});
  for (const key of ["doubt", "-1", "-x"]) await once({ key }, fail);
  await once({ key: "done" }, () => ({ id: "é" }));
  await once({ key: "done", step: "mail" }, () => "mailed");
  await once({ scope: "7", key: "foreign", label: "заказ 注文\x9b\u2028\u202e" }, () => "\x1b[2J\x7fя\u2066");
  for (const key of ["retry", "result", "scratch", "asked"]) await once({ scope: "changed", key }, fail);
  await idem.close();
});
"""
MANAGE = """
import sys
from django.conf import settings
from django.core.management import execute_from_command_line
settings.configure(INSTALLED_APPS=["idem_middleware.django"], IDEM={"store": sys.argv.pop(1)})
execute_from_command_line(["manage.py", "idem", *sys.argv[1:]])
"""
# What differs between two stores, or two moments.
VOLATILE = re.compile(r"""(?x) \ +\d+\ s\ \  | (?<=_ms)\W+\d+ | 20\d\d-\S+?Z | (?<=etag)\W+[0-9a-f]{8,} | (?<=gateway":")[^"]+ | (?m:(?<=^gateway\ ).+)""")
HINT = "\nAdd --help to see the commands and their options.\n"
ABSENT = "unix:/dev/null/none?timeout=100ms"
RECORD = "resolve scratch --scope changed --replace --yes --response - && get scratch --scope changed"


@dataclasses.dataclass
class Row:
    """`words` may have several command lines, with && between them. `said` is a part of their output."""

    words: str
    code: int
    said: str
    given: str | bytes = ""  # standard input
    has_store: bool = True
    in_django: bool = False
    encoding: str = "utf-8"  # of Python's standard streams


def misuse(words, message):
    return Row(words, 2, f"idem: {message}{HINT}")


ROWS = [
    Row("--help", 0, "Exit codes: 1 no such key or not changed, 2 wrong usage, 3 the store cannot be used.\n"),
    Row("help", 0, "--job NAME"),
    Row("resolve -h", 0, "--retry"),
    misuse("", "begin with one of the commands init, list, get, resolve"),
    misuse("redis://:s3cret@localhost list", "begin with one of the commands init, list, get, resolve"),
    misuse("list --stat done", "list has no option --stat"),
    misuse("list -json", "list has no option -json"),
    misuse("get doubt --job pay --retry", "get has no option --retry"),
    misuse("list -sredis://:s3cret@localhost", "list has no option -sredis:/..."),
    misuse("list --\x1b[2J", r"list has no option --\u001b[2J"),
    misuse("init --print=postgres://me:s3cret@/shop", "--print takes no value"),
    misuse("resolve doubt --job pay --retry --yes=false", "--yes takes no value"),
    misuse("list --label", "--label needs a value"),
    misuse("list --label ''", "--label needs a value"),
    misuse("list --scope=", "--scope needs a value"),
    misuse("list --store ''", "--store needs a value"),
    misuse("resolve doubt --job pay --retry --yes --etag ''", "--etag needs a value"),
    misuse("resolve doubt --job pay --retry --etag --yes", "--etag needs a value"),
    misuse("list --job pay --job ship", "--job is given twice"),
    misuse("list --job pay --scope 7", "give either --scope or --job"),
    misuse("list memory: --store memory:", "there are too many arguments"),
    misuse("get doubt --job pay redis://:s3cret@localhost", "there are too many arguments"),
    misuse("get doubt", "give a key's id, or the key with --scope or --job"),
    misuse("get --job pay", "give a key's id, or the key with --scope or --job"),
    misuse(f"get {'0' * 64} --step mail", "give a key's id, or the key with --scope or --job"),
    misuse("resolve doubt --job pay", "give one of --retry, --result and --response"),
    misuse("resolve doubt --job pay --retry --result -", "give one of --retry, --result and --response"),
    misuse("init --single-statement", "--single-statement needs --print"),
    # the store
    Row("list", 2, "name the store with --store URI, or in IDEM_STORE_URI", has_store=False),
    Row("list ''", 2, "name the store with --store URI, or in IDEM_STORE_URI"),
    Row("list -s memory:", 2, "only its own process can read a memory: store", in_django=True),
    Row("list redis://:s3cret@localhost?colour=red", 3, "cannot use the store"),
    Row(f"list {ABSENT}", 3, "See Idem's warnings."),
    Row("list unix:/dev/null/я\u202e?timeout=100ms", 3, r"/dev/null/я\u202e", in_django=True),
    Row(f"init {ABSENT}", 3, "the store is not ready"),
    Row("init", 0, "the store answers, and needs no schema\n"),
    Row("init memory:", 0, "the store answers, and needs no schema\n"),
    Row("init --role shop", 2, "--role, --print and --upgrade are for a postgres:// store"),
    Row("init --print --role shop", 0, "CREATE TABLE", has_store=False),
    Row("init --print --single-statement --upgrade", 0, "DO ", has_store=False),
    # list and get
    Row("list --job pay --state in_doubt", 0, "threw EPIPE", in_django=True),
    Row("list --scope jobs --scope pay --status=2xx --json", 0, '"state":"done"'),
    Row("list --job pay --cause threw --label doubt --json", 0, '"label":"doubt"'),
    Row("list --older 1h", 0, "idem: no keys were found\n"),
    Row("list --state lost", 2, "is not running, done or in_doubt"),
    Row("list --scope 7", 0, r"заказ 注文\u009b\u2028\u202e"),
    Row("list --scope 7 --json && list --scope 7", 0, '"label":"заказ 注文', in_django=True, encoding="cp1252"),
    Row("list --заказ", 2, "list has no option --заказ", in_django=True, encoding="cp1252"),
    Row("get foreign --scope 7", 0, r'"\u001b[2J\u007fя\u2066"'),
    Row("get foreign --scope 7 --json", 0, r'\\u001b[2J\u007fя\u2066'),
    Row("get doubt --job pay", 0, "\ncause          threw\n"),
    Row("get done --scope jobs --scope pay --json", 0, r'"body":"{\"id\":\"é\"}"'),
    Row("get done --job pay --step mail", 0, '"mailed"'),
    Row("get -1 --job pay && get --job pay -- -x", 0, "in_doubt", in_django=True),
    Row("get user-null --scope undefined --scope 7", 1, "No such key"),
    Row(f"get {'0' * 64}", 1, "No such key", in_django=True),
    # resolve
    Row("resolve doubt --job pay --retry", 2, "there is no terminal to ask on: add --yes"),
    Row("""resolve doubt --job pay --retry --yes --etag '"0"'""", 1, "has changed"),
    Row("resolve done --job pay --retry --yes", 1, "--replace"),
    Row("resolve doubt --job pay --response - --yes", 1, "--force", '{"status": 503}'),
    Row("resolve retry --scope changed --retry --yes && get retry --scope changed", 1, "released: the next retry runs\n"),
    Row("resolve result --scope changed --result - --yes && get result --scope changed", 0, '{"price": 1.10}\n', ' {"price": 1.10}\r\n'),
    Row("resolve doubt --job pay --result /dev/null/none", 2, "cannot read /dev/null/none: not a directory"),
    Row(RECORD, 0, '{"id":12345678901234567890,"price":1.10,"a b":[1e400,"\\u00e9 \\""]}',
        '{"status": 201, "body": {"id": 12345678901234567890, "price": 1.10, "a b": [1e400, "\\u00e9 \\""]}}'),
    Row(RECORD, 0, '[["X-B","1.0"],["X-B","é"],["X-A","2"],["Content-Type","text/plain; charset=utf-8"]]',
        '{"status": 200, "headers": {"X-B": [1.0, "é"], "X-A": 1, "X-A": 2}, "body": "text"}'),
    Row(f"{RECORD} --json", 0, r'"body":"\u001b\n\u009b\u202eя"', r'{"status": 200, "headers": {"content-type": "a/b"}, "body": "\u001b\n\u009b\u202eя"}'),
    Row(RECORD, 0, '[["X-B","1"],["Location","/o/1"],["X-B","2"],["content-type","a/b"]]',
        '{"status": 201, "headers": [["X-B", 1], ["Location", "/o/1"], ["X-B", ["2"]], ["content-type", "a/b"]], "body": "x"}'),
    *(Row(RECORD, 0, '[["Content-Type","application/json"]]', '{"status": 201, "headers": %s, "body": {}}' % none) for none in ("null", "[ ]")),
    Row(RECORD, 0, "body_length    0\n", '\ufeff{"status": 204, "body": null}'),
    Row(RECORD, 0, "body_length    0\n", '{"status": 201}'),
    Row(RECORD, 2, 'the body null in - is ambiguous', '{"status": 201, "body": null}'),
    Row(RECORD, 0, "body           null\n", '{"status": 201, "headers": {"Content-Type": "application/json"}, "body": "null"}'),
    Row(RECORD, 0, "body           я😀\n", '\ufeff{"status": 200, "body": "я😀"}\r\n'.encode("utf-16-le")),
    Row(RECORD, 2, "cannot have a body", '{"status": 204, "body": 1}'),
    *(Row(RECORD, 2, "- is not JSON in UTF-8", given) for given in ("", '{"status": NaN}', b'"\xff"')),
    *(Row(RECORD, 2, "- must be like", given)
      for given in ("null", '{"body": 1}', '{"Status": 200}', '{"status": "200"}', '{"status": 200, "bdy": 1}')),
    *(Row(RECORD, 2, "- must be like", '{"status": 200, "headers": %s}' % headers)
      for headers in ('"ab"', "1", '["ab"]', "[null]", '[["X-A"]]', '[["X-A", "1", "2"]]', '[[1, "2"]]', '[[null, "2"]]', '[{"X-A": "1"}]')),
    Row(RECORD, 2, "a header in - is not", '{"status": 200, "headers": [["X-A", null]]}'),
    *(Row(RECORD, 2, "a header in - is not", '{"status": 200, "headers": {"X-A": %s}}' % value) for value in ("true", "[null]")),
]


@dataclasses.dataclass
class Command:
    program: list
    uri: str

    def run(self, words, has_store=True, encoding="utf-8", **more):
        environment = {**os.environ, "PYTHONPATH": find_package(), "GORACE": "atexit_sleep_ms=0", "IDEM_STORE_URI": self.uri * has_store,
                       "PYTHONIOENCODING": encoding}
        streams = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **more}
        done = subprocess.run([*self.program, *shlex.split(words)], env=environment, timeout=120, check=False, **streams)
        out, err = (VOLATILE.sub("", (text or b"").decode()) for text in (done.stdout, done.stderr))
        if words.startswith("list"):  # Redis has no order.
            out = "".join(sorted(out.splitlines(keepends=True)))
        return done.returncode, out, err

    def play(self, row):
        """Returns the exit code, the output and the errors of each command line that runs."""
        results = []
        for words in row.words.split("&&"):
            results.append(self.run(words, row.has_store, row.encoding, input=row.given.encode() if isinstance(row.given, str) else row.given))
            if results[-1][0] != 0:
                break
        return results


@pytest.fixture(scope="module")
def commands():
    programs = {"node": ["node", f"{NODE_PACKAGE}/lib/cli.js"], "python": [find_python("newest"), "-m", "idem_middleware"], "go": [build_command()]}
    by_name = {name: Command(program, f"unix:{redis().socket}?prefix={secrets.token_hex(8)}:&timeout=20s") for name, program in programs.items()}
    subprocess.run(["node", "--no-warnings", "-e", KEYS, NODE_PACKAGE, *(each.uri for each in by_name.values())], timeout=120, check=True)
    return by_name


def agree(results):
    assert results == dict.fromkeys(results, results["go"])
    return results["go"]


@pytest.mark.parametrize("row", ROWS, ids=lambda row: f"{row.words[:60]!a} {row.given[:40]!a}")
def test_the_commands_agree(commands, row):
    if row.in_django:
        commands = {**commands, "django": Command([find_python("newest"), "-c", MANAGE, commands["python"].uri], "")}
    results = agree({name: command.play(row) for name, command in commands.items()})
    said = "".join(out + err for _, out, err in results)
    assert (results[-1][0], row.said in said) == (row.code, True), said
    assert not re.search("s3cret|[\0-\b\v-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]", said)


@pytest.mark.parametrize("typed, code, said", [("no\n", 1, "nothing was changed"), ("\x04", 1, "nothing was changed"), (" Yes\n", 0, "released")])
def test_they_ask_alike_on_a_terminal(commands, typed, code, said):
    def answer(command):
        with contextlib.ExitStack() as cleanup:
            keyboard, terminal = (cleanup.enter_context(open(end, "r+b", buffering=0)) for end in os.openpty())
            keyboard.write(typed.encode())
            return command.run("resolve asked --scope changed --retry", stdin=terminal)

    exit_code, out, err = agree({name: answer(command) for name, command in commands.items()})
    assert (exit_code, said in out + err, "\n\nLet the work run again? [y/N] " in err) == (code, True, True), err


@pytest.mark.parametrize("policy, option, code", [("volatile-lru", "", 3), ("volatile-lru", "&evicting=warn", 0), ("noeviction", "", 0)])
def test_init_fails_on_an_evicting_redis_unless_the_uri_chooses(commands, request, policy, option, code):
    server = Redis("--maxmemory-policy", policy)
    request.addfinalizer(server.stop)
    words = f"init redis://127.0.0.1:{server.port}?timeout=20s{option}"
    exit_code, _, err = agree({name: command.run(words) for name, command in commands.items()})
    assert (exit_code, "add evicting=refuse to the URI" in err) == (code, code != 0), err


def test_a_full_disk_does_not_look_like_a_missing_key(commands):
    with open("/dev/full", "wb") as full:
        assert agree({name: command.run("get done --job pay", stdout=full)[0] for name, command in commands.items()}) == 3


def test_only_node_refuses_a_result_that_its_jobs_would_round(commands):
    words = "resolve scratch --scope changed --replace --yes --result -"
    codes = {name: command.run(words, input=b"[12345678901234567890]")[0] for name, command in commands.items()}
    assert codes == {"node": 2, "python": 0, "go": 0}
