"""Two platforms on one LMDB directory. All releases up to 0.4.0 open a directory in the same way."""
import dataclasses
import itertools
import pathlib
import shutil
from collections.abc import Callable

import pytest

from runtimes import CACHE, TARGETS, Worker
from targets import ROOT, make_once, run

RELEASE = "83237294"  # 0.4.0
NAMES = {"x64": "glibc on x86-64", "x64-musl": "musl on x86-64", "arm64": "glibc on arm64", "arm64-musl": "musl on arm64"}
OLD_PLATFORMS = ["x64", "arm64"]
KEYS = [f"order-{number}" for number in range(100)]
Start = Callable[..., Worker]


@pytest.fixture(scope="module")
def released() -> pathlib.Path:
    """A project with the release's package, as its users could build it for either architecture."""
    def fill(tree: pathlib.Path) -> None:
        run("git", "archive", "--output", tree / "source.tar", RELEASE)
        run("tar", "-xf", "source.tar", cwd=tree)
        package = shutil.copytree(tree / "node", tree / "node_modules/idem-middleware")
        shutil.copytree(tree / "helpers/node", package / "transaction")
        for platform in OLD_PLATFORMS:
            cross_file = dataclasses.replace(TARGETS[platform], libc="debian").cross_file()
            run(ROOT / "scripts/build.py", platform, f"--cross-file={cross_file}", "-Dbuildtype=plain", "-Dnginx=disabled", "-Ddemo=false",
                "-Dtests=disabled", "node/idem.node", cwd=tree)
            run("install", "-D", "-t", package / f"prebuilds/linux-{platform}", tree / platform / "node/idem.node")

    directory = make_once(CACHE / RELEASE, fill)
    shutil.copy(ROOT / "tests/platforms/worker.mjs", directory)
    return directory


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


@pytest.mark.parametrize("old, new", [(old, new) for old in OLD_PLATFORMS for new in TARGETS if old != new])
class TestWithAReleaseOnAnotherPlatform:
    def test_this_build_is_refused(self, start: Start, uris: dict[str, str], released: pathlib.Path, old: str, new: str) -> None:
        assert_takes_over(start(f"node-{old}", uris["lmdb"], released), lambda **more: start(f"node-{new}", uris["lmdb"], **more),
                          f"cannot share its locks with this one ({NAMES[new]})")

    def test_the_release_is_refused(self, start: Start, uris: dict[str, str], released: pathlib.Path, old: str, new: str) -> None:
        assert_takes_over(start(f"node-{new}", uris["lmdb"]), lambda **more: start(f"node-{old}", uris["lmdb"], released, **more),
                          "another version of Idem" if "musl" in new else "once no process uses the directory")


@pytest.mark.parametrize("release_first", [True, False])
@pytest.mark.parametrize("platform", OLD_PLATFORMS)
def test_a_release_on_the_same_platform_shares_the_store(start: Start, uris: dict[str, str], project: pathlib.Path, released: pathlib.Path,
                                                         platform: str, release_first: bool) -> None:
    workers = [start(f"node-{platform}", uris["lmdb"], directory) for directory in ([released, project] if release_first else [project, released])]
    for worker in workers:
        worker.send(KEYS)
    first, second = (worker.read() for worker in workers)
    assert sorted(first["executed"] + second["executed"]) == sorted(KEYS) and first["results"] == second["results"]

    # Each version takes over after the other one has written last and was killed.
    for number, directory in enumerate([released, project, released]):
        for worker in workers:
            worker.kill()
        workers = [start(f"node-{platform}", uris["lmdb"], directory)]
        assert workers[0].run([*KEYS, *map(str, range(number + 1))])["executed"] == [str(number)]


def test_a_release_notices_the_loss_of_a_file_that_musl_wrote(start: Start, uris: dict[str, str], released: pathlib.Path, tmp_path: pathlib.Path) -> None:
    start("node-x64-musl", uris["lmdb"]).close()
    (tmp_path / "keys/data.mdb").unlink()
    start("node-x64", uris["lmdb"], released, refusal="it was removed")
