"""These tests run on x86-64, after "make cross"."""
import contextlib
import pathlib
import shutil
import sys
from collections.abc import Callable, Iterator

import pytest

HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parents[1] / "packaging/cross"), str(HERE.parent / "node")]

from packed import INSTALL, secure_stores
from runtimes import CACHE, VERSION, Worker
from targets import run


@pytest.fixture(scope="session")
def project(tmp_path_factory: pytest.TempPathFactory) -> pathlib.Path:
    """Has installed the package with all four addons."""
    directory = tmp_path_factory.mktemp("project")
    (directory / "package.json").write_text("{}")
    run(*INSTALL, CACHE / f"idem-middleware-{VERSION}.tgz", cwd=directory)
    shutil.copy(HERE / "worker.mjs", directory)
    return directory


@pytest.fixture(scope="session")
def servers() -> Iterator[dict[str, str]]:
    with secure_stores() as (_, (redis, postgres)):
        # An emulated login is slow, and the shim for musl does not cover Kerberos.
        yield {"redis": redis, "postgres": f"{postgres}&connect_timeout=30&gssencmode=disable"}


@pytest.fixture
def uris(servers: dict[str, str], tmp_path: pathlib.Path) -> dict[str, str]:
    """The servers are used with TLS and encryption."""
    return {"memory": "memory:", "lmdb": f"lmdb:{tmp_path}/keys?size=64m&timeout=30s", **servers}


@pytest.fixture
def start(project: pathlib.Path) -> Iterator[Callable[..., Worker]]:
    """Starts a worker, and checks its first answer."""
    def start_worker(runtime: str, uri: str, refusal: str = "") -> Worker:
        worker = Worker(runtime, project, uri)
        workers.callback(worker.kill)
        answer = worker.read()
        assert refusal in answer if refusal else answer == "open"
        return worker

    with contextlib.ExitStack() as workers:
        yield start_worker
