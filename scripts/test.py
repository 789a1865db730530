#!/usr/bin/python3
"""Builds and runs tests, and ends with one line: how many passed, how many failed.

The steps of the parts run side by side. Each prints a line when it has ended, and its output if it failed.
A skipped test counts as failed. IDEM_PORTS=FIRST-LAST gives the servers other ports than 10000-29999.
"""
import argparse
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

from parts import MESON, TIERS, Command, Step, Tiers, list_steps, list_tools
from targets import plan_build

# Most tests wait more than they compute, so this suits two processors.
LANES = 6
# How pytest ends if it selects no test.
NOTHING_COLLECTED = "ended with status 5"
# A command that takes so long hangs. On two processors, the sweep's first steps take more than an hour.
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


def run_tests(step: Step, environment: Mapping[str, str], log: pathlib.Path, scratch: str, progress: pathlib.Path | None) -> list[Result]:
    if step.kind == "command":
        trouble = call(step.arguments, environment, log)
        return [(trouble or step.name, trouble is None)]
    if step.kind == "pytest":
        report = log.with_suffix(".xml")
        # The steps share the compiled tests, outside of the sources. -E: also where PYTHONDONTWRITEBYTECODE is set.
        python = [sys.executable, "-E", "-X", f"pycache_prefix={environment['IDEM_BUILD']}/pycache"]
        command = [*python, "-m", "pytest", "-q", f"--junit-xml={report}", f"--basetemp={scratch}", *step.arguments]
        if progress:
            command += ["-p", "scripts.resume", "-o", f"passed_tests={progress / step.name}.tests"]
    else:
        report = pathlib.Path(step.arguments[0], "meson-logs", f"{step.name}.json")
        # Several steps use one build, so none may change it.
        command = [MESON, "test", "--no-rebuild", "--print-errorlogs", "--num-processes=4", "--timeout-multiplier=2",
                   f"--logbase={step.name}", "-C", *step.arguments]
    report.unlink(missing_ok=True)
    trouble = call(command, environment, log)
    try:
        results = list(results_in(report))
    except (OSError, ValueError, ElementTree.ParseError) as error:
        return [(f"{trouble or 'ended'} and left no report: {error}", False)]
    if step.may_be_empty and trouble == NOTHING_COLLECTED:
        return []
    if trouble and all(passed for _, passed in results):
        results.append((trouble, False))
    return results or [("ran no test", False)]


class Run:
    """One thread fetches and builds what the steps need. A step takes a free lane as soon as it has that."""

    def __init__(self, build: pathlib.Path, progress: pathlib.Path | None) -> None:
        self.build = build
        self.progress = progress
        self.logs = build / "test-logs"
        self.logs.mkdir(exist_ok=True)
        self.done: set[Command] = set()

    def prepare(self, step: Step) -> str | None:
        for command in step.setting.needs:
            if command not in self.done:
                if trouble := call(["nice", *command], {}, self.logs / f"{step.name}.log"):
                    return f"was not run: {shlex.join(command)} {trouble}"
                self.done.add(command)
        return None

    def run(self, step: Step, ports: str, trouble: str | None) -> list[Result]:
        log, began = self.logs / f"{step.name}.log", time.monotonic()
        environment = {"IDEM_BUILD": str(self.build), "IDEM_STORE": step.store, "IDEM_PORTS": ports, **step.setting.environment}
        scratch = tempfile.mkdtemp(prefix="idem-test-")
        results = [(trouble, False)] if trouble else run_tests(step, environment, log, scratch, self.progress)
        failed = sum(not passed for _, passed in results)
        if not failed:  # else the servers' logs in it are wanted
            shutil.rmtree(scratch, ignore_errors=True)
        seconds = time.monotonic() - began
        if self.progress:
            with (self.progress / f"{step.name}.times").open("a") as times:
                print(seconds, cpu_times[log], file=times)
        if self.progress and not failed:
            (self.progress / f"{step.name}.passed").touch()
        output = f"==== {step.name}\n{log.read_text(errors='replace')}" if failed and not interrupted.is_set() else ""
        outcome = f"{failed} of {len(results)} FAILED" if failed else f"{len(results):4} ok"
        print(f"{output}  {step.name:18} {outcome} ({seconds:.0f} s, {cpu_times[log]:.0f} s of CPU)\n", end="", flush=True)
        return [(f"{step.name} {name}", passed) for name, passed in results]

    def results(self, steps: Sequence[Step]) -> Iterator[Result]:
        waiting, free = list(steps), ports_of_lanes()
        running: dict[Future[list[Result]], str] = {}
        with ThreadPoolExecutor(1) as builder, ThreadPoolExecutor(LANES) as lanes:
            prepared = {step.name: builder.submit(self.prepare, step)
                        for step in sorted(steps, key=lambda step: bool(step.setting.needs))}
            while (waiting or running) and not interrupted.is_set():
                for step in list(waiting):
                    if free and prepared[step.name].done():
                        waiting.remove(step)
                        ports = free.pop()
                        running[lanes.submit(self.run, step, ports, prepared[step.name].result())] = ports
                events: list[Future] = [*running, *(prepared[step.name] for step in waiting if free)]
                for ended in wait(events, return_when=FIRST_COMPLETED).done.intersection(running):
                    free.append(running.pop(ended))
                    yield from ended.result()
            builder.shutdown(cancel_futures=True)


def ports_of_lanes() -> list[str]:
    """Each lane's servers have ports of their own: see tests/e2e/harness/ports.py."""
    first, last = map(int, os.environ.get("IDEM_PORTS", "10000-29999").split("-"))
    each = (last + 1 - first) // LANES
    return [f"{first + lane * each}-{first + (lane + 1) * each - 1}" for lane in range(LANES)]


def describe_parts(build: pathlib.Path) -> str:
    rows = {**{tier: list_steps(str(build), [tier]) for tier in TIERS}, "on request": list_tools(str(build))}
    return "\n".join(textwrap.fill(f"  {title:12}" + " ".join(sorted({step.part for step in steps})), 100, subsequent_indent=" " * 14)
                     for title, steps in rows.items())


def select(build: pathlib.Path, tiers: Tiers, names: Sequence[str]) -> list[Step]:
    steps = list(list_steps(str(build), tiers))
    if not names:
        return steps
    steps += list_tools(str(build))
    selected = {}
    for name in names:
        found = [step for step in steps if name == step.part or fnmatch.fnmatch(step.name, name)]
        if not found:
            sys.exit(f'There is no part "{name}" in the tier {" or ".join(tiers)}. The tiers have these parts:\n{describe_parts(build)}')
        selected.update({step.name: step for step in found})
    return list(selected.values())


def build_for(build: pathlib.Path, tiers: Tiers, steps: Sequence[Step], is_dry_run: bool) -> None:
    try:
        # First, Meson's lists of targets and tests must be up to date.
        subprocess.run(["scripts/build.py", build, "build.ninja"], check=True)
        for command in plan_build(build, tiers, steps):
            if is_dry_run:
                print(shlex.join(command))
            else:
                subprocess.run(command, check=True)
    except subprocess.CalledProcessError as error:
        sys.exit(f"No test was run, because {error.cmd[0]} failed.")
    except KeyboardInterrupt:
        sys.exit(130)


def find_progress(build: pathlib.Path, tiers: Tiers) -> pathlib.Path:
    """Returns the directory that records what has passed in those tiers, with the product's present files."""
    try:
        names = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard",
                                         *(f":!{pattern}" for pattern in NOT_THE_PRODUCT)])
    except (OSError, subprocess.CalledProcessError):
        sys.exit("--resume asks git for the product's files: run it in a clone.")
    digest = hashlib.sha256()
    for name in sorted(filter(os.path.isfile, names.split(b"\0"))):
        digest.update(name + b"\0" + hashlib.sha256(pathlib.Path(os.fsdecode(name)).read_bytes()).digest())
    directory = build / "passed" / "-".join([digest.hexdigest()[:16], *tiers])
    directory.mkdir(parents=True, exist_ok=True)
    return directory


def print_steps(heading: str, steps: Sequence[Step]) -> None:
    if steps:
        print(textwrap.fill(f"{heading}: " + " ".join(step.name for step in steps), 100, break_on_hyphens=False), flush=True)


def print_times(progress: pathlib.Path, steps: Sequence[Step]) -> None:
    """Prints the longest step first. A step that was resumed has the sum of its runs."""
    rows = []
    for step in steps:
        if (path := progress / f"{step.name}.times").exists():
            numbers = [float(word) / 60 for word in path.read_text().split()]
            rows.append((sum(numbers[0::2]), sum(numbers[1::2]), step.name))
    print(f"\n  {'part':24}{'minutes':>8}{'of CPU':>8}")
    for minutes, cpu_minutes, name in sorted(rows, reverse=True):
        print(f"  {name:24}{minutes:8.1f}{cpu_minutes:8.1f}")
    print()


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("parts", nargs="*", help="a part, a step, or a pattern of steps such as 'newest-redis-*'; by default, all parts of the tiers")
    parser.add_argument("--tier", dest="tiers", action="append", choices=TIERS, required=True, help="runs the tests of this tier; it can be repeated")
    parser.add_argument("--dry-run", action="store_true", help="only prints the commands that would build what the parts need")
    parser.add_argument("--resume", action="store_true", help="leaves out what has passed in an earlier run with this option, unless the product "
                                                              "has changed since, and ends with a table of all steps' times")
    return parser.parse_args()


def main() -> int:
    options = parse_arguments()
    build, tiers = options.build.resolve(), [tier for tier in TIERS if tier in options.tiers]
    if not (build / "build.ninja").exists():
        sys.exit(f"{build} is no build directory: run make first")
    os.chdir(pathlib.Path(__file__).resolve().parents[1])
    os.environ.pop("IDEM_CASES", None)  # it would let a part of the cases pass for all
    for name in ("MAKEFLAGS", "MAKELEVEL", "PARTS", "TIERS"):  # some tests run make
        os.environ.pop(name, None)
    steps = select(build, tiers, options.parts)
    progress = find_progress(build, tiers) if options.resume else None
    finished = [step for step in steps if progress and (progress / f"{step.name}.passed").exists()]
    print_steps(f"Passed before, as {options.build}/passed/ records", finished)
    steps = [step for step in steps if step not in finished]
    build_for(build, tiers, steps, options.dry_run)
    if options.dry_run or not steps:
        return 0
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: interrupted.set())
    print_steps(f"Testing, with logs in {options.build}/test-logs/", steps)
    rounds = [*([step] for step in steps if step.alone), [step for step in steps if not step.alone]]
    results = [result for together in rounds for result in Run(build, progress).results(together)]
    if interrupted.is_set():
        results.append(("the run was interrupted", False))
    if progress:
        print_times(progress, [*finished, *steps])
    if not results and not finished:
        sys.exit(f"Those parts have no test in the tier {' or '.join(tiers)}. Select another with TIERS.")
    failed = [name for name, passed in results if not passed]
    for name in failed:
        print("FAILED", name)
    print(f"{len(results) - len(failed)} passed, {len(failed)} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
