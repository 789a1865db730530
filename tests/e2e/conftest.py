"""The fixtures of a story."""
import contextlib
import gc
import itertools
import os
import re
import shutil
import subprocess
import sys
import tempfile
import uuid

import pytest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
pytest.register_assert_rewrite("harness.checkout_stories", "harness.on_server")

from harness import anonymous, apps  # noqa: E402
from harness.browser import Browser  # noqa: E402
from harness.clock import Clock  # noqa: E402
from harness.gateway import Gateway, version  # noqa: E402
from harness.http3 import speaks_http3  # noqa: E402
from harness.served import Served  # noqa: E402
from harness.site import Site  # noqa: E402
from harness.stores import NAMES, ON_SERVER, PATIENT, STORE, drop_schemas, line_to, own_server  # noqa: E402
from harness.tally import Tally  # noqa: E402


# The marks that restrict a story to some stores. pytest.ini describes them.
ONLY = {"durable_only": {"lmdb", "redis", "postgres"}, "disk_only": {"lmdb"}, "sized_only": {"memory", "lmdb"},
        "server_only": {"redis", "postgres"}, "redis_only": {"redis"}, "postgres_only": {"postgres"}}
LATER_TIERS = {"ci", "release", "sweep"}


def pytest_configure():
    if STORE not in NAMES:
        raise pytest.UsageError(f'IDEM_STORE is "{STORE}"; it must be one of: {", ".join(NAMES)}')


def fit_to_store(item):
    """Returns whether a story runs over this store, and gives a repeat its tier's mark."""
    fitting = [store for store in NAMES if all(store in ONLY.get(mark.name, NAMES) for mark in item.iter_markers())]
    if not fitting:
        raise pytest.UsageError(f"the marks of {item.nodeid} leave no store for it")
    cheapest, *others = fitting
    each_store = item.get_closest_marker("each_store")
    if each_store and STORE in others:
        for tier in each_store.args:
            item.add_marker(tier)
        return True
    return STORE == cheapest


def check_tier(item):
    """CI runs as root and has a browser, so it would not notice that `make test` fails for others."""
    marks = {mark.name for mark in item.iter_markers()}
    if ("root" in marks or "browser" in item.fixturenames) and not marks & LATER_TIERS:
        raise pytest.UsageError(f'{item.nodeid} needs root or a browser, which "make test" lacks: give it the mark "ci" or "release"')


@pytest.hookimpl(tryfirst=True)  # before -m selects by the marks
def pytest_collection_modifyitems(config, items):
    """Leaves out what is no story of this store, or of this nginx: a skipped test would count as a failed one."""
    http3 = version() >= (1, 25) and speaks_http3()
    if "IDEM_CURL" in os.environ and not http3:
        raise pytest.UsageError("IDEM_CURL is set, but that curl or this nginx does not speak HTTP/3")
    told, away = [], []
    for item in items:
        check_tier(item)
        (told if fit_to_store(item) and (http3 or not item.get_closest_marker("http3_only")) else away).append(item)
    items[:] = told
    config.hook.pytest_deselected(items=away)


@pytest.hookimpl(hookwrapper=True)
def pytest_collection():
    """The collected tests live until the end, so Python need not search them for garbage."""
    gc.disable()
    yield
    gc.freeze()
    gc.enable()


def pytest_runtest_setup(item):
    anonymous.select(item)
    if item.get_closest_marker("root") and os.geteuid() != 0:
        pytest.fail('this test needs root: run make with sudo', pytrace=False)


application = apps.application
STORY_NUMBERS = itertools.count()


@pytest.fixture
def tmp_path(request, tmp_path_factory):
    """Replaces pytest's fixture, which lists the directories of all earlier stories to find a free number."""
    name = re.sub(r"\W", "_", request.node.name)[:26]
    return tmp_path_factory.mktemp(f"{name}_{next(STORY_NUMBERS)}", numbered=False)


@pytest.fixture
def tally():
    backend = Tally()
    yield backend
    backend.close()


@pytest.fixture
def browser():
    browser = Browser()
    yield browser
    browser.close()


@pytest.fixture
def clock():
    """Name it before the gateway's fixture, so that it outlives the gateway."""
    with tempfile.TemporaryDirectory() as directory:
        yield Clock(directory)


@pytest.fixture
def key():
    return str(uuid.uuid4())


@pytest.fixture
def plain_key(key):
    """A key that does not count as random, so that several callers can use it."""
    return f"{key}-1"


@pytest.fixture
def own_store():
    """For guarded(): a store without the keys of other stories. Redis has to go through all that its server has, and
    tells of some twice while a table shrinks that others have filled."""
    if not ON_SERVER:
        yield {}
        return
    server = own_server()
    yield {"http": line_to(server, timeout=PATIENT)}
    server.stop()


@pytest.fixture(autouse=True)
def _own_gateways():
    """Those that nginx() has made. Being autouse, this ends after the fixtures that may still use their stores."""
    gateways = []
    yield gateways
    drop_schemas([gateway.dir for gateway in gateways])


@pytest.fixture
def nginx(tmp_path, _own_gateways):
    """Starts gateways; they are stopped, and their logs checked, at the end."""
    gateways = _own_gateways
    numbers = itertools.count()

    def start(server, run=True, **parts):
        directory = tmp_path / f"nginx{next(numbers)}"
        directory.mkdir()
        gateway = Gateway(directory, server, **parts)
        gateways.append(gateway)  # a test may start it later
        return gateway.start() if run else gateway

    yield start
    with contextlib.ExitStack() as all_of_them:  # also after one that complains
        for gateway in reversed(gateways):
            all_of_them.callback(gateway.stop)


@pytest.fixture
def guarded(nginx, tally):
    """A gateway whose location / is guarded and passes to the tally; extra directives as one string."""

    def start(extra="", server="", **parts):
        return nginx(f"""
            location / {{
                idempotency keys;
                {extra}
                proxy_pass http://127.0.0.1:{tally.port};
            }}
            {server}""", **parts)

    return start


@pytest.fixture
def serve(tmp_path, tally):
    """Starts "idem serve" before the tally."""
    all_served = []

    def start(*words, upstream=f"http://127.0.0.1:{tally.port}", directory=tmp_path, **options):
        served = Served(directory, *words, upstream=upstream, **options)
        all_served.append(served)
        return served

    yield start
    for served in all_served:
        served.end()


@pytest.fixture
def site(tmp_path, tally):
    started = Site(tmp_path, tally)
    yield started
    started.stop()


@pytest.fixture
def open_place():
    """A directory that everybody reaches; tmp_path is its user's alone."""
    place = tempfile.mkdtemp(prefix="idem-test-")
    os.chmod(place, 0o755)
    yield place
    shutil.rmtree(place)


@pytest.fixture
def certificate(tmp_path):
    """Of a server on this machine: the files of the certificate and of its key."""
    names = [str(tmp_path / name) for name in ("cert.pem", "key.pem")]
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1", "-days", "2",
                    "-out", names[0], "-keyout", names[1]], check=True, capture_output=True)
    return names


@pytest.fixture
def small_disk(tmp_path):
    """A file system with little room, and somebody else's file that takes it."""
    place = tmp_path / "disk"
    place.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=32m,mode=0755", "tmpfs", place], check=True)
    yield place
    subprocess.run(["umount", "-l", place], check=True)
