#!/usr/bin/python3
"""Each feature through each interface, beside the same work without Idem, at three sizes. The last size is ten times the second.

One client sends one operation at a time, and all processes run on one processor, as cost.py explains. The store is Redis, or
for transactions PostgreSQL. features/README.md describes the API that each interface serves.
"""
import argparse
import contextlib
import dataclasses
import os
import statistics
import sys
import time

from cost import use_one_processor
from interfaces import INTERFACES, Interface, Service, start_services
from load import Round, alternating, table
from operations import FEATURES, Feature, Sender

ROUNDS = 5
ROUND_SECONDS = 0.1
WARM_UP = 500  # operations of the smallest size, for V8's compiler


@dataclasses.dataclass
class Comparison:
    """The rounds of one feature at one size."""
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


def run_round(service: Service, sender: Sender, at_most: int = sys.maxsize, seconds: float = ROUND_SECONDS) -> Round:
    """A guard must not be fast because it skips its work, so this also counts the executions."""
    executions, cpu, began = service.executions(), service.read_total_cpu(), time.perf_counter()
    times: list[float] = []
    while len(times) < 2 or (len(times) < at_most and time.perf_counter() - began < seconds):
        times.append(sender.operate())
    result = Round(len(times), len(times) / sum(times), 1e6 * statistics.median(times), 1e6 * max(times))
    result.total_cpu = service.read_total_cpu() - cpu
    executed = service.executions() - executions
    if executed != len(times) * sender.executions:
        sys.exit(f"{service.kind.title} executed {executed} times for {len(times)} operations of: {sender.feature.title}")
    return result


def compare(bare: Service, guarded: Service, feature: Feature, size: int, rounds: int) -> Comparison:
    measured: dict[Service, list[Round]] = {bare: [], guarded: []}
    with Sender(bare.port, feature, size, is_guarded=False) as without, Sender(guarded.port, feature, size, is_guarded=True) as with_idem:
        senders = {bare: without, guarded: with_idem}
        for service, sender in senders.items():
            run_round(service, sender, WARM_UP if rounds > 1 else 2, 3 * ROUND_SECONDS)
        for service in alternating([bare, guarded], rounds):
            measured[service].append(run_round(service, senders[service]))
    guarded.check_log()
    return Comparison(measured[bare], measured[guarded])


def measure_interface(build: str, interface: Interface, features: list[Feature], rounds: int) -> dict[Feature, list[Comparison]]:
    results = {}
    with contextlib.ExitStack() as stack:
        use_one_processor(stack)
        services = start_services(stack, build, interface)
        for feature in features:
            if feature.name not in interface.lacks:
                bare, guarded = services[feature.in_database]
                results[feature] = [compare(bare, guarded, feature, size, rounds) for size in feature.sizes]
    return results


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


def summary_table(results: dict[Interface, dict[Feature, list[Comparison]]], features: list[Feature]) -> str:
    def cell(sizes: list[Comparison] | None) -> str:
        return f"{sizes[0].cpu_ratio():.1f} / {sizes[-1].cpu_ratio():.1f}" if sizes else ""

    return table(["CPU with Idem divided by that without, small / large", *(interface.title for interface in results)],
                 ([f"{feature.title}, {feature.sizes[0]:,} / {feature.sizes[-1]:,} {feature.unit}",
                   *(cell(own.get(feature)) for own in results.values())] for feature in features))


def features_tables(build: str, rounds: int, interfaces: list[Interface] = INTERFACES, features: list[Feature] = FEATURES) -> dict[str, str]:
    results = {interface: measure_interface(build, interface, features, rounds) for interface in interfaces}
    return {"Features": summary_table(results, features)} | {f"Features: {interface.title}": interface_table(own) for interface, own in results.items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", help='a build directory, after "make all npm wheel go"')
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--interface", choices=[each.name for each in INTERFACES], action="append", help="measure only this interface")
    parser.add_argument("--feature", choices=[each.name for each in FEATURES], action="append", help="measure only this feature")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    interfaces = [each for each in INTERFACES if not options.interface or each.name in options.interface]
    features = [each for each in FEATURES if not options.feature or each.name in options.feature]
    for title, text in features_tables(os.path.abspath(options.build), options.rounds, interfaces, features).items():
        print(f"### {title}\n\n{text}")


if __name__ == "__main__":
    main()
