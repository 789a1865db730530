"""Two platforms on one LMDB directory."""
import itertools
from collections.abc import Callable

import pytest

from runtimes import TARGETS, Worker

NAMES = {"x64": "glibc on x86-64", "x64-musl": "musl on x86-64", "arm64": "glibc on arm64", "arm64-musl": "musl on arm64"}
KEYS = [f"order-{number}" for number in range(100)]
Start = Callable[..., Worker]


def assert_takes_over(first: Worker, start_second: Callable[..., Worker], refusal: str) -> None:
    """The second is refused while the first works on, and has all keys once the first was killed."""
    first.run(KEYS[:50])
    start_second(refusal=refusal)
    answer = first.run(KEYS)
    assert sorted(answer["executed"]) == KEYS[50:]
    first.kill()
    later = start_second().run([*KEYS, "another"])
    assert later["executed"] == ["another"] and later["results"][:-1] == answer["results"]


@pytest.mark.parametrize("first, second", itertools.permutations(TARGETS, 2))
def test_another_platform_is_refused(start: Start, uris: dict[str, str], first: str, second: str) -> None:
    assert_takes_over(start(f"node-{first}", uris["lmdb"]), lambda **more: start(f"node-{second}", uris["lmdb"], **more),
                      f"a process with {NAMES[first]} is using the store, and cannot share its locks with this one ({NAMES[second]})")
