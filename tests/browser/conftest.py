import contextlib

import pytest

from backends import Shop
from buyer import Buyer
from harness.browser import Browser
from harness.firefox import Firefox
from harness.postgres import Postgres
from network import Network


@pytest.fixture(scope="session", params=["chromium", "firefox"])
def browser(request):
    with contextlib.closing(Browser("--enable-bfcache") if request.param == "chromium" else Firefox()) as browser:
        yield browser


@pytest.fixture(scope="session")
def database():
    server = Postgres()
    server.need("idem")
    yield server
    server.stop()


@pytest.fixture(scope="session")
def shop(tmp_path_factory, database):
    with Shop(tmp_path_factory.mktemp("shop"), database) as shop:
        yield shop


@pytest.fixture(scope="session")
def unguarded_shop(tmp_path_factory, database):
    with Shop(tmp_path_factory.mktemp("shop"), database, with_idem=False) as shop:
        yield shop


@pytest.fixture
def visit(browser):
    """Returns a new buyer on the shop's own page, or on the page in these files."""
    with contextlib.ExitStack() as stack:
        yield lambda shop, files=(): Buyer(browser, stack.enter_context(Network(shop.port, files)), shop)
