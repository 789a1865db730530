"""What a PostgreSQL server is told by the URI, and what it is found out to be; a pooler, and a standby that takes over."""
import pytest

from harness.client import Http1, request
from harness.gateway import settle
from harness.idem import idem
from harness.load import PatientLoad, code
from harness.on_server import refuses, works
from harness.postgres import Pooler, Postgres, Standby
from harness.ports import free_port
from harness.status import LOCATION
from harness.stores import PATIENT
from harness.wait import wait_until
from harness.workers import recovers

pytestmark = pytest.mark.postgres_only


@pytest.fixture
def server():
    server = Postgres()
    server.need("idem")
    yield server
    server.stop()


@pytest.fixture
def served(guarded):
    def start(uri, extra="", timeout=PATIENT, **more):
        return guarded(extra, LOCATION, http=f'idempotency_store keys "{uri}" timeout={timeout};', **more)

    return start


def uri_of(*servers, who="gateway", more=""):
    return f"postgres://{who}@{','.join(f'{server.host}:{server.port}' for server in servers)}/postgres{more}"


# What may be wrong with it


def test_where_no_server_is_the_log_says_so(served, tally, key):
    gateway = served(f"postgres://gateway@127.0.0.1:{free_port()}/postgres", workers=1)
    refuses(gateway, tally, key, "Connection refused")


def test_a_schema_that_is_not_there_is_told_and_used_when_it_is(served, tally, key, server):
    gateway = served(uri_of(server, more="?schema=other"), workers=1)
    refuses(gateway, tally, key, 'the schema "other" is missing')
    server.need("other")
    recovers(gateway, key, 10)


def test_a_role_without_rights_is_told_what_it_needs(served, tally, key, server):
    server.sql("CREATE ROLE stranger LOGIN")
    gateway = served(uri_of(server, who="stranger"), workers=1)
    refuses(gateway, tally, key, "grant it access with idem init --role ROLE")


def test_a_schema_of_another_version_is_not_used(served, tally, key, server):
    server.sql("CREATE OR REPLACE FUNCTION idem.gateway_version() RETURNS integer LANGUAGE sql AS 'SELECT 7'")
    gateway = served(uri_of(server), workers=1)
    refuses(gateway, tally, key, 'the schema "idem" is newer than this Idem: upgrade Idem')


def test_a_server_that_may_forget_is_used_and_warned_of(served, tally, key):
    server = Postgres("fsync=off")
    server.need("idem")
    gateway = served(uri_of(server))
    works(gateway, tally, key)
    assert "fsync is off: a crash of the machine can lose records" in gateway.log()
    server.stop()


def test_a_serializable_server_is_used_and_loses_nothing(served, tally):
    server = Postgres("default_transaction_isolation=serializable")
    server.need("idem")
    gateways = [served(uri_of(server)) for _ in range(2)]
    load = PatientLoad(gateways, clients=8)
    load.go_on()
    load.end(tally)
    server.stop()


def test_a_password_is_wanted_and_must_be_right_and_is_never_told(served, tally, key, server, tmp_path):
    server.sql("ALTER ROLE gateway PASSWORD 's3cret'")
    server.want_passwords()
    for n, (who, why) in enumerate([("gateway", "no password supplied"),
                                    ("gateway:wr0ng", "password authentication failed")]):
        gateway = served(uri_of(server, who=who), workers=1)
        refuses(gateway, tally, f"{key}-{n}", why)
        assert "wr0ng" not in gateway.log() and "s3cret" not in gateway.log()
    works(served(uri_of(server, who="gateway:s3cret")), tally, key)


def test_a_password_may_be_in_a_file_and_the_server_in_a_service(served, tally, key, server, tmp_path):
    server.sql("ALTER ROLE gateway PASSWORD 's3cret'")
    server.want_passwords()
    passwords, services = tmp_path / "passwords", tmp_path / "services"
    passwords.write_text(f"{server.host}:{server.port}:postgres:gateway:s3cret\n", encoding="ascii")
    passwords.chmod(0o600)
    services.write_text(f"[keys]\nhost={server.host}\nport={server.port}\ndbname=postgres\nuser=gateway\n", encoding="ascii")
    gateway = served("postgres://?service=keys", main=f"env PGPASSFILE={passwords}; env PGSERVICEFILE={services};")
    works(gateway, tally, key)


@pytest.mark.release
@pytest.mark.parametrize("setting", ["idle_in_transaction_session_timeout", "idle_session_timeout"])
def test_a_server_that_ends_what_is_idle_is_used_again(served, tally, key, setting):
    server = Postgres(setting + "=300ms")
    server.need("idem")
    gateway = served(uri_of(server), "idempotency_lease 20s;")
    with Http1(gateway.port) as client:
        client.send("/a?gate=g", key)
        wait_until(lambda: tally.count("/a"))
        settle(1)
        tally.open("g")
        first = client.read()
    assert first.status == 200 and request(gateway, "/a?gate=g", key).same_as(first) and tally.count("/a") == 1
    for n in range(3):
        settle(0.5)
        assert request(gateway, "/b", f"{key}-{n}").status == 200
    server.stop()


# A pooler in transaction mode


@pytest.fixture
def pooler(server):
    pooler = Pooler(server)
    yield pooler
    pooler.stop()


def test_behind_a_pooler_all_is_as_it_was_and_duplicates_that_wait_are_answered(served, tally, key, pooler):
    gateway = served(uri_of(pooler), "idempotency_wait 20s;")
    works(gateway, tally, key)
    wait_until(lambda: "LISTEN does not work through a pooler" in gateway.log(), what="the listener to find the pooler")


@pytest.mark.release
def test_a_pooler_that_ends_under_load_loses_no_answer(served, tally, pooler):
    load = PatientLoad([served(uri_of(pooler), "idempotency_lease 10s;") for _ in range(2)], clients=8)
    load.go_on()
    for _ in range(3):
        refused = load.refused
        pooler.stop()
        wait_until(lambda: load.refused > refused, what="somebody to notice")
        pooler.start()
        load.go_on()
    load.end(tally)


# A standby that takes over


@pytest.fixture
def pair(server):
    standby = Standby(server)
    yield server, standby
    standby.stop()


@pytest.mark.release
def test_a_standby_that_takes_over_under_load_has_all_that_was_acknowledged(served, tally, pair):
    """It is a synchronous one, and so nothing is acknowledged that it does not have."""
    primary, standby = pair
    primary.wait_for_standby()
    load = PatientLoad([served(uri_of(primary, standby), "idempotency_lease 20s; idempotency_wait 0;") for _ in range(2)],
                       clients=4)
    load.go_on()
    # what it still takes would be lost with it
    primary.lose_standbys()
    wait_until(lambda: primary.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'") != "0",
               what="a commit that no standby has")
    primary.kill()
    wait_until(lambda: load.refused, what="somebody to notice")
    standby.promote()
    load.go_on()
    load.end(tally)


def test_a_standby_alone_is_not_used_until_it_is_promoted(served, tally, key, pair):
    primary, standby = pair
    gateway = served(uri_of(standby, primary), workers=1)
    assert request(gateway, "/b", key).status == 200  # by the primary, which is the second
    primary.kill()
    wait_until(lambda: request(gateway, "/b", key + "-down").status == 503, 5)
    assert request(gateway, "/b", key + "-down").status == 503
    standby.promote()
    recovers(gateway, key + "-up", 10)


def test_what_was_executed_during_the_failover_is_recorded_after_it(served, tally, key, pair):
    primary, standby = pair
    primary.wait_for_standby()
    gateway = served(uri_of(primary, standby), "idempotency_lease 20s; idempotency_wait 0;", workers=1)
    with Http1(gateway.port) as client:
        client.send("/a?gate=g", key)
        wait_until(lambda: tally.count("/a"))
        primary.kill()
        standby.promote()
        tally.open("g")
        first = client.read()
    again = wait_until(lambda: (r := request(gateway, "/a?gate=g", key)).status == 200 and r, 10)
    assert again.replayed and again.same_as(first) and tally.count("/a") == 1


@pytest.mark.release
def test_a_primary_that_hangs_is_left_when_a_standby_is_promoted(served, tally, key, pair):
    primary, standby = pair
    gateway = served(uri_of(primary, standby), timeout="1s", workers=1)
    recovers(gateway, key, 10)
    primary.freeze()
    assert request(gateway, "/a", key + "-lost").status == 503
    standby.promote()
    wait_until(lambda: request(gateway, "/b", key + "-b").status == 200, 10)
    first = request(gateway, "/a", key + "-a")
    primary.thaw()
    wait_until(lambda: primary.connections() == 0, what="the old primary to finish what it was sent")
    assert request(gateway, "/a", key + "-a").same_as(first) and tally.count("/a") == 1


def test_an_old_primary_that_comes_back_is_not_used_after_a_reload(served, tally, key, pair):
    primary, standby = pair
    gateway = served(uri_of(primary, standby), workers=2)
    primary.kill()
    standby.promote()
    recovers(gateway, key, 10)
    first = [request(gateway, "/a", f"{key}-{n}") for n in range(10)]
    primary.start()
    gateway.reload()
    again = [request(gateway, "/a", f"{key}-{n}") for n in range(10)]
    assert all(one.status == 200 and other.same_as(one) for one, other in zip(first, again)) and tally.count("/a") == 10


@pytest.mark.release
def test_a_worker_leaves_an_old_primary_when_the_newer_one_is_back(served, tally, key, server):
    new = Standby(server)
    server.kill()
    new.promote()
    gateway = served(uri_of(server, new), workers=1)
    wait_until(lambda: request(gateway, "/a", key).replayed)
    gateway.stop()
    new.kill()  # all machines restart, and the old one is quicker
    server.start()
    gateway = served(uri_of(server, new), workers=1)
    wait_until(lambda: request(gateway, "/b", key + "-old").status == 200)
    new.start()
    wait_until(lambda: "another server was promoted" in gateway.log())
    wait_until(lambda: request(gateway, "/a", key).status == 200)
    assert tally.count("/a") == 1
    assert "is an old primary" in idem("doctor", "--store", uri_of(server, new), code=1)
    new.stop()


# The environment of idem serve


def test_the_workers_take_a_password_from_the_environment(serve, tally, key, server):
    server.sql("ALTER ROLE gateway PASSWORD 'hunter2'")
    server.want_passwords()
    served = serve("--store", f"postgres://gateway@127.0.0.1:{server.port}/postgres", env={"PGPASSWORD": "hunter2"}).ready()
    assert request(served, "/a", key).status == 200 and "hunter2" not in served.said()


def test_the_workers_do_not_fall_back_to_plain_text(serve, tally, key, server):
    served = serve("--store", f"postgres://gateway@127.0.0.1:{server.port}/postgres", env={"PGSSLMODE": "verify-full"}).ready()
    assert code(request(served, "/a", key)) == "store-unavailable" and tally.count() == 0
    wait_until(lambda: "SSL" in served.said(), what="the cause")
