"""A gateway and the command, with a server that is far away, asleep, or named by the application's own URL."""
import os
import signal

import pytest

from harness.client import request
from harness.gateway import freeze, settle
from harness.hosted import PASSWORD, Hosted
from harness.idem import idem
from harness.postgres import Postgres
from harness.stores import STORE
from harness.wait import wait_until

pytestmark = [pytest.mark.server_only, pytest.mark.each_store]


@pytest.fixture
def hosted():
    with Hosted(STORE) as server:
        yield server


@pytest.fixture
def gateway_for(guarded):
    return lambda uri: guarded(http=f'idempotency_store keys "{uri}";', workers=1)


@pytest.mark.release
def test_the_first_request_waits_for_a_distant_server(hosted, gateway_for, key):
    hosted.wire.delay = 0.075 if STORE == "postgres" else 0.15
    gateway = gateway_for(hosted.uri("&connect_timeout=10"))
    assert request(gateway, "/charges?status=201", key).status == 201
    assert "cannot use the server" not in gateway.log()


def test_a_gateway_waits_for_a_sleeping_server_as_long_as_connect_timeout(hosted, gateway_for, key):
    hosted.wire.sleep(4)
    assert request(gateway_for(hosted.uri("&connect_timeout=30")), "/charges?status=201", key).status == 201


@pytest.mark.release
def test_a_silent_server_delays_only_the_first_requests(hosted, gateway_for, tally):
    hosted.wire.is_awake.clear()
    gateway = gateway_for(hosted.uri())
    assert request(gateway, "/charges", "first").status == 503
    wait_until(lambda: "cannot use the server" in gateway.log())
    hosted.wire.sleep(2)  # a request that waited for the next attempt would be served
    assert request(gateway, "/charges", "second").status == 503
    assert tally.count("/charges") == 0


@pytest.mark.release
def test_the_command_waits_for_a_server_that_wakes_from_zero(hosted):
    for command in ("init", "list"):
        hosted.wire.sleep(3)
        idem(command, hosted.uri("&timeout=1s"))


@pytest.mark.release
def test_the_commands_timeout_also_limits_the_opening(hosted):
    hosted.wire.sleep(8)  # the default would wait for it
    for command in ("init", "list"):
        idem(command, hosted.uri(), "--timeout", "300ms", code=3)


@pytest.mark.release
def test_the_first_request_after_a_thaw_is_served(hosted, gateway_for, tally):
    gateway = gateway_for(hosted.uri("&connections=1" * (STORE == "postgres")))  # a second one would hide the fault
    assert request(gateway, "/charges?status=201", "before").status == 201
    worker, = gateway.workers()
    freeze(worker)
    hosted.wire.forget_connections()
    settle(2.5)
    os.kill(worker, signal.SIGCONT)
    assert request(gateway, "/charges?status=201", "after").status == 201
    assert tally.count("/charges") == 2


@pytest.mark.release
@pytest.mark.postgres_only
def test_an_option_that_asks_for_a_check_is_never_dropped(hosted):
    for options in ("sslaccept=strict&sslmode=require", "sslaccept=strict&ssl=true", "ssl=verify-full", "ssl=1"):
        idem("list", hosted.url(options), code=3, env={"HOME": hosted.directory})
        assert "root certificate" in idem.said
    for options in ("sslidentity=client.p12", "sslaccept=stict", "sslmode=require&ssl=verify-full", "sslmode=verify-full&ssl=0", "conections=2"):
        idem("list", hosted.url(options).replace("postgres:", "postgresql+psycopg2:"), code=3)
        assert "invalid" in idem.said and PASSWORD not in idem.said


@pytest.fixture
def database():
    server = Postgres()
    yield server
    server.stop()


@pytest.mark.postgres_only
def test_schema_public_means_idem(database, gateway_for, tally, key):
    database.sql("CREATE TABLE public.cells (id integer); CREATE FUNCTION public.schema_version() RETURNS integer RETURN 7")
    assert 'CREATE SCHEMA "idem"' in idem("init", "--print", "postgres://?schema=public")
    assert 'created the schema "idem"' in idem("init", database.uri("public", "owner"), "--role", "gateway")
    for schema in ("public", "idem"):
        assert request(gateway_for(database.uri(schema)), "/charges?status=201", key).status == 201
    assert tally.count("/charges") == 1


@pytest.mark.release
@pytest.mark.postgres_only
def test_schema_public_keeps_its_meaning_where_it_holds_the_keys(database, gateway_for, key):
    database.need("idem")
    database.sql("DROP SCHEMA public")
    database.need("public")
    assert 'the schema "public" exists' in idem("init", database.uri("public", "owner"))
    assert 'search_path = "public"' in idem("init", "--print", "--upgrade", database.uri("public", "owner"))
    gateway = gateway_for(database.uri("public"))
    assert request(gateway, "/charges?status=201", key).status == 201
    assert database.cells("public") and not database.cells("idem")

    # As during a restore: the other schema would execute the key again.
    database.sql("DROP SCHEMA public CASCADE; SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'gateway'")
    wait_until(lambda: 'schema=public has meant "public" so far' in gateway.log())
    assert request(gateway, "/charges?status=201", key).status == 503
