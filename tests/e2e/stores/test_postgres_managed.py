"""A PostgreSQL server that is rented, pooled and shared with an application: Idem does no harm there, and reports lost keys."""
import pathlib
import time

import pytest

from harness.client import Http1, request
from harness.gateway import settle
from harness.idem import idem
from harness.on_server import refuses, works
from harness.postgres import Pooler, Postgres, Standby
from harness.status import LOCATION
from harness.wait import wait_until
from harness.workers import recovers

pytestmark = pytest.mark.postgres_only
LOST, CHANGED = "the store has lost data", "it is another server than before"


@pytest.fixture
def server():
    server = Postgres("logging_collector=on", "log_filename=server.log")
    server.need("idem")
    yield server
    server.stop()


@pytest.fixture
def served(guarded):
    def start(uri, workers=1):
        return guarded("idempotency_wait 20s;", LOCATION, http=f'idempotency_store keys "{uri}" timeout=5s;', workers=workers)

    return start


@pytest.fixture
def pooled():
    poolers = []

    def start(server, **more):
        poolers.append(Pooler(server, **more))
        return poolers[-1]

    yield start
    for pooler in poolers:
        pooler.stop()


def uri_of(*servers, who="gateway", more=""):
    return f"postgres://{who}@{','.join(f'{server.host}:{server.port}' for server in servers)}/postgres{more}"


# Behind a pooler

SESSION = """SELECT pg_backend_pid(), current_user, ARRAY(SELECT (name, setting) FROM pg_settings ORDER BY name),
    ARRAY(SELECT pg_listening_channels()), ARRAY(SELECT name FROM pg_prepared_statements), ARRAY(SELECT name FROM pg_cursors),
    pg_my_temp_schema(), (SELECT count(*) FROM pg_locks WHERE locktype = 'advisory')"""


@pytest.mark.release
def test_nothing_is_left_in_a_pooled_session(served, tally, key, server, pooled):
    """The pooler has a single session, which the application gets after each command."""
    pooler = pooled(server, user="owner", size=1)
    server.need("old", version=2)
    uri, old, new = (uri_of(pooler, who="owner", more="?schema=" + schema) for schema in ("idem", "old", "new"))

    def keeps_session(words):
        """PgBouncer replaces the session if its client leaves during a statement. That shows nothing, so the caller tries again."""
        before = pooler.sql("LOAD 'plpgsql'; " + SESSION)
        idem(*words, code=3 if "nobody_at_all" in words else None)
        after = pooler.sql(SESSION)
        assert after == before or after.partition("|")[0] != before.partition("|")[0], words
        return after == before

    for words in (["init", new, "--role", "gateway"], ["init", uri, "--role", "gateway", "--service", "service"],
                  ["init", uri, "--role", "nobody_at_all"], ["init", old, "--upgrade"],
                  ["doctor", uri], *([command, "--store", uri] for command in ("list", "stats", "verify"))):
        assert any(keeps_session(words) for _ in range(5)), words
    before = pooler.sql(SESSION)
    pooler.sql(idem("init", "--print", uri + "_printed", "--role", "gateway"))
    works(served(uri), tally, key)
    assert pooler.sql(SESSION) == before


@pytest.mark.release
@pytest.mark.parametrize("options", ["", "?target_session_attrs=primary"])
def test_a_promotion_is_noticed_behind_a_pooler(served, tally, key, server, pooled, options):
    standby = Standby(server)
    gateway = served(uri_of(pooled(standby), more=options))
    refuses(gateway, tally, key, "the server is a standby")
    standby.promote()
    recovers(gateway, key, 10)
    standby.stop()


# Connections


def wait_until_blocked(server):
    """The store's own work, such as a sweep, can wait for the lock beside a request."""
    wait_until(lambda: server.sql("SELECT 1 FROM pg_locks WHERE NOT granted"))


def overload(gateway, server, key):
    """A request arrives while another one keeps the worker's connection busy."""
    with Http1(gateway.port) as one, Http1(gateway.port) as other:
        with server.locking("idem.cells"):
            one.send("/a", key + "-1")
            wait_until_blocked(server)
            other.send("/a", key + "-2")
            wait_until(lambda: server.connections() > 1 or "extra connection" in gateway.log())
        assert one.read().status == other.read().status == 200


@pytest.mark.release
def test_idle_connections_are_closed_but_for_one(served, tally, key, server):
    gateway = served(uri_of(server))
    recovers(gateway, key + "-up")
    for n in range(2):
        overload(gateway, server, f"{key}-{n}")
        with Http1(gateway.port) as one, Http1(gateway.port) as duplicate:
            for client in (one, duplicate):
                client.send(f"/a?gate={n}", f"{key}{n}")
            wait_until(lambda: server.connections() == 3)
            tally.open(str(n))
            assert one.read().body == duplicate.read().body
        wait_until(lambda: server.connections() == 1, 40)
    assert "cannot" not in gateway.log()


@pytest.mark.release
def test_an_idle_connection_that_the_server_ends_does_not_come_back_for_ever(served, key, server):
    server.sql("ALTER ROLE gateway SET idle_session_timeout = '3s'")
    gateway = served(uri_of(server))
    recovers(gateway, key)
    overload(gateway, server, key)
    wait_until(lambda: all(server.connections() <= 1 for _ in range(20)), 40)
    assert request(gateway, "/new", key).replayed and LOST not in gateway.log()


@pytest.mark.release
def test_listening_at_the_connection_limit_is_tried_ever_more_seldom(served, tally, key, server):
    server.sql("ALTER ROLE gateway CONNECTION LIMIT 1")
    gateway = served(uri_of(server, more="?connections=1"))
    recovers(gateway, key + "-up")
    began = time.monotonic()
    with Http1(gateway.port) as one, Http1(gateway.port) as duplicate:
        for client in (one, duplicate):
            client.send("/a?gate=limit", key)
        wait_until(lambda: server.log().count("too many connections") >= 3, 20)
        assert time.monotonic() - began >= 1 + 2
        tally.open("limit")
        assert one.read().body == duplicate.read().body


def test_a_connection_limit_refuses_no_request(served, key, server):
    server.sql("ALTER ROLE gateway CONNECTION LIMIT 1")
    gateway = served(uri_of(server))
    recovers(gateway, key)
    overload(gateway, server, key)
    settle(1)
    assert "too many connections" in gateway.log() and "cannot use the server" not in gateway.log()
    assert server.log().count("too many connections") == 1


@pytest.mark.release
def test_an_extra_connection_that_was_refused_is_tried_again_after_an_outage(served, key, server):
    """A restart can refuse one connection before the worker has seen the other one break."""
    server.sql("ALTER ROLE gateway CONNECTION LIMIT 1")
    gateway = served(uri_of(server))
    recovers(gateway, key)
    overload(gateway, server, key)
    server.refuse_connections()
    wait_until(lambda: "cannot use the server" in gateway.log())
    server.take_connections()
    recovers(gateway, key + "-back")
    with Http1(gateway.port) as one, Http1(gateway.port) as other, server.locking("idem.cells"):
        one.send("/a", key + "-3")
        wait_until_blocked(server)
        other.send("/a", key + "-4")
        wait_until(lambda: server.connections() == 2, 4, "a second connection")


@pytest.mark.release
def test_doctor_compares_the_workers_with_the_limits(served, key):
    server = Postgres("max_connections=20")
    server.need("idem")

    def finding(what=uri_of(server)):
        wait_until(lambda: server.sql("SELECT count(*) FROM pg_stat_activity WHERE datname IS NOT NULL") == str(workers + 1))
        line, = (line for line in idem("doctor", what, code=None).splitlines() if "max_connections allows 17" in line)
        return line

    workers = 0
    assert finding().startswith("ok") and "each worker needs 1 to 3 connections" in finding()
    uri = uri_of(server, more="?connections=1")
    gateways, workers = [served(uri) for _ in range(5)], 5
    for gateway in gateways:
        recovers(gateway, key)
    # A limit that busy workers can use up would leave nothing for the new workers of a reload.
    assert "5 workers need 5 to 10" in finding(uri) and "use up the connections that your application needs — ALTER ROLE gateway CONNECTION LIMIT 15" in finding(uri)
    assert "5 workers need 5 to 15" in finding() and "use up the connections that your application needs — lower connections=" in finding()
    server.sql("ALTER ROLE gateway CONNECTION LIMIT 9")
    assert finding().startswith("warning") and "too low for a reload" in finding()
    server.sql("ALTER ROLE gateway CONNECTION LIMIT 15")
    assert finding().startswith("ok") and finding(uri_of(server, who="owner")).startswith("ok")
    for gateway in gateways:
        gateway.stop()
    workers, conf = 0, pathlib.Path(gateway.path("nginx.conf"))
    conf.write_text(conf.read_text("utf-8").replace("worker_processes 1", "worker_processes 18"), "utf-8")
    assert finding(str(conf)).startswith("problem") and "18 workers need 18 to 36" in finding(str(conf))
    server.stop()


# Passwords


@pytest.mark.release
@pytest.mark.parametrize("hosts", [1, 2])
def test_a_refused_password_is_tried_ever_more_seldom(served, tally, key, server, hosts):
    server.sql("ALTER ROLE gateway PASSWORD 's3cret'")
    server.want_passwords()
    began = time.monotonic()
    gateway = served(uri_of(*[server] * hosts, who="gateway:wr0ng"))
    refuses(gateway, tally, key, "password authentication failed")
    wait_until(lambda: server.log().count("password authentication failed") >= 3 * hosts, 20)
    assert time.monotonic() - began >= 1 + 2
    server.sql("ALTER ROLE gateway PASSWORD 'wr0ng'")
    recovers(gateway, key)


def test_a_password_file_is_read_for_each_connection(served, tally, key, server, tmp_path):
    """As Kubernetes mounts a secret: readable by a group, behind a link that is replaced."""
    def rotate(password):
        secret = tmp_path / str(len(password))
        secret.write_text(password + "\n", "ascii")
        secret.chmod(0o440)
        (tmp_path / "next").symlink_to(secret)
        (tmp_path / "next").replace(tmp_path / "the secret")
        server.sql(f"ALTER ROLE gateway PASSWORD '{password}'")

    server.want_passwords()
    rotate("f1rst:%@ ")
    uri = uri_of(server, more=f"?password_file={tmp_path}%2Fthe%20secret")
    gateway = served(uri)
    works(gateway, tally, key)
    (tmp_path / "the secret").unlink()
    server.refuse_connections()
    server.take_connections()
    wait_until(lambda: request(gateway, "/a", key).status == 503)
    rotate("sec0nd")
    recovers(gateway, key + "-again")
    assert "exists" in idem("init", uri) and "is PostgreSQL" in idem("doctor", uri, code=None)
    assert "f1rst" not in gateway.log() and "sec0nd" not in gateway.log()


@pytest.mark.parametrize("uri, why", [
    ("postgres://gateway:s3cret@127.0.0.1:1/x?password_file=/dev/null", "give either a password or password_file"),
    ("postgres://127.0.0.1:1/x?password_file=secret", "give an absolute path"),
    ("postgres://127.0.0.1:1/x?password_file=/a%0", "as %25"),
    ("postgres://127.0.0.1:1/x?password_file=/a%00", "as %25"),
    ("postgres://127.0.0.1:1/x?password_file=/" + "a" * 5000, "too long"),
    ("postgres://127.0.0.1:1/x?password_file=/nowhere", "password_file=/nowhere: No such file"),
], ids=lambda text: text[-24:])
def test_a_wrong_password_file_is_refused(uri, why):
    idem("init", uri, code=None)
    assert idem.code != 0 and why in idem.said and "s3cret" not in idem.said


# Rights


def test_a_store_that_could_claim_but_not_record_executes_nothing(served, tally, key, server):
    server.sql("""CREATE ROLE maker; GRANT USAGE ON SCHEMA idem TO maker; GRANT ALL ON ALL FUNCTIONS IN SCHEMA idem TO maker;
        GRANT SELECT, INSERT, DELETE ON ALL TABLES IN SCHEMA idem TO maker;
        ALTER FUNCTION idem.swap OWNER TO maker; ALTER FUNCTION idem.swap_fast OWNER TO maker""")
    gateway = served(uri_of(server))
    refuses(gateway, tally, key, "may not UPDATE its table cells")
    server.sql("GRANT UPDATE ON idem.cells TO maker")
    recovers(gateway, key)


def test_a_role_that_may_not_list_works_and_is_told_what_it_misses(served, tally, key, server):
    server.sql("REVOKE ALL ON FUNCTION idem.list FROM gateway")
    gateway = served(uri_of(server))
    assert request(gateway, "/a", key).status == 200 and request(gateway, "/a", key).replayed
    assert "cannot check for lost data: permission denied" in gateway.log()


@pytest.mark.parametrize("function", ["pg_control_system", "pg_current_wal_lsn"])
def test_doctor_warns_of_a_server_that_hides_its_identity(served, tally, key, server, function):
    assert "identity" not in idem("doctor", uri_of(server), code=None)
    server.sql(f"REVOKE ALL ON FUNCTION {function} FROM PUBLIC")
    works(served(uri_of(server)), tally, key)
    line, = (line for line in idem("doctor", uri_of(server), code=None).splitlines() if "server's identity" in line)
    assert line.startswith("warning") and function in line


def test_a_database_owner_who_is_no_superuser_sets_it_up_through_a_pooler(served, tally, key, server, pooled):
    server.sql("CREATE ROLE renter LOGIN; ALTER DATABASE postgres OWNER TO renter")
    uri = uri_of(pooled(server, user="renter"), who="renter", more="?schema=rented")
    idem("init", uri, "--role", "gateway")
    server.sql("DROP FUNCTION rented.swap_many")
    assert "upgraded" in idem("init", uri, "--upgrade")
    gateway = served(uri_of(pooled(server), more="?schema=rented"))
    works(gateway, tally, key)
    assert "cannot" not in gateway.log() and "problem " not in idem("doctor", uri, code=None)


# Lost keys


def reconnect(gateway, server, key):
    server.sql("SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = 'gateway'")
    recovers(gateway, key)


@pytest.mark.release
def test_a_truncated_table_is_reported_while_requests_go_on(served, key, server):
    gateway = served(uri_of(server))
    recovers(gateway, key)
    reconnect(gateway, server, key + "-checked")
    server.sql("TRUNCATE idem.cells")
    wait_until(lambda: request(gateway, "/a", f"{key}-{time.monotonic()}").status == 200 and LOST in gateway.log(), 20)
    assert "the table was truncated or replaced" in gateway.log() and CHANGED not in gateway.log()


@pytest.mark.parametrize("synchronous", [False, True])
def test_a_failover_is_reported_if_it_loses_keys(served, key, server, synchronous):
    standby = Standby(server)
    if synchronous:
        server.wait_for_standby()
    else:
        server.lose_standbys()
    gateway = served(uri_of(server, standby))
    recovers(gateway, key)
    server.kill()
    standby.promote()
    recovers(gateway, key + "-after")
    assert (LOST in gateway.log()) != synchronous and CHANGED not in gateway.log()
    standby.stop()


@pytest.mark.release
def test_what_loses_nothing_or_is_meant_to_is_not_reported(served, key, server):
    gateway = served(uri_of(server))
    recovers(gateway, key)
    server.sql("VACUUM FULL idem.cells")
    reconnect(gateway, server, key + "-forgotten")
    idem("forget", "--store", uri_of(server), "--yes", key + "-forgotten")
    reconnect(gateway, server, key + "-kept")
    server.kill()
    server.start()
    recovers(gateway, key + "-restarted")
    assert LOST not in gateway.log() and CHANGED not in gateway.log()


@pytest.mark.release
@pytest.mark.parametrize("behind_a_pooler", [False, True])
def test_another_server_at_the_same_address_is_reported(served, key, server, pooled, behind_a_pooler):
    other = Postgres(own_identity=True)
    other.need("idem")
    pooler = behind_a_pooler and pooled(server)
    gateway = served(uri_of(pooler or server))
    recovers(gateway, key)
    if pooler:
        pooler.switch_to(other)
    else:
        server.kill()
        other.kill()
        other.port = server.port
        other.start()
    wait_until(lambda: CHANGED in gateway.log() and LOST in gateway.log(), 20)
    recovers(gateway, key + "-after")
    other.stop()
