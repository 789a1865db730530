#!/usr/bin/python3
"""The time of each command that reads or writes keys: at two sizes, and beside the nearest work without Idem.

A gateway fills an LMDB store, and "idem copy" fills the measured stores from there. Each key has a pin, and every hundredth key is
in doubt. Each command's output is checked, so that none is fast by skipping work.
"""
import argparse
import collections
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import resource
import secrets
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence

import python
import setups
from go import GO
from load import CALLER, REQUEST, Client, name_stored_key, port_of, table
from serve import Served
from servers import Postgres, Redis, Server, cpu_seconds, free_port, module_of
from stores import BODY, Servers

STORES = LMDB, REDIS, POSTGRES, SQLITE = "LMDB", "Redis", "PostgreSQL", "SQLite"
PACKAGES = "The packages' commands"
DOUBT_EVERY = 100
LMDB_SIZE = "size=1g"
RUNS, RUNS_SECONDS = 3, 0.3  # a command that changes nothing is repeated within both limits, and its fastest run counts
ACCEPT_FINDINGS = ["sh", "-c", '"$@" || [ $? = 1 ]', "sh"]  # "doctor" and "report" exit with 1 if they have advice
# The other commands do the same work with encrypted records, so only the table of plain ones has them.
ENCRYPTED_ROWS = {"`copy` from LMDB", "`list`", "`get --scope`", "`get` by label", "`verify`", "`doctor`", "`resolve --done`", "`purge`"}

BACKEND = """
pid {dir}/files.pid;
error_log {dir}/files.log;
{user}
events {{ }}
http {{
    access_log off;
    {temp}
    server {{
        listen 127.0.0.1:{port} backlog=1024;
        root {dir};
        location / {{ return 204; }}
        location /charges {{ error_page 418 =201 /body; return 418; }}
        location /body {{ }}
        location /lost {{ return 504; }}
    }}
}}
"""


@dataclasses.dataclass(frozen=True)
class Records:
    title: str
    keys: int  # at the smaller size
    body: bytes
    encrypted: bool = False


ALL_RECORDS = (Records("small records", 4000, BODY.encode()), Records("small encrypted records", 1000, BODY.encode(), encrypted=True),
               Records("encrypted records of 900 kB", 20, secrets.token_urlsafe(675_000).encode(), encrypted=True))

Words = Sequence[object]
Check = Callable[[bytes], bool]


def has(text: str, times: int = 1) -> Check:
    return lambda output: output.count(text.encode()) == times


def has_number(pattern: str, number: int) -> Check:
    return lambda output: re.findall(pattern, output.decode()) == [str(number)]


def run(*words: object, given: bytes = b"") -> bytes:
    """Writes the output to a file, because reading a pipe would compete with the command for a processor."""
    with tempfile.TemporaryFile() as output:
        done = subprocess.run([*map(str, words)], input=given, stdout=output, stderr=subprocess.PIPE, check=False)
        output.seek(0)
        if done.returncode != 0:
            sys.exit(f"{done.args} exited with {done.returncode}:\n{(output.read()[-2000:] + done.stderr).decode(errors='replace')}")
        return output.read()


class Store:
    """An empty store. Its methods return commands that do the nearest work without Idem, or None."""

    name: str
    uri: str
    server: Server | None = None

    def list_ids(self) -> Words | None:
        return None

    def read_all(self) -> Words | None:
        return None

    def count(self) -> Words | None:
        return None

    def delete_all(self) -> Words | None:
        return None


class LmdbStore(Store):
    name = LMDB

    def __init__(self, directory: pathlib.Path) -> None:
        self.directory, self.uri = directory, f"lmdb:{directory}?{LMDB_SIZE}"

    def read_all(self) -> Words | None:
        return ["mdb_dump", "-a", "-p", self.directory] if shutil.which("mdb_dump") else None

    def count(self) -> Words | None:
        return ["mdb_stat", "-a", self.directory] if shutil.which("mdb_stat") else None


class RedisStore(Store):
    name = REDIS

    def __init__(self, server: Redis) -> None:
        server.ask("FLUSHALL")
        self.server, self.socket, self.uri = server, server.socket, f"unix:{server.socket}?timeout=30s"

    def pipe_names(self, command: str) -> Words:
        return ["sh", "-c", f'redis-cli -s "$0" --scan | xargs -n 256 redis-cli -s "$0" {command}', self.socket]

    def list_ids(self) -> Words:
        return ["redis-cli", "-s", self.socket, "--scan"]

    def read_all(self) -> Words:
        return self.pipe_names("MGET")

    count = list_ids

    def delete_all(self) -> Words:
        return self.pipe_names("DEL")


class PostgresStore(Store):
    name = POSTGRES

    def __init__(self, server: Postgres, directory: pathlib.Path) -> None:
        self.server, self.psql = server, [*server.psql, "-At", "-d", "postgres", "-c"]
        self.uri = f"postgres://owner@/postgres?host={directory}/postgres&schema=bench&timeout=30s"
        run(*self.psql, "DROP SCHEMA IF EXISTS bench CASCADE")

    def list_ids(self) -> Words:
        return [*self.psql, "COPY (SELECT scope, key, state, written, substr(payload, 1, 270) FROM bench.cells) TO STDOUT"]

    def read_all(self) -> Words:
        return [*self.psql, "COPY bench.cells TO STDOUT (FORMAT binary)"]

    def count(self) -> Words:
        return [*self.psql, "SELECT state, count(*) FROM bench.cells GROUP BY state"]

    def delete_all(self) -> Words:
        return [*self.psql, "DELETE FROM bench.cells"]


class SqliteStore(Store):
    name = SQLITE

    def __init__(self, directory: pathlib.Path) -> None:
        directory.mkdir()
        self.file, self.uri = directory / "idem.sqlite3", f"sqlite:{directory}?single_server=yes&timeout=30s"

    def fill(self, source: PostgresStore) -> None:
        """Copies the rows with SQL, because "idem copy" cannot open SQLite."""
        rows = run(*source.psql, """
            SELECT encode(scope || key, 'hex'), encode(tag, 'hex'), array_position('{locked,stored,doubt}', state), attempt, lease_ms,
                (1000 * extract(epoch FROM written))::bigint, (1000 * extract(epoch FROM expires))::bigint,
                encode(fingerprint, 'hex'), encode(payload, 'hex')
            FROM bench.cells""")
        with contextlib.closing(sqlite3.connect(self.file)) as connection, connection:
            connection.executemany("INSERT INTO cells VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)", (
                [bytes.fromhex(value) if column in (0, 1, 7, 8) else int(value) for column, value in enumerate(row.split("|"))]
                for row in rows.decode().splitlines()))

    def list_ids(self) -> Words | None:
        query = "SELECT hex(id), state, written_ms, hex(substr(payload, 1, 270)) FROM cells"
        return ["sqlite3", self.file, query] if shutil.which("sqlite3") else None


class Timer:
    """Collects the seconds of commands, by table, row and size."""

    def __init__(self, by_cpu: bool, runs: int) -> None:
        self.by_cpu, self.runs = by_cpu, runs
        self.own: dict[str, dict[tuple[str, str], dict[int, float]]] = collections.defaultdict(lambda: collections.defaultdict(dict))
        self.bare: dict[tuple[str, str, str], tuple[str, float]] = {}

    def read_clock(self, server: Server | None) -> float:
        if not self.by_cpu:
            return time.monotonic()
        used = resource.getrusage(resource.RUSAGE_CHILDREN)
        # A reading misses a PostgreSQL session that ends meanwhile, so take the larger of two.
        return used.ru_utime + used.ru_stime + (max(cpu_seconds(server.process.pid) for _ in range(2)) if server else 0)

    def time(self, store: Store, words: Words, check: Check, changes: bool = False, given: bytes = b"") -> float:
        times: list[float] = []
        while not times or (not changes and len(times) < self.runs and sum(times) < RUNS_SECONDS):
            before = self.read_clock(store.server)
            output = run(*words, given=given)
            times.append(self.read_clock(store.server) - before)
            if not check(output):
                sys.exit(f"{' '.join(map(str, words))} printed a wrong result:\n{output[:2000].decode(errors='replace')}")
        return min(times)

    def make_table(self, title: str) -> str:
        def show(seconds: float) -> str:
            return f"{1000 * seconds:,.0f} ms"

        rows, sizes = [], sorted(next(iter(self.own[title].values())))
        for (command, store), seconds in self.own[title].items():
            small, large = (seconds[size] for size in sizes)
            bare = self.bare.get((title, command, store))
            rows.append([command, store, show(small), show(large), f"{large / small:.1f}",
                         *([bare[0], show(bare[1]), f"{large / bare[1]:.1f}"] if bare else ["", "", ""])])
        return table(["command", "store", *(f"{size:,} keys" for size in sizes), "growth", "without Idem", f"{sizes[1]:,} keys",
                      "Idem divided by that"], rows)


class Trial:
    """The commands on one store, with one kind and number of records."""

    def __init__(self, timer: Timer, idem: str, records: Records, keys: int, store: Store, key_file: pathlib.Path) -> None:
        self.timer, self.idem, self.records, self.keys, self.store = timer, idem, records, keys, store
        self.title = f"Commands on {records.title}"
        self.uri = f"{store.uri}&key_file={key_file}" if records.encrypted else store.uri
        self.doubts = [name_stored_key(number) for number in range(0, keys, DOUBT_EVERY)]
        self.done = name_stored_key(1)
        self.response = b"HTTP/1.1 201 Created\r\n\r\n" + records.body
        self.bare_seconds: dict[str, float] = {}

    def has_row(self, row: str) -> bool:
        return not self.records.encrypted or row in ENCRYPTED_ROWS

    def time(self, row: str, words: Words, check: Check, changes: bool = False, given: bytes = b"") -> None:
        if self.has_row(row):
            self.timer.own[self.title][row, self.store.name][self.keys] = self.timer.time(self.store, words, check, changes, given)
        elif changes:
            self.timer.time(self.store, words, check, changes, given)

    def time_idem(self, row: str, command: str, *words: object, check: Check, changes: bool = False, given: bytes = b"") -> None:
        self.time(row, [self.idem, command, "--store", self.uri, *words], check, changes, given)

    def compare(self, row: str, work: str, words: Words | None, changes: bool = False) -> None:
        """Times the work without Idem, only at the larger size."""
        if words is None or self.keys == self.records.keys or not self.has_row(row):
            return
        if work not in self.bare_seconds:
            self.bare_seconds[work] = self.timer.time(self.store, words, lambda output: changes or bool(output), changes)
        self.timer.bare[self.title, row, self.store.name] = work, self.bare_seconds[work]

    def compare_listing(self, row: str) -> None:
        words = self.store.list_ids()
        self.compare(row, "list all" if words else "read all", words or self.store.read_all())

    def copy_from(self, source: str) -> Words:
        return [self.idem, "copy", "--json", source, self.uri]

    def has_copied(self, output: bytes) -> bool:
        return bool(json.loads(output)["copied"] == self.keys)

    def fill(self, source: str) -> None:
        self.time("`init`", [self.idem, "init", self.uri], bool, changes=True)
        self.time("`copy` from LMDB", self.copy_from(source), self.has_copied, changes=True)
        self.time("`copy` again", self.copy_from(source), lambda output: bool(json.loads(output)["present"] == self.keys))

    def read(self) -> None:
        keys, doubts = self.keys, len(self.doubts)
        listings: dict[str, tuple[Words, Check]] = {
            "`list`": ([], has(" POST /", keys)), "`list --json`": (["--json"], has(" POST /", keys)),
            "`list --state in_doubt`": (["--state", "in_doubt"], has("status-504", doubts)),
            "`list --label`": (["--label", self.done], has(f"{self.done} POST /"))}
        for row, (words, check) in listings.items():
            self.time_idem(row, "list", *words, check=check)
            self.compare_listing(row)
        self.time_idem("`get --scope`", "get", "--json", "--scope", CALLER, self.done, check=self.shows_body)
        self.time_idem("`get` by label", "get", "--json", self.done, check=self.shows_body)
        self.compare_listing("`get` by label")
        self.time_idem("`stats`", "stats", "--json", check=self.counts(keys - doubts, doubts))
        self.compare("`stats`", "count", self.store.count())
        self.time_idem("`verify`", "verify", check=has(f"{keys} keys, {keys - doubts} responses, 0 cannot be read"))
        self.compare("`verify`", "read all", self.store.read_all())
        self.time("`doctor`", [*ACCEPT_FINDINGS, self.idem, "doctor", self.uri], lambda output: b"ok " in output)

    def shows_body(self, output: bytes) -> bool:
        return bool(json.loads(output)["response"]["body"] == self.records.body.decode())

    @staticmethod
    def counts(done: int, doubts: int, pins: int | None = None) -> Check:
        wanted = {"done": done, "in_doubt": doubts} | ({} if pins is None else {"pins": pins})
        return lambda output: wanted.items() <= json.loads(output).items()

    def change(self, source: str) -> None:
        """Ends with an empty store."""
        one, left = ["--yes", "--scope", CALLER], self.keys - 1
        self.time_idem("`resolve --done`", "resolve", *one, "--done", "-", self.doubts[0], check=has("resolved"), changes=True,
                       given=self.response)
        self.time_idem("`forget`", "forget", *one, self.done, check=has("forgotten"), changes=True)
        self.time_idem("`purge --orphans`", "purge", "--orphans", check=has_number(r"(\d+) pins removed", 1), changes=True)
        self.time_idem("`purge`", "purge", "--yes", "--older", "0", check=has_number(r"(\d+) keys forgotten", left), changes=True)
        self.timer.time(self.store, [self.idem, "stats", "--json", self.uri], self.counts(0, 0, 0), changes=True)
        if self.keys > self.records.keys and self.store.delete_all():
            self.timer.time(self.store, self.copy_from(source), self.has_copied, changes=True)
            self.compare("`purge`", "delete all", self.store.delete_all(), changes=True)

    def use_package(self, language: str, program: Words, doubt: str) -> None:
        """Resolves that key in doubt as done, so the number of keys stays the same."""
        found: dict[str, str] = {}

        def take_key(output: bytes) -> bool:
            found.update(json.loads(output))
            return found["state"] == "in_doubt" and doubt in found["label"]

        title, self.title, place = self.title, PACKAGES, ["--store", self.uri]
        self.time(f"{language}: `list`", [*program, "list", *place], has(" POST /", self.keys))
        self.compare_listing(f"{language}: `list`")
        self.time(f"{language}: `list --label`", [*program, "list", *place, "--json", "--label", doubt], take_key)
        self.compare_listing(f"{language}: `list --label`")
        self.time(f"{language}: `resolve`", [*program, "resolve", *place, "--yes", "--response", "-", found["id"]], bool, changes=True,
                  given=json.dumps({"status": 201, "body": self.records.body.decode()}).encode())
        self.time(f"{language}: `get`", [*program, "get", *place, "--json", found["id"]], self.shows_body)
        self.title = title


def find_packages(build: str, directory: pathlib.Path) -> dict[str, Words]:
    """The command of each language. Go's has no driver for SQLite."""
    if not all(os.path.exists(f"{build}/{path}") for path in ("node/package", "python/package", "go/go.mod")):
        sys.exit(f'{build} lacks a package; run "make npm wheel go" first')
    run(GO, "build", "-C", f"{build}/go", "-buildvcs=false", "-o", directory / "go", "./cmd/idem-middleware")
    return {"Python": ["env", f"PYTHONPATH={build}/python/package", python.install(build) / "bench/python/bin/python", "-m", "idem_middleware"],
            "Node": ["env", f"NODE_PATH={setups.install(build)}/node_modules", "node", f"{build}/node/package/lib/cli.js"],
            "Go": [directory / "go"]}


def start_backend(stack: contextlib.ExitStack, build: str) -> tuple[str, pathlib.Path]:
    """Returns its URL, and the file with which it answers."""
    servers, port = stack.enter_context(Servers(module_of(build), "memory", gateways=0)), free_port()
    servers.start("files", BACKEND, {
        "dir": servers.dir, "port": port, "user": "user root;" if os.getuid() == 0 else "",
        "temp": " ".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))})
    servers.names.append("files")
    return f"http://127.0.0.1:{port}", pathlib.Path(servers.dir, "body")


def fill_source(build: str, upstream: str, directory: pathlib.Path, keys: int) -> str:
    """Returns the URI of a new LMDB store with that many keys. The gateway's log is the file "log" in the directory."""
    directory.mkdir()
    uri, headers = f"lmdb:{directory}/keys?{LMDB_SIZE}&sync=process", {"Content-Type": "application/json", "Authorization": CALLER}
    with contextlib.ExitStack() as stack:
        port = port_of(Served(stack, build, upstream, 1, ["--store", uri, "--log-format", "json", "--log-file", f"{directory}/log"]).url)
        for start in range(0, keys, 32):
            paths = {number: "/charges" if number % DOUBT_EVERY else "/lost" for number in range(start, min(start + 32, keys))}
            clients = [Client(port).send(f"POST {path}", {"Idempotency-Key": name_stored_key(number), **headers}, REQUEST)
                       for number, path in paths.items()]
            if (statuses := [client.read()[0] for client in clients]) != [504 if path == "/lost" else 201 for path in paths.values()]:
                sys.exit(f"the gateway answered first requests with {statuses}")
    return uri


def commands_tables(build: str, quick: bool, by_cpu: bool = False, only: Sequence[str] = STORES, scale: float = 1,
                    with_packages: bool = True) -> dict[str, str]:
    timer, idem = Timer(by_cpu, 1 if quick else RUNS), f"{build}/cli/idem"
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="idem-bench.")))
        packages = find_packages(build, directory) if with_packages else {}
        upstream, body = start_backend(stack, build)
        redis, key_file = Redis(str(directory)), directory / "records.keys"
        stack.callback(redis.stop)
        postgres = Postgres(str(directory))
        stack.callback(postgres.stop)
        key_file.touch(0o600)
        key_file.write_text(secrets.token_hex(32))

        def measure(records: Records, keys: int, scratch: pathlib.Path) -> None:
            body.write_bytes(records.body)
            source = fill_source(build, upstream, scratch / "source", keys)
            makers: dict[str, Callable[[], Store]] = {LMDB: lambda: LmdbStore(scratch / "lmdb"), REDIS: lambda: RedisStore(redis),
                                                      POSTGRES: lambda: PostgresStore(postgres, directory)}
            for store in (makers[name]() for name in makers if name in only):
                trial = Trial(timer, idem, records, keys, store, key_file)
                trial.fill(source)
                trial.read()
                if packages and not records.encrypted and not isinstance(store, LmdbStore):
                    use_packages(trial, scratch)
                trial.change(source)
            if not records.encrypted:
                seconds = timer.time(Store(), [*ACCEPT_FINDINGS, idem, "report", "--json", scratch / "source/log"],
                                     lambda output: bool(json.loads(output)["requests"] == keys))
                timer.own[f"Commands on {records.title}"]["`report`", "a log with a line for each key"][keys] = seconds

        def use_packages(trial: Trial, scratch: pathlib.Path) -> None:
            trials = [trial]
            if isinstance(trial.store, PostgresStore) and SQLITE in only:
                sqlite = SqliteStore(scratch / "sqlite")
                run(*packages["Python"], "init", sqlite.uri)
                sqlite.fill(trial.store)
                trials.append(Trial(timer, idem, trial.records, trial.keys, sqlite, key_file))
            for each in trials:
                for (language, program), doubt in zip(packages.items(), each.doubts[1:]):
                    if (language, each.store.name) != ("Go", SQLITE):
                        each.use_package(language, program, doubt)

        for full in ALL_RECORDS:
            fewest = 2 if full.encrypted else DOUBT_EVERY * (1 + len(packages))  # each command resolves a doubt of its own
            records = dataclasses.replace(full, keys=max(fewest, round(full.keys * scale * (0.1 if quick else 1))))
            for keys in records.keys, 10 * records.keys:
                with tempfile.TemporaryDirectory(dir=directory) as scratch:
                    measure(records, keys, pathlib.Path(scratch))
    return {title: timer.make_table(title) for title in timer.own}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", help='a build directory, after "make all npm wheel go"')
    parser.add_argument("--quick", action="store_true", help="a tenth of the keys, only to see that it works")
    parser.add_argument("--cpu", action="store_true", help="show the processor time of the command and the store's server")
    parser.add_argument("--store", choices=STORES, action="append", help="measure only this store; SQLite is filled from PostgreSQL")
    parser.add_argument("--scale", type=float, default=1, help="multiply the numbers of keys")
    parser.add_argument("--no-packages", action="store_true", help='measure only "idem"')
    options = parser.parse_args()
    for title, text in commands_tables(os.path.abspath(options.build), options.quick, options.cpu, options.store or STORES, options.scale,
                                       not options.no_packages).items():
        print(f"### {title}\n\n{text}")


if __name__ == "__main__":
    main()
