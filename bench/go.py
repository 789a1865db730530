#!/usr/bin/python3
"""One API in Go: alone, behind Idem, and behind what people use instead. cost.py explains the method."""
import argparse
import contextlib
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Sequence

from behaviour import CASES, NO_LOCK, Trial, Verdict, compare
from cost import CONNECTIONS, ROUNDS, measure_rounds, use_one_processor
from load import HERE, MANY, NEW, Round, cpu_ratio, measure, per_request, store_keys, table
from servers import server_of, tree_of
from setups import DAY_MS, Kind, Setup
from stores import STORES

GO = f"{HERE}/../scripts/go"
BARE, IDEM, SETNX = Kind("`net/http` alone"), Kind("Idem", "idem"), Kind("`SET NX`", "setnx")
BARE_FIBER, FIBER = Kind("Fiber alone", "fiber-none"), Kind("Fiber's middleware", "fiber")
TABLES = ("behaviour", "cost", "open")
Other = tuple[str, pathlib.Path]  # a title, and a program
Programs = dict[Kind, pathlib.Path]


class GoSetup(Setup):
    """installed is the program."""

    def start_app(self) -> subprocess.Popen[bytes]:
        return self.start(self.app_port, self.installed, self.kind.library, self.app_port, self.redis.socket, self.ledger, self.lock_ms)


def build_api(build: str) -> pathlib.Path:
    """A workspace points the API at this build's module."""
    directory, sources = pathlib.Path(build, "bench", "go"), tree_of(build) / "bench/goapi"
    if not pathlib.Path(build, "go", "go.mod").exists():
        sys.exit(f'{build}/go does not exist; run "make go" first')
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "go.work").write_text(f'go 1.27.0\nuse "{sources}"\nreplace idem.invalid/middleware/idem => "{build}/go"\n')
    subprocess.run([GO, "build", "-buildvcs=false", "-o", directory / "api", "."], cwd=sources, check=True,
                   env={**os.environ, "GOWORK": str(directory / "go.work"), "CGO_ENABLED": "0"})
    return directory / "api"


def versions(api: pathlib.Path) -> str:
    first, *lines = map(str.split, subprocess.check_output([GO, "version", "-m", api], text=True).splitlines())
    return ", ".join([first[-1], *(f"`{line[1]}` {line[2]}" for line in lines if line[:1] == ["dep"] and line[1].endswith(("/v3", "/v9")))])


def panic(trial: Trial) -> Verdict:
    """Only the first request panics, after its work. No guard can then give the retry a success."""
    trial.send(panics=True).read()
    status, _ = trial.send().read()
    return trial.once(status >= 400, status)


def behaviour_table(programs: Programs) -> str:
    *cases, last = CASES.items()
    return compare([kind for kind in programs if kind not in (BARE, BARE_FIBER)], dict([*cases, ("Handler panics", panic), last]),
                   lambda kind, lock_ms: GoSetup(kind, "", programs[kind], lock_ms), {FIBER: NO_LOCK})


def cost_table(programs: Programs, others: list[Kind], rounds: int) -> str:
    guards = [SETNX, IDEM, *others, FIBER]  # Idem is measured right beside those that it is divided by
    with contextlib.ExitStack() as stack:
        use_one_processor(stack)
        setups = {kind: stack.enter_context(GoSetup(kind, "", program, DAY_MS)) for kind, program in programs.items()}
        for kind, setup in setups.items():
            if kind in guards:
                store_keys(setup.url, MANY)
            measure([setup.url], NEW, CONNECTIONS)
        firsts = measure_rounds(setups, [BARE, *guards, BARE_FIBER], rounds, NEW, CONNECTIONS)
        lone = measure_rounds(setups, [BARE, SETNX, IDEM, *others], rounds, NEW, 1)
        replays = measure_rounds(setups, guards, rounds, MANY, CONNECTIONS)
        for kind in (IDEM, SETNX):
            if "not-recorded" in (setups[kind].directory / "log").read_text():
                sys.exit(f"{kind.title} has failed to record a response")

    def total(each: Round) -> float:
        return each.total_cpu

    def row(kind: Kind) -> list[str]:
        return [kind.title, *(cell for own in (firsts[kind], lone[kind], replays[kind])
                              for cell in (per_request(own, total), per_request(own, lambda each: each.store_cpu) if kind in guards else ""))]

    def divided(kind: Kind) -> list[str]:
        return [f"Idem divided by {kind.title}", *(cell for each in (firsts, lone, replays) for cell in (cpu_ratio(each[IDEM], each[kind], total), ""))]

    return table(["", "all servers' CPU per first request", "Redis's part", "the same at one connection", "Redis's part", "per replay", "Redis's part"],
                 [*map(row, programs), *map(divided, [SETNX, *others])])


def open_table(api: pathlib.Path, processes: int) -> str:
    """Open connects in the background, so the second column adds that work."""
    rows = []
    for store, title in (("redis", "Redis"), ("postgres", "PostgreSQL"), ("memory", "`memory:`")):
        with contextlib.ExitStack() as stack:
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="idem-bench."))
            if server := server_of(store, directory):
                stack.callback(server.stop)
            uri, times = STORES[store][0].format(dir=directory) if server else "memory:", []
            for _ in range(processes):
                run = subprocess.run([api, "open", uri], capture_output=True, text=True, check=False)
                if run.returncode:
                    sys.exit(f"Open failed for {uri}:\n{run.stderr}")
                times.append([*map(float, run.stdout.split())])
        rows.append([title, *(f"{1000 * statistics.median(column):.1f} ms" for column in zip(*times))])
    return table([f"median of {processes} new processes", "CPU of `Open`", "of `Open` and `Ready`"], rows)


def go_tables(build: str, rounds: int, others: Sequence[Other], only: Sequence[str] = TABLES) -> dict[str, str]:
    api = build_api(build)
    added = {Kind(title, "other"): program for title, program in others}
    programs = {BARE: api, IDEM: api, SETNX: api, **added, BARE_FIBER: api, FIBER: api}
    tables = {"Go": versions(api) + ".\n"}
    if "behaviour" in only:
        tables["Go: behaviour"] = behaviour_table(programs)
    if "cost" in only:
        tables["Go: cost"] = cost_table(programs, list(added), rounds)
    if "open" in only:
        tables["Go: Open"] = open_table(api, rounds)
    return tables


def parse_other(text: str) -> Other:
    title, _, program = text.rpartition("=")
    if not title or not os.path.isfile(program) or not os.access(program, os.X_OK):
        raise argparse.ArgumentTypeError(f'"{text}" is not TITLE=PROGRAM, with the path of a program')
    return title, pathlib.Path(program).absolute()


def add_other_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--other", metavar="TITLE=PROGRAM", type=parse_other, action="append", default=[],
                        help='add a program to the tables of Go. It has the arguments and routes of bench/goapi/main.go, and its GUARD is "other"')


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", help='a build directory, after "make go"')
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--only", choices=TABLES, action="append", help="measure only this table")
    add_other_option(parser)
    options = parser.parse_args()
    for title, text in go_tables(os.path.abspath(options.build), options.rounds, options.other, options.only or TABLES).items():
        print(f"### {title}\n\n{text}")


if __name__ == "__main__":
    main()
