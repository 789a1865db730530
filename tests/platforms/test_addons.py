"""The addons of a release, each on its platform."""
import pathlib
import re
import subprocess
import uuid
from collections.abc import Callable

import pytest

from runtimes import TARGETS, Worker

RUNTIMES = ["node-x64-glibc-2.28", "node-x64-musl", "node-arm64", "node-arm64-musl", "bun-x64", "bun-x64-musl", "deno-x64"]


@pytest.mark.parametrize("store", ["lmdb", "redis", "postgres"])
@pytest.mark.parametrize("runtime", RUNTIMES)
def test_two_processes_execute_each_key_once_and_x86_64_replays_it(start: Callable[..., Worker], uris: dict[str, str], runtime: str, store: str) -> None:
    keys = [str(uuid.uuid4()) for _ in range(500)]
    workers = [start(runtime, uris[store]) for _ in range(2)]
    for worker in workers:
        worker.send(keys)
    first, second = (worker.read() for worker in workers)
    assert sorted(first["executed"] + second["executed"]) == sorted(keys)
    assert first["results"] == second["results"]
    for worker in workers:
        worker.close()
    assert start("node-x64", uris[store]).run(keys) == {"executed": [], "results": first["results"]}


@pytest.mark.parametrize("runtime", RUNTIMES)
def test_duplicates_in_memory_are_executed_once(start: Callable[..., Worker], runtime: str) -> None:
    answer = start(runtime, "memory:").run([f"order-{number // 5}" for number in range(500)])
    assert len(answer["executed"]) == len(set(answer["results"])) == 100


def test_without_robust_mutexes_memory_works_and_lmdb_says_why_not(start: Callable[..., Worker], uris: dict[str, str], project: pathlib.Path,
                                                                   monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("IDEM_TEST_PLAIN_QEMU", "1")
    start("node-arm64-musl", uris["lmdb"], refusal="no robust mutexes")
    worker = Worker("node-arm64-musl", project, "memory:")
    try:
        assert "open" in (worker.read(), worker.read())  # the other line warns of WebAssembly
        assert worker.run(["a", "a"])["executed"] == ["a"]
    finally:
        worker.kill()


def list_symbols(kind: str, *files: pathlib.Path) -> set[str]:
    listed = subprocess.check_output(["nm", "--dynamic", "--without-symbol-versions", f"--{kind}-only", *files], text=True)
    return set(re.findall(r" [A-Zi] (\w+)$", listed, re.M))


@pytest.mark.parametrize("name", ["idem", "idem-postgres", "openssl"])
@pytest.mark.parametrize("platform", TARGETS)
def test_an_addon_needs_only_what_its_oldest_system_has(project: pathlib.Path, platform: str, name: str) -> None:
    """The other tests could miss that, because musl has a shim there, and arm64 a newer glibc."""
    target = TARGETS[platform]
    addon = project / f"node_modules/idem-middleware/prebuilds/linux-{platform}/{name}.node"
    dynamic = subprocess.check_output(["readelf", "--dynamic", addon], text=True)
    assert not re.search("PATH|TEXTREL", dynamic)
    needed = set(re.findall(r"NEEDED.*\[(.*)\]", dynamic))
    assert ("libc.so" in needed) == (target.libc == "musl")
    assert ("libpq.so.5" in needed) == (name == "idem-postgres")

    libraries = [target.sysroot() / ("usr/lib" if target.libc == "musl" else "lib64") / file for file in needed - {"libpq.so.5"}]
    libraries += [target.debian() / f"usr/lib/{target.machine}-linux-gnu/lib{library}.so" for library in ("ssl", "crypto", "pq")]
    missing = list_symbols("undefined", addon) - list_symbols("defined", *libraries)
    assert {symbol.partition("_")[0] for symbol in missing} == {"napi"}, missing
