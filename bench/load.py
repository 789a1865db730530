"""Load from wrk, and the arithmetic and tables that the measurements share."""
import concurrent.futures
import dataclasses
import itertools
import os
import statistics
import subprocess
import sys
from collections.abc import Iterable, Iterator, Sequence

HERE = os.path.dirname(os.path.abspath(__file__))
REPLAYED_KEYS = 16
RUNS = itertools.count()


@dataclasses.dataclass
class Round:
    requests: int
    rate: float
    p50_us: float
    p99_us: float


def run_wrk(url: str, replays: bool, connections: int, threads: int, seconds: int) -> Round:
    keys = ["replayed", str(REPLAYED_KEYS)] if replays else [f"new{next(RUNS)}"]
    out = subprocess.run(["wrk", f"-t{threads}", f"-c{connections}", f"-d{seconds}s", "-s", os.path.join(HERE, "keys.lua"),
                          url, "--", *keys], capture_output=True, text=True, check=True).stdout
    requests, duration_us, p50_us, p99_us, errors = map(int, out.rpartition("result ")[2].split())
    if errors or (requests <= REPLAYED_KEYS and seconds >= 8):
        sys.exit(f"{url} answered with errors, or hardly at all:\n{out}")
    if requests <= REPLAYED_KEYS:  # the machine has stalled
        return run_wrk(url, replays, connections, threads, 2 * seconds)
    return Round(requests, 1e6 * requests / duration_us, p50_us, p99_us)


def measure(urls: Sequence[str], replays: bool, connections: int, seconds: int = 1) -> Round:
    """Loads all URLs at once, each with its share of the connections. Rates add up; latencies are the worst."""
    threads = 2 if len(urls) == 1 and connections > 16 else 1
    with concurrent.futures.ThreadPoolExecutor(len(urls)) as pool:
        each = list(pool.map(lambda url: run_wrk(url, replays, connections // len(urls), threads, seconds), urls))
    return Round(sum(one.requests for one in each), sum(one.rate for one in each), max(one.p50_us for one in each),
                 max(one.p99_us for one in each))


def warm_up(urls: Sequence[str], replays: bool, connections: int, seconds: int = 1) -> None:
    """One connection stores the keys of the replays, so that none is met while it is in progress."""
    measure(urls[:1] if replays else urls, replays, 1 if replays else connections, seconds)


def alternating(kinds: Sequence[str], rounds: int) -> Iterator[str]:
    """Reverses the order in every other round, so that no kind is always measured first."""
    for number in range(rounds):
        yield from reversed(kinds) if number % 2 else kinds


def rate(rounds: list[Round]) -> str:
    return f"{round(statistics.median(each.rate for each in rounds), -2):,.0f}"


def ratio(over: list[Round], under: list[Round], digits: int = 2) -> str:
    """The median of the rounds' ratios, and their range."""
    ratios = [a.rate / b.rate for a, b in zip(over, under)]
    return f"{statistics.median(ratios):.{digits}f} ({min(ratios):.2f}–{max(ratios):.2f})"


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = ["|" + "|".join(f" {cell} " if cell else " " for cell in row) + "|\n" for row in (header, *rows)]
    return "".join([lines[0], "|---" * len(header) + "|\n", *lines[1:]])
