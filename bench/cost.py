"""What each guard costs an Express API.

Node's speed varies more than the guards differ. So it is warmed up for long, the gateways share the Node process of Express alone,
and rounds that are compared follow each other closely. All processes run on one processor. With two, a gateway would work for free,
and Node would even be faster behind it than alone, because a virtual machine pays for each wake-up of an idle processor.
"""
import collections
import contextlib
import os
import pathlib
import sys
import time
from collections.abc import Mapping

from load import MANY, NEW, Round, alternating, check_recorded, cpu_ratio, measure, per_request, rate, ratio, store_keys, table
from servers import cpu_seconds
from setups import BARE, FOR_REFERENCE, GUARDS, IDEM, LIBRARIES, LUA, MIDDLEWARE, MODULE, PEERS, PROXY, ROUTE, WASM, Kind, Setup

CONNECTIONS = 64
ROUNDS = 25  # of one second: short ones suffer least from a machine whose speed drifts
WARM_UP = 20000  # requests; until then, V8 is still compiling
ORDER = [*LIBRARIES, BARE, IDEM, LUA, *FOR_REFERENCE]


def checked_round(setup: Setup, keys: int, connections: int = CONNECTIONS, query: str = "") -> Round:
    """A guard must not be fast because it skips its work."""
    executions, store, total = setup.executions(), cpu_seconds(setup.redis.process.pid), setup.read_total_cpu()
    result = measure([setup.url + query], keys, connections)
    result.store_cpu = cpu_seconds(setup.redis.process.pid) - store
    result.total_cpu = setup.read_total_cpu() - total
    time.sleep(0.05)  # for the requests that wrk has abandoned
    executed = setup.executions() - executions
    if executed > connections if keys else executed < result.requests:
        sys.exit(f"{setup.kind.title} executed {executed} of {result.requests} {'replays' if keys else 'first requests'}")
    return result


def measure_rounds(setups: Mapping[Kind, Setup], kinds: list[Kind], rounds: int, keys: int, connections: int) -> dict[Kind, list[Round]]:
    """Measures these kinds in turn. The other setups get no rounds."""
    measured: dict[Kind, list[Round]] = {kind: [] for kind in setups}
    for kind in alternating(kinds, rounds):
        measured[kind].append(checked_round(setups[kind], keys, connections))
    return measured


def use_one_processor(stack: contextlib.ExitStack) -> None:
    processors = os.sched_getaffinity(0)
    stack.callback(os.sched_setaffinity, 0, processors)
    os.sched_setaffinity(0, {max(processors)})


def start(stack: contextlib.ExitStack, module: str, installed: pathlib.Path, kinds: list[Kind]) -> dict[Kind, Setup]:
    use_one_processor(stack)
    proxies = [kind for kind in kinds if kind.location or kind.store]
    setups = {kind: stack.enter_context(Setup(kind, module, installed)) for kind in kinds if kind not in proxies}
    return setups | {kind: stack.enter_context(Setup(kind, module, installed, api=setups[BARE])) for kind in proxies}


def warm_up(setup: Setup, quick: bool) -> None:
    measure([setup.url], NEW, CONNECTIONS)
    while not quick and setup.executions() < WARM_UP:
        measure([setup.url], NEW, CONNECTIONS)


def check_records(setup: Setup, firsts: list[Round]) -> None:
    if setup.kind in (ROUTE, MIDDLEWARE, WASM) and "not-recorded" in (setup.directory / "log").read_text():
        sys.exit(f"{setup.kind.title} has failed to record a response")
    if setup.gateway:
        setup.gateway.check_records(sum(each.requests for each in firsts))
    if setup.kind == MODULE:
        check_recorded([setup.url], sum(each.requests for each in firsts))


def cost_table(module: str, installed: pathlib.Path, rounds: int) -> str:
    firsts: dict[Kind, list[Round]] = collections.defaultdict(list)
    replays: dict[Kind, list[Round]] = collections.defaultdict(list)
    with contextlib.ExitStack() as stack:
        setups = start(stack, module, installed, ORDER)
        guarded = [kind for kind in ORDER if kind != BARE and kind.location != PROXY]
        for kind in guarded:
            store_keys(setups[kind].url, MANY)
        for kind, setup in setups.items():
            if kind in LIBRARIES:
                measure([setup.url], MANY, CONNECTIONS)
            warm_up(setup, quick=rounds == 1)
        for kind in alternating(ORDER, rounds):
            firsts[kind].append(checked_round(setups[kind], NEW))
        # Replays are compared with rounds of Express alone between them.
        for kind in alternating([kind for kind in ORDER if kind in (BARE, *guarded)], rounds):
            replays[kind].append(checked_round(setups[kind], NEW if kind == BARE else MANY))
        for kind in ORDER:
            check_records(setups[kind], firsts[kind])

    def row(kind: Kind) -> list[str]:
        return [kind.title, "1" if kind == BARE else ratio(firsts[kind], firsts[BARE]), rate(firsts[kind]),
                *([ratio(replays[kind], replays[BARE]), rate(replays[kind])] if kind in guarded else ["", ""]),
                per_request(firsts[kind], lambda each: each.total_cpu),
                per_request(firsts[kind], lambda each: each.store_cpu) if kind in (*GUARDS, MODULE) else ""]

    def divided(kind: Kind, others: list[Kind], title: str) -> list[str]:
        first, replay = (max((measured[other] for other in others), key=lambda own: sum(each.requests for each in own)) for measured in (firsts, replays))
        return [f"{kind.title} divided by {title}", ratio(firsts[kind], first), "", ratio(replays[kind], replay), "",
                cpu_ratio(firsts[kind], first, lambda each: each.total_cpu), ""]

    return table(["", "first requests", "per second", "replays", "per second", "all servers' CPU per first request", "Redis's part"],
                 [*map(row, [BARE, *GUARDS, *FOR_REFERENCE]),
                  *(divided(kind, PEERS, "the best other library") for kind in (ROUTE, WASM)),
                  *(divided(kind, [LUA], "the Lua guard") for kind in (IDEM, MODULE))])
