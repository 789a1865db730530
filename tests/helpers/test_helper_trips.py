"""How often the gateway and a service together wait for PostgreSQL, for one INSERT."""
import contextlib
import copy
import uuid

import pytest

from drivers import ALCHEMY, PSYCOPG
from harness.wire import CountingWire
from shop import Shop, services

pytestmark = pytest.mark.release

# All other services take 6. bench/README.md has the reasons. TypeORM's service has a subscriber with a query of its own,
# and that of PSR-7 has no guard. Prisma 8 repeats its session's settings on a pool that it is given.
TRIPS = {
    **dict.fromkeys(["gated-postgresjs", "gated-typeorm", "java-jdbc", "node-pg"], 7),
    **dict.fromkeys([*ALCHEMY, "django-plain", "django-rest", "gated-prisma8", "orm-knex", "orm-sequelize", "php-emulated", "php-psr7"], 8),
    **dict.fromkeys(PSYCOPG, 9),
    **dict.fromkeys(["go-pq", "php-native", "php-symfony"], 10),
}


@services()
def test_a_transaction_takes_few_round_trips(name, installed, database, tmp_path):
    with contextlib.ExitStack() as stack:
        wire = stack.enter_context(contextlib.closing(CountingWire(database.port)))
        behind_wire = copy.copy(database)
        behind_wire.dir, behind_wire.port = database.host, wire.port  # The gateway takes dir as its host.
        shop = Shop(name, installed, behind_wire, tmp_path)
        stack.callback(shop.gateway.stop)
        stack.callback(shop.kill)
        shop.begin_story()

        def charge():
            shop.key = str(uuid.uuid4())
            assert shop.post().status == 201

        assert wire.count_trips(charge) == TRIPS.get(name, 6)
