#!/usr/bin/python3
"""Each feature through each interface, beside the same work without Idem, at three sizes. The last size is ten times the second.

One client sends one operation at a time, and all processes run on one processor, as cost.py explains. The store is Redis, or
for transactions PostgreSQL. features/README.md describes the API that each interface serves.

A job's transaction in FastAPI is also compared with DBOS and a hand-written ON CONFLICT.
"""
import argparse
import contextlib
import dataclasses
import math
import os
import statistics
import sys
from collections.abc import Callable, Sequence

from cost import use_one_processor
from interfaces import FASTAPI, INTERFACES, Interface, Service, Starter
from load import Round, alternating, ratio, table
from operations import FEATURES, JOB_TRANSACTION, Feature, Sender
from setups import Kind

ROUNDS = 5
ROUND_SECONDS = 0.1  # of the servers' CPU, so that a busy machine does not shorten a round
WARM_UP = 500  # operations of the smallest size, for V8's compiler
PEERS = [Kind("hand-written `ON CONFLICT`", "on-conflict"), Kind("DBOS", "dbos")]


@dataclasses.dataclass
class Comparison:
    """The rounds of one feature at one size. "bare" can be those of a baseline."""
    bare: list[Round]
    guarded: list[Round]

    def cpu_ratio(self) -> float:
        return statistics.median(cpu_of(own) / cpu_of(bare) for own, bare in zip(self.guarded, self.bare))

    def added_ms(self) -> float:
        return statistics.median(own.p50_us - bare.p50_us for own, bare in zip(self.guarded, self.bare)) / 1000


def cpu_of(result: Round) -> float:
    return result.total_cpu / result.requests


def median_cpu(rounds: list[Round]) -> float:
    return statistics.median(map(cpu_of, rounds))


def run_round(service: Service, sender: Sender, count: int) -> Round:
    """A guard must not be fast because it skips its work, so this also counts the executions."""
    executions, cpu = service.executions(), service.read_total_cpu()
    times = [sender.operate() for _ in range(count)]
    result = Round(len(times), len(times) / sum(times), 1e6 * statistics.median(times), 1e6 * max(times))
    result.total_cpu = service.read_total_cpu() - cpu
    executed = service.executions() - executions
    if executed != len(times) * sender.executions:
        sys.exit(f"{service.kind.title} executed {executed} times for {len(times)} operations of: {sender.feature.title}")
    return result


def warm_up(service: Service, sender: Sender, seconds: float) -> float:
    """Doubles its rounds until one takes so much CPU time, or WARM_UP is reached. Returns the CPU time of a warm operation."""
    last = run_round(service, sender, 2)
    while 2 * last.requests < WARM_UP and last.total_cpu < seconds:
        last = run_round(service, sender, 2 * last.requests)
    return cpu_of(last)


def measure_in_turn(services: Sequence[Service], feature: Feature, size: int, rounds: int, has_jit: bool = False) -> list[list[Round]]:
    """Returns the rounds of each service."""
    measured: dict[Service, list[Round]] = {service: [] for service in services}
    with contextlib.ExitStack() as stack:
        senders = {service: stack.enter_context(Sender(service.port, feature, size, service.is_guarded)) for service in services}
        seconds = 0 if rounds == 1 else math.inf if has_jit and size == feature.sizes[0] else 1.5 * ROUND_SECONDS
        dearest = max(warm_up(service, sender, seconds) for service, sender in senders.items())
        count = min(WARM_UP, max(2, round(ROUND_SECONDS / dearest)))
        for service in alternating(services, rounds):
            measured[service].append(run_round(service, senders[service], count))
    for service in services:
        service.check_log()
    return list(measured.values())


def measure_interface(build: str, baseline: str | None, interface: Interface, features: list[Feature], rounds: int) -> dict[Feature, list[Comparison]]:
    results = {}
    features = [feature for feature in features if feature.name not in interface.lacks]
    with contextlib.ExitStack() as stack:
        own = Starter(stack, build, interface)
        start_other = Starter(stack, baseline, interface).start_guarded if baseline else own.start_bare
        use_one_processor(stack)
        services = {in_database: [start_other(in_database), own.start_guarded(in_database)] for in_database in {each.in_database for each in features}}
        for feature in features:
            sizes = feature.sizes[::2] if baseline else feature.sizes
            results[feature] = [Comparison(*measure_in_turn(services[feature.in_database], feature, size, rounds, interface.has_jit)) for size in sizes]
    return results


def peers_table(build: str, rounds: int) -> str:
    with contextlib.ExitStack() as stack:
        starter = Starter(stack, build, FASTAPI)
        services = [starter.start_bare(in_database=True), starter.start_guarded(in_database=True), *(starter.start(peer, in_database=True) for peer in PEERS)]
        measure_in_turn(services, dataclasses.replace(JOB_TRANSACTION, is_retry=True), 1, 1)  # Each guard must stop a retry.
        columns = [measure_in_turn(services, JOB_TRANSACTION, size, rounds) for size in JOB_TRANSACTION.sizes]

    def cell(column: list[list[Round]], row: int) -> str:
        return f"{1e3 * median_cpu(column[row]):.1f} ms" + (f", {ratio(column[row], column[0], of=cpu_of)}" if row > 0 else "")

    return table(["all servers' CPU, and its ratio to the first row", *(f"{size} kB" for size in JOB_TRANSACTION.sizes)],
                 ([service.kind.title, *(cell(column, row) for column in columns)] for row, service in enumerate(services)))


def interface_table(results: dict[Feature, list[Comparison]]) -> str:
    def row(feature: Feature, sizes: list[Comparison]) -> list[str]:
        *_, medium, large = sizes
        return [feature.title, " / ".join(f"{size:,}" for size in feature.sizes) + f" {feature.unit}",
                " / ".join(f"{1e6 * median_cpu(each.bare):,.0f}" for each in sizes),
                " / ".join(f"{1e6 * median_cpu(each.guarded):,.0f}" for each in sizes),
                " / ".join(f"{each.cpu_ratio():.2f}" for each in sizes),
                " / ".join(f"{each.added_ms():.2f}" for each in sizes),
                f"{median_cpu(large.guarded) / median_cpu(medium.guarded):.1f} ({median_cpu(large.bare) / median_cpu(medium.bare):.1f})"]

    return table(["", "sizes", "all servers' CPU without Idem, µs", "with Idem", "ratio", "ms added for the client",
                  "CPU for ten times the size (without Idem)"], (row(*each) for each in results.items()))


def describe_ratios(sizes: list[Comparison]) -> str:
    return f"{sizes[0].cpu_ratio():.1f} / {sizes[-1].cpu_ratio():.1f}"


def describe_with_quartiles(sizes: list[Comparison]) -> str:
    return " / ".join(ratio(each.guarded, each.bare, of=cpu_of) for each in (sizes[0], sizes[-1]))


def summary_table(results: dict[Interface, dict[Feature, list[Comparison]]], features: list[Feature], title: str,
                  describe: Callable[[list[Comparison]], str]) -> str:
    return table([f"{title}, small / large", *(interface.title for interface in results)],
                 ([f"{feature.title}, {feature.sizes[0]:,} / {feature.sizes[-1]:,} {feature.unit}",
                   *(describe(own[feature]) if feature in own else "" for own in results.values())] for feature in features))


def features_tables(build: str, rounds: int, interfaces: list[Interface] = INTERFACES, features: list[Feature] = FEATURES,
                    baseline: str | None = None) -> dict[str, str]:
    results = {interface: measure_interface(build, baseline, interface, features, rounds) for interface in interfaces}
    if baseline:
        return {"Features beside the baseline": summary_table(results, features, "CPU divided by the baseline's", describe_with_quartiles)}
    tables = {"Features": summary_table(results, features, "CPU with Idem divided by that without", describe_ratios)}
    if FASTAPI in interfaces and JOB_TRANSACTION in features:
        tables["A job's transaction beside its alternatives"] = peers_table(build, rounds)
    return tables | {f"Features: {interface.title}": interface_table(own) for interface, own in results.items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", help='a build directory, after "make all npm wheel go"')
    parser.add_argument("--baseline", type=os.path.abspath, metavar="BUILD",
                        help="compare with Idem in this build, which runs its own tree's API and schema; name only features that it has")
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--interface", choices=[each.name for each in INTERFACES], action="append", help="measure only this interface")
    parser.add_argument("--feature", choices=[each.name for each in FEATURES], action="append", help="measure only this feature")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    interfaces = [each for each in INTERFACES if not options.interface or each.name in options.interface]
    features = [each for each in FEATURES if not options.feature or each.name in options.feature]
    for title, text in features_tables(os.path.abspath(options.build), options.rounds, interfaces, features, options.baseline).items():
        print(f"### {title}\n\n{text}")


if __name__ == "__main__":
    main()
