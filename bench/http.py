#!/usr/bin/python3
"""Requests per second with one store, for work on its speed: plain, guarded for the first time, replayed, and answered by return.

All kinds alternate in one run on one machine, and what counts are the ratios:

    first / plain           a guarded first request against plain proxy_pass
    replay-one / return     replays of one key, as in a retry storm, against nginx answering by itself
    replay-many / return    replays of thousands of keys, of which no two simultaneous requests share one
    first / peer            a guarded first request against the same by a program in Go (bench/peer)

Each is the median of the rounds, with their quartiles. The ratios of the processor time per request follow it.

With --encrypted, first requests and replays with key_file are compared with the same without it.
With --baseline, each kind is also measured with another build, which has servers of its own. plain / plain-baseline
shows the noise. --raw compares bodies as bytes, which leaves out the digest of JSON. A BUILD is a build directory or a module.

Usage: http.py BUILD [--store NAME] [--encrypted] [--peer PROGRAM] [--gateways N] [--rounds N] [--seconds S]
                     [--connections C] [--baseline BUILD] [--raw] [--no-replays] [--only KIND]...

With several gateways, each has the same store and its share of the connections, and rates are added up.
"""
import argparse
import contextlib

from load import cpu_ratio, rate, ratio
from servers import SCOPE, module_of
from stores import ENCRYPTED, GUARDED, SIZE, STORES, Results, Servers, of

RATIOS = ["first/plain", "replay-one/return", "replay-many/return", "first/peer", *(f"{kind}-encrypted/{kind}" for kind in GUARDED)]


def compare(results: Results, over: str, under: str) -> str:
    pair = results.rounds[over], results.rounds[under]
    text = ratio(*pair, 3)
    if under != "peer":
        text += f", gateway's CPU {cpu_ratio(*pair, lambda each: each.gateway_cpu)}"
    if under.startswith(("first", "replay")) and all(each.store_cpu for each in results.rounds[under]):
        text += f", server's CPU {cpu_ratio(*pair, lambda each: each.store_cpu)}"
    return text


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("build")
    parser.add_argument("--store", choices=STORES, default="memory")
    parser.add_argument("--encrypted", action="store_true")
    parser.add_argument("--raw", action="store_true")
    parser.add_argument("--no-replays", action="store_true")
    parser.add_argument("--only", action="append", choices=["plain", "return", *GUARDED], help="send only this kind of request")
    parser.add_argument("--peer")
    parser.add_argument("--baseline")
    parser.add_argument("--gateways", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=25)
    parser.add_argument("--seconds", type=int, default=1)
    parser.add_argument("--connections", type=int)
    parser.add_argument("--size", default=SIZE)
    options = parser.parse_args()
    kinds = ["plain", "first"] if options.no_replays else ["plain", "first", "replay-one", "return", "replay-many"]
    kinds = options.only or kinds
    if options.encrypted:
        if options.store != "memory":
            parser.error("--encrypted is measured on the memory store, where it weighs most")
        kinds = [kind for pair in zip(GUARDED, ENCRYPTED) if pair[0] in kinds for kind in pair]
    with contextlib.ExitStack() as stack:
        def start(build: str, peer: str | None, settings: str) -> Servers:
            return stack.enter_context(Servers(module_of(build), options.store, options.gateways, peer, options.encrypted,
                                               options.size, settings))

        settings = SCOPE + (" idempotency_fingerprint_body raw;" if options.raw else "")
        servers = start(options.build, options.peer, settings)
        baseline = start(options.baseline, None, settings) if options.baseline else None
        targets: dict[str, tuple[Servers, str]] = {}
        for kind in kinds:
            targets |= of(servers, kind) | ({f"{kind}-baseline": (baseline, kind)} if baseline else {})
        if options.peer:
            targets |= of(servers, "peer")
        results = Results(targets, options.connections or STORES[options.store][1], options.rounds, options.seconds)
    for name, rounds in results.rounds.items():
        cpu = results.cpu(name) if name.startswith(("first", "replay")) else ""
        print(f"{name:21} {rate(rounds):>9} requests/s (median of {len(rounds)} x {options.seconds} s)",
              f"and {cpu} of the server's CPU per request" if cpu else "")
    for name in [*RATIOS, *(f"{kind}/{kind}-baseline" for kind in kinds)]:
        over, under = name.split("/")
        if over in targets and under in targets:
            print(f"{name:33} {compare(results, over, under)}")


main()
