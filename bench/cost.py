"""What each guard costs an Express API."""
import collections
import contextlib
import pathlib
import sys
import time

from load import Round, alternating, measure, rate, ratio, table, warm_up
from setups import BARE, FOR_REFERENCE, GUARDS, PROXY, Setup

CONNECTIONS = 64
LOCK_MS = 60000


def checked_round(setup: Setup, replays: bool) -> Round:
    """A guard must not be fast because it skips its work."""
    before = setup.executions()
    result = measure([setup.url], replays, CONNECTIONS)
    time.sleep(0.05)  # for the requests that wrk has abandoned
    executed = setup.executions() - before
    if executed > CONNECTIONS if replays else executed < result.requests:
        sys.exit(f"{setup.kind.title} executed {executed} of {result.requests} {'replays' if replays else 'first requests'}")
    return result


def cost_table(module: str, installed: pathlib.Path, rounds: int) -> str:
    kinds = [BARE, *GUARDS, *FOR_REFERENCE]
    firsts: dict[str, list[Round]] = collections.defaultdict(list)
    replays: dict[str, list[Round]] = collections.defaultdict(list)
    cpu_seconds: dict[str, float] = collections.defaultdict(float)
    with contextlib.ExitStack() as stack:
        setups = {kind.title: stack.enter_context(Setup(kind, module, installed, LOCK_MS)) for kind in kinds}
        guarded = {kind.title for kind in kinds if kind != BARE and kind.location != PROXY}
        for title, setup in setups.items():
            warm_up([setup.url], False, CONNECTIONS, min(rounds, 2))  # Node compiles while it runs
            if title in guarded:
                warm_up([setup.url], True, CONNECTIONS)
        for title in alternating(list(setups), rounds):
            setup = setups[title]
            before = setup.redis.cpu_seconds()
            firsts[title].append(checked_round(setup, False))
            cpu_seconds[title] += setup.redis.cpu_seconds() - before
            if title in guarded:
                replays[title].append(checked_round(setup, True))

    def cells(measured: list[Round]) -> list[str]:
        return [ratio(measured, firsts[BARE.title]), rate(measured)] if measured else ["", ""]

    def cpu(title: str) -> str:
        return f"{1e6 * cpu_seconds[title] / sum(each.requests for each in firsts[title]):.0f} µs"

    return table(["", "first requests", "per second", "replays", "per second", "Redis's CPU per first request"],
                 [[BARE.title, "1", rate(firsts[BARE.title]), "", "", ""],
                  *([kind.title, *cells(firsts[kind.title]), *cells(replays[kind.title]), cpu(kind.title) if kind in GUARDS else ""]
                    for kind in kinds[1:])])
