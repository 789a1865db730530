"""The store contract, with the objects and libraries that each addon is made of."""
import pytest

from runtimes import TARGETS, on
from targets import run


@pytest.mark.parametrize("store", ["memory", "lmdb", "redis", "postgres"])
@pytest.mark.parametrize("platform", TARGETS)
def test_a_store_keeps_the_contract(platform: str, store: str) -> None:
    target = TARGETS[platform]
    name, arguments = ("server", [store]) if store in ("redis", "postgres") else (store, [])
    program = f"tests/stores/test_{name}_conformance"
    target.compile(program)
    run(*on(target, target.debian(), target.build / program), *arguments)
