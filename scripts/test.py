#!/usr/bin/python3
"""Builds and runs tests, and ends with one line: how many passed, how many failed.

Usage: test.py [--dry-run] [--resume] BUILD NAME...

A name is a goal, a part of one, or a pattern of parts ('asan-*'). Parts run side by side; each prints a line when it has
ended, and its output if it failed. A skipped test counts as failed.
--dry-run only prints the commands that would build what the parts need in BUILD.
--resume leaves out what has passed in an earlier run with --resume, unless the product has changed since. It also
prints a table of the times of all parts, including those that have passed earlier.
IDEM_PORTS=FIRST-LAST gives the servers other ports than 10000-29999.
"""
import collections
import contextlib
import fnmatch
import hashlib
import json
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import textwrap
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from xml.etree import ElementTree

from parts import MESON, Command, Part, goals
from targets import plan_build

# Most tests wait more than they compute, so this suits two processors.
LANES = 6
# How pytest ends if it selects no test.
NOTHING_COLLECTED = "ended with status 5"
# A command that takes so long hangs. On two processors, the sweep's first parts take more than an hour.
LIMIT_S = 3 * 3600
# After a change to only these files, --resume goes on where it was.
NOT_THE_PRODUCT = ["tests", "python/tests", "node/test", "*_test.go", "bench", "scripts", ".ci", "docs", "*.md"]

# The name of a test, and whether it passed.
Result = tuple[str, bool]

interrupted = threading.Event()
# The seconds of CPU that have gone into each log. They lack the processes that no parent has waited for.
cpu_times: dict[pathlib.Path, float] = collections.defaultdict(float)


def call(command: Sequence[str], environment: Mapping[str, str], log: pathlib.Path) -> str | None:
    """Runs a command. Returns what went wrong, if anything did."""
    deadline = time.monotonic() + LIMIT_S
    with log.open("wb") as output, subprocess.Popen(command, env={**os.environ, **environment}, stdin=subprocess.DEVNULL,
                                                    stdout=output, stderr=output, start_new_session=True) as process:
        while time.monotonic() < deadline and not interrupted.wait(0.1):
            has_ended, status, usage = os.wait4(process.pid, os.WNOHANG)
            if has_ended:
                cpu_times[log] += usage.ru_utime + usage.ru_stime
                process.returncode = os.waitstatus_to_exitcode(status)
                return None if process.returncode == 0 else f"ended with status {process.returncode}"
        # Pytest stops its servers at the first of these, Meson at the second.
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGKILL):
            with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
                os.killpg(process.pid, number)
                process.wait(5)
    return "was interrupted" if interrupted.is_set() else f"did not end within {LIMIT_S} s"


def results_in(report: pathlib.Path) -> Iterator[Result]:
    if report.suffix == ".xml":
        for case in ElementTree.parse(report).iter("testcase"):
            yield (f"{case.get('classname')}.{case.get('name')}",
                   all(case.find(kind) is None for kind in ("failure", "error", "skipped")))
    else:
        for test in map(json.loads, report.read_bytes().splitlines()):
            yield test["name"], test["result"] in ("OK", "EXPECTEDFAIL")


def run_tests(part: Part, environment: Mapping[str, str], log: pathlib.Path, scratch: str, progress: pathlib.Path | None) -> list[Result]:
    if part.kind == "command":
        trouble = call(part.arguments, environment, log)
        return [(trouble or part.name, trouble is None)]
    if part.kind == "pytest":
        report = log.with_suffix(".xml")
        # The parts share the compiled tests, outside of the sources. -E: also where PYTHONDONTWRITEBYTECODE is set.
        python = [sys.executable, "-E", "-X", f"pycache_prefix={environment['IDEM_BUILD']}/pycache"]
        command = [*python, "-m", "pytest", "-q", f"--junit-xml={report}", f"--basetemp={scratch}", *part.arguments]
        if progress:
            command += ["-p", "scripts.resume", "-o", f"passed_tests={progress / part.name}.tests"]
    else:
        report = pathlib.Path(part.arguments[0], "meson-logs", f"{part.name}.json")
        # Several parts use one build, so none may change it.
        command = [MESON, "test", "--no-rebuild", "--print-errorlogs", "--num-processes=4", "--timeout-multiplier=2",
                   f"--logbase={part.name}", "-C", *part.arguments]
    report.unlink(missing_ok=True)
    trouble = call(command, environment, log)
    try:
        results = list(results_in(report))
    except (OSError, ValueError, ElementTree.ParseError) as error:
        return [(f"{trouble or 'ended'} and left no report: {error}", False)]
    if part.may_be_empty and trouble == NOTHING_COLLECTED:
        return []
    if trouble and all(passed for _, passed in results):
        results.append((trouble, False))
    return results or [("ran no test", False)]


class Run:
    """One thread fetches and builds what the parts need. A part takes a free lane as soon as it has that."""

    def __init__(self, build: pathlib.Path, progress: pathlib.Path | None) -> None:
        self.build = build
        self.progress = progress
        self.logs = build / "test-logs"
        self.logs.mkdir(exist_ok=True)
        self.done: set[Command] = set()

    def prepare(self, part: Part) -> str | None:
        for command in part.setting.needs:
            if command not in self.done:
                if trouble := call(["nice", *command], {}, self.logs / f"{part.name}.log"):
                    return f"was not run: {shlex.join(command)} {trouble}"
                self.done.add(command)
        return None

    def run(self, part: Part, ports: str, trouble: str | None) -> list[Result]:
        log, began = self.logs / f"{part.name}.log", time.monotonic()
        environment = {"IDEM_BUILD": str(self.build), "IDEM_STORE": part.store, "IDEM_PORTS": ports, **part.setting.environment}
        scratch = tempfile.mkdtemp(prefix="idem-test-")
        results = [(trouble, False)] if trouble else run_tests(part, environment, log, scratch, self.progress)
        failed = sum(not passed for _, passed in results)
        if not failed:  # else the servers' logs in it are wanted
            shutil.rmtree(scratch, ignore_errors=True)
        seconds = time.monotonic() - began
        if self.progress:
            with (self.progress / f"{part.name}.times").open("a") as times:
                print(seconds, cpu_times[log], file=times)
        if self.progress and not failed:
            (self.progress / f"{part.name}.passed").touch()
        output = f"==== {part.name}\n{log.read_text(errors='replace')}" if failed and not interrupted.is_set() else ""
        outcome = f"{failed} of {len(results)} FAILED" if failed else f"{len(results):4} ok"
        print(f"{output}  {part.name:16} {outcome} ({seconds:.0f} s, {cpu_times[log]:.0f} s of CPU)\n", end="", flush=True)
        return [(f"{part.name} {name}", passed) for name, passed in results]

    def results(self, parts: Sequence[Part]) -> Iterator[Result]:
        waiting, lanes_ports = list(parts), ports_of_lanes()
        # The free lanes, by whether they are for parts that only wait.
        free = {False: lanes_ports[:LANES], True: lanes_ports[LANES:]}
        running: dict[Future[list[Result]], tuple[Part, str]] = {}
        with ThreadPoolExecutor(1) as builder, ThreadPoolExecutor(len(lanes_ports)) as lanes:
            prepared = {part.name: builder.submit(self.prepare, part)
                        for part in sorted(parts, key=lambda part: bool(part.setting.needs))}
            while (waiting or running) and not interrupted.is_set():
                for part in list(waiting):
                    if free[part.waits] and prepared[part.name].done():
                        waiting.remove(part)
                        ports = free[part.waits].pop()
                        running[lanes.submit(self.run, part, ports, prepared[part.name].result())] = part, ports
                events: list[Future] = [*running, *(prepared[part.name] for part in waiting if free[part.waits])]
                for ended in wait(events, return_when=FIRST_COMPLETED).done.intersection(running):
                    part, ports = running.pop(ended)
                    free[part.waits].append(ports)
                    yield from ended.result()
            builder.shutdown(cancel_futures=True)


def ports_of_lanes() -> list[str]:
    """Each lane's servers have ports of their own: see tests/e2e/harness/ports.py. The last lane is for the parts that only wait."""
    first, last = map(int, os.environ.get("IDEM_PORTS", "10000-29999").split("-"))
    each = (last + 1 - first) // (LANES + 1)
    return [f"{first + lane * each}-{first + (lane + 1) * each - 1}" for lane in range(LANES + 1)]


def select(known: Mapping[str, list[Part]], names: Sequence[str]) -> list[Part]:
    selected = {}
    for name in names:
        found = known.get(name) or [part for parts in known.values() for part in parts if fnmatch.fnmatch(part.name, name)]
        if not found:
            lists = (textwrap.fill(f"  {goal:14}" + " ".join(part.name for part in parts), 100, subsequent_indent=" " * 16,
                                   break_on_hyphens=False) for goal, parts in known.items())
            sys.exit("\n".join([f'There is no goal or part "{name}". The goals and their parts are:', *lists]))
        selected.update({part.name: part for part in found})
    return list(selected.values())


def build_for(build: pathlib.Path, parts: Sequence[Part], is_dry_run: bool) -> None:
    try:
        # First, Meson's lists of targets and tests must be up to date.
        subprocess.run(["scripts/build.py", build, "build.ninja"], check=True)
        for command in plan_build(build, parts):
            if is_dry_run:
                print(shlex.join(command))
            else:
                subprocess.run(command, check=True)
    except subprocess.CalledProcessError as error:
        sys.exit(f"No test was run, because {error.cmd[0]} failed.")
    except KeyboardInterrupt:
        sys.exit(130)


def find_progress(build: pathlib.Path) -> pathlib.Path:
    """Returns the directory that records what has passed with the product's present files."""
    try:
        names = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard",
                                         *(f":!{pattern}" for pattern in NOT_THE_PRODUCT)])
    except (OSError, subprocess.CalledProcessError):
        sys.exit("--resume asks git for the product's files: run it in a clone.")
    digest = hashlib.sha256()
    for name in sorted(filter(os.path.isfile, names.split(b"\0"))):
        digest.update(name + b"\0" + hashlib.sha256(pathlib.Path(os.fsdecode(name)).read_bytes()).digest())
    directory = build / "passed" / digest.hexdigest()[:16]
    directory.mkdir(parents=True, exist_ok=True)
    return directory


def print_parts(heading: str, parts: Sequence[Part]) -> None:
    if parts:
        print(textwrap.fill(f"{heading}: " + " ".join(part.name for part in parts), 100, break_on_hyphens=False), flush=True)


def print_times(progress: pathlib.Path, parts: Sequence[Part]) -> None:
    """Prints the longest part first. A part that was resumed has the sum of its runs."""
    rows = []
    for part in parts:
        if (path := progress / f"{part.name}.times").exists():
            numbers = [float(word) / 60 for word in path.read_text().split()]
            rows.append((sum(numbers[0::2]), sum(numbers[1::2]), part.name))
    print(f"\n  {'part':24}{'minutes':>8}{'of CPU':>8}")
    for minutes, cpu_minutes, name in sorted(rows, reverse=True):
        print(f"  {name:24}{minutes:8.1f}{cpu_minutes:8.1f}")
    print()


def main() -> int:
    is_dry_run = "--dry-run" in sys.argv
    words = [word for word in sys.argv[1:] if word not in ("--dry-run", "--resume")]
    if len(words) < 2:
        sys.exit(__doc__)
    build = pathlib.Path(words[0]).resolve()
    if not (build / "build.ninja").exists():
        sys.exit(f"{build} is no build directory: run make first")
    os.chdir(pathlib.Path(__file__).resolve().parents[1])
    os.environ.pop("IDEM_CASES", None)  # it would let a part of the cases pass for all
    for name in ("MAKEFLAGS", "MAKELEVEL"):  # some tests run make
        os.environ.pop(name, None)
    parts = select(goals(str(build)), words[1:])
    progress = find_progress(build) if "--resume" in sys.argv else None
    finished = [part for part in parts if progress and (progress / f"{part.name}.passed").exists()]
    print_parts(f"Passed before, as {words[0]}/passed/ records", finished)
    parts = [part for part in parts if part not in finished]
    build_for(build, parts, is_dry_run)
    if is_dry_run or not parts:
        return 0
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: interrupted.set())
    print_parts(f"Testing, with logs in {words[0]}/test-logs/", parts)
    rounds = [[part for part in parts if not part.alone], *([part] for part in parts if part.alone)]
    results = [result for together in rounds for result in Run(build, progress).results(together)]
    if interrupted.is_set():
        results.append(("the run was interrupted", False))
    if progress:
        print_times(progress, [*finished, *parts])
    failed = [name for name, passed in results if not passed]
    for name in failed:
        print("FAILED", name)
    print(f"{len(results) - len(failed)} passed, {len(failed)} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
