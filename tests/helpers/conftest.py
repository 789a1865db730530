"""The fixtures of the helpers' stories. Packages are installed once, and stories of one service share it."""
import functools

import pytest

from installers import install
from shop import Database, ServicePooler, Shop


def pytest_collection_modifyitems(items):
    items.sort(key=lambda item: item.callspec.params["name"] if "shop" in item.fixturenames else "")


@pytest.fixture(scope="session")
def installed(tmp_path_factory):
    return functools.cache(lambda installer: install(installer, tmp_path_factory.mktemp(installer.__name__)))


@pytest.fixture(scope="session")
def database():
    server = Database()
    yield server
    server.stop()


@pytest.fixture
def pooler(database):
    server = ServicePooler(database)
    yield server
    server.stop()


@pytest.fixture(scope="session")
def open_shop(installed, database, tmp_path_factory):
    """Returns the shop of that name. One is open at a time."""
    shops = {}

    def close():
        if shops:
            _, shop = shops.popitem()
            shop.kill()
            shop.gateway.stop()

    def get(name):
        if name not in shops:
            close()
            shops[name] = Shop(name, installed, database, tmp_path_factory.mktemp(name))
        return shops[name]

    yield get
    close()


@pytest.fixture
def shop(name, open_shop, database):
    shop = open_shop(name)
    shop.begin_story()
    yield shop
    print(shop.log())
    database.wait_for_service()
