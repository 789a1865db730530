"""The fixtures of the quick tests."""

import asyncio
import contextlib
import inspect
import logging
import pathlib
import re
import uuid

import pytest

from idem_middleware import Idem, _warnings
from idem_middleware._http.guard import Guard
from idem_middleware._store import Store
from shops import SHOPS
from tools import STORE, records

TABLE = (pathlib.Path(__file__).resolve().parents[2] / "src/warnings/warnings.def").read_text("utf-8")
ROWS = re.findall(r'^WARNING\(\w+, "([\w-]+)", REPEAT,(?:.*\n\t)*?(?:\.node_code = "([\w-]+)"|.*\)$)', TABLE, re.M)
# The codes with the harm REPEAT. Every memory: store gives the warning that is left out.
REPEAT_CODES = {own or code for code, own in ROWS} - {"memory-store"}
# A store's reports all have the code "store", so only their words tell the harm.
REPEAT_WORDS = re.compile("run twice|executed again")


def pytest_configure(config):
    config.addinivalue_line(
        "markers", "expects_warning(text): Idem may warn that a key can run twice, with this text in the code or the message"
    )
    for name in ("UnraisableException", "UnhandledThreadException"):
        config.addinivalue_line("filterwarnings", f"error::pytest.Pytest{name}Warning")


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem):
    """Runs an asynchronous test in an event loop of its own."""
    test = pyfuncitem.obj
    if inspect.iscoroutinefunction(test):
        pyfuncitem.obj = lambda **fixtures: asyncio.run(test(**fixtures))


@pytest.fixture(autouse=True)
def isolate(monkeypatch):
    """Forgets earlier warnings and guards, and hides the signs of replicas that a CI runner can have."""
    records.clear()
    _warnings._recent.clear()
    Guard.largest_body = 0
    for name in ("KUBERNETES_SERVICE_HOST", "AWS_LAMBDA_FUNCTION_NAME", "WEB_CONCURRENCY"):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture(autouse=True)
def check_warnings(request):
    """Fails a test if Idem warns that a key can run twice, unless the test has the mark expects_warning.

    This fixture ends after those that close a store, which writes the store's last lines.
    """

    def note(record):
        if record.idem_code in REPEAT_CODES or (record.idem_code == "store" and REPEAT_WORDS.search(record.getMessage())):
            lines.append(record.getMessage())
        return True

    lines, logger = [], logging.getLogger("idem")
    logger.addFilter(note)
    yield
    logger.removeFilter(note)
    texts = [mark.args[0] for mark in request.node.iter_markers("expects_warning")]
    if unexpected := [line for line in lines if not any(text in line for text in texts)]:
        pytest.fail("\n".join(["a key can run twice, and the test lacks the mark expects_warning:", *unexpected]), pytrace=False)


@pytest.fixture
def idem():
    idem = Idem(STORE, ttl="1d")
    yield idem
    idem.close()


@pytest.fixture
def queue():
    """The name of a job that no other test has."""
    return str(uuid.uuid4())


@pytest.fixture
def cleanup():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture(params=SHOPS)
def framework(request):
    return request.param


@pytest.fixture
def open_shop(framework, cleanup):
    """Its function takes the arguments of Idem(), and the options of the guard."""

    def open_one(store="memory:", inherited=None, **options):
        return SHOPS[framework](cleanup, store, inherited or {}, {"user": lambda: "alice", **options})

    return open_one


@pytest.fixture
def routes(monkeypatch):
    """Collects the settings of guards and jobs, for the times that a test cannot wait for."""
    made, make_route = [], Store.make_route

    def note_route(*args, **kwargs):
        made.append(make_route(*args, **kwargs))
        return made[-1]

    monkeypatch.setattr(Store, "make_route", note_route)
    return made
