"""The fixtures of the tests of releases."""
import contextlib
import uuid
from collections.abc import Iterator

import pytest

from harness.tally import Tally
from releases import Version, require_history


def pytest_configure() -> None:
    require_history()


def pytest_make_parametrize_id(val: object) -> str | None:
    return val.version if isinstance(val, Version) else None


@pytest.fixture(scope="module")
def tally() -> Iterator[Tally]:
    """A file's tests share it, so each test counts the executions of a path of its own."""
    with contextlib.closing(Tally()) as backend:
        yield backend


@pytest.fixture
def key() -> str:
    return str(uuid.uuid4())


@pytest.fixture
def stack() -> Iterator[contextlib.ExitStack]:
    with contextlib.ExitStack() as opened:
        yield opened
