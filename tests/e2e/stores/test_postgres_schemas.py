"""An outdated PostgreSQL schema is refused until it is upgraded, while every revision of the current one works."""
import contextlib
import shutil
import subprocess
import uuid
from concurrent.futures import ThreadPoolExecutor

import psycopg2
import pytest

from harness.client import request
from harness.gateway import MODULE, NGINX
from harness.idem import idem
from harness.ports import free_port
from harness.postgres import SCHEMA, postgres
from harness.service import Service
from harness.status import LOCATION, status
from harness.wait import wait_until

pytestmark = pytest.mark.postgres_only

CATALOG = """SET search_path = {schema};
    SELECT pg_get_functiondef(oid), proowner::regrole, ARRAY(SELECT unnest(coalesce(proacl, acldefault('f', proowner)))::text ORDER BY 1)
    FROM pg_proc WHERE pronamespace = '{schema}'::regnamespace ORDER BY 1;
    SELECT relname, relkind, relpersistence, reloptions, relowner::regrole, relacl, pg_get_viewdef(c.oid), pg_get_indexdef(c.oid),
        ARRAY(SELECT (attname, format_type(atttypid, atttypmod), attnotnull) FROM pg_attribute WHERE attrelid = c.oid ORDER BY attnum),
        ARRAY(SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = c.oid ORDER BY 1),
        ARRAY(SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE tgrelid = c.oid ORDER BY 1)
    FROM pg_class c WHERE relnamespace = '{schema}'::regnamespace ORDER BY 1;
    SELECT nspacl FROM pg_namespace WHERE nspname = '{schema}'"""

# Each older schema is a version, or what version 3 lacked.
NO_RIDERS = "DROP FUNCTION swap_many, claim_one;"
NO_INDEX_PAGES = "DROP FUNCTION update_doubts, page_doubts;"
NO_SWAP_ONE = NO_RIDERS + "DROP TYPE swapped_one CASCADE;"
NO_INDEX = NO_INDEX_PAGES + """DROP FUNCTION doubt_index_state, sync_doubts, search_doubts, list_doubts;
    DROP TABLE doubt_keys, doubt_heartbeats, doubt_index;"""
OLDER = {
    "version 2": 2,
    "version 1": 1,
    "no riders": NO_RIDERS,
    "no riders and no index pages": NO_RIDERS + NO_INDEX_PAGES,
    "only swap_fast": NO_SWAP_ONE + NO_INDEX,
    "neither fast path nor index": NO_SWAP_ONE + NO_INDEX + "DROP FUNCTION swap_fast;",
    "no index": NO_INDEX,
}
REFUSAL = "is outdated: run idem init --upgrade as its owner"


@pytest.fixture
def service():
    backend = Service(postgres())
    backend.schema = "made_" + uuid.uuid4().hex
    yield backend
    backend.close()
    postgres().sql(f"DROP SCHEMA IF EXISTS {backend.schema}, {backend.schema}_new CASCADE")


def init(service, *words, **more):
    return idem("init", postgres().uri(service.schema, "owner"), *words, **more)


def create(service):
    init(service, "--role", "gateway", "--service", "service")


def degrade(schema, older, *words):
    if isinstance(OLDER[older], int):
        postgres().downgrade(schema, OLDER[older], *words)
    else:
        postgres().sql(f"SET search_path = {schema}; {OLDER[older]}")


def catalog(schema):
    return postgres().sql(CATALOG.format(schema=schema)).replace(schema, "NAME")


def version_of(service):
    return int(postgres().sql(f"SELECT {service.schema}.schema_version()"))


@pytest.fixture
def start_gateway(nginx, service):
    def start():
        return nginx(f"""location / {{
            idempotency keys; idempotency_scope shared; idempotency_in_doubt retry;
            proxy_set_header Idempotency-Claim $idempotency_claim; proxy_pass http://127.0.0.1:{service.port}; }}
            location /outer/ {{ idempotency keys; idempotency_scope shared; proxy_pass http://127.0.0.1:$server_port/inner?$args; }}
            location /plain {{ idempotency keys; idempotency_scope shared; proxy_pass http://127.0.0.1:{service.port}; }}
            {LOCATION}""", http=f"idempotency_store keys {postgres().uri(service.schema)} timeout=10s;", workers=1)

    return start


@pytest.mark.parametrize("script", ["status=500", "h=grpc-status:13"])
def test_a_failure_without_finish_is_retried(start_gateway, service, key, script):
    create(service)
    gateway = start_gateway()
    for _ in range(3):
        request(gateway, f"/a?{script}", key)
    assert len(service.seen("/a")) == 3


def test_a_success_without_a_record_is_warned_of(start_gateway, service):
    create(service)
    gateway = start_gateway()
    for n, target in enumerate(["/plain", "/a?finish=201", "/a?status=402", "/a?status=500", "/a?status=302", "/a?h=grpc-status:5",
                                "/a?h=Idempotency-Outcome:not-executed"]):
        request(gateway, target, f"harmless-{n}")
    assert status(gateway)["scope_warnings"] == []
    for key in ("first", "second"):
        request(gateway, "/a?finish=201&end=rollback", key)
    (warning,) = status(gateway)["scope_warnings"]
    assert (warning["code"], warning["location"]) == ("no-record", "/")
    (line,) = [line for line in gateway.log().splitlines() if "can execute a request twice" in line]
    for text in (line, idem("doctor", gateway.path("nginx.conf"), "--nginx", NGINX, code=None),
                 idem("doctor", f"http://127.0.0.1:{gateway.port}/idem/")):
        assert 'location "/"' in text and warning["problem"] in text and warning["cure"] in text and "are not identified reliably" not in text


@pytest.mark.parametrize("script", ["status=200", "status=303", "len=3000000"])
@pytest.mark.parametrize("path", ["/a", "/outer/"])
def test_only_the_handler_that_does_not_finish_is_warned_of(start_gateway, service, path, script):
    create(service)
    gateway = start_gateway()
    for n in range(3):
        request(gateway, f"{path}?finish=201", f"finished-{n}")
    assert status(gateway)["scope_warnings"] == []
    (warning,) = wait_until(lambda: request(gateway, f"{path}?{script}", uuid.uuid4().hex) and status(gateway)["scope_warnings"])
    assert (warning["code"], warning["location"]) == ("no-record", "/")


def test_the_functions_that_nothing_calls_are_not_demanded(start_gateway, service, key):
    create(service)
    postgres().sql(f"DROP FUNCTION {service.schema}.swap_fast, {service.schema}.list_doubts")
    gateway = start_gateway()
    assert [request(gateway, "/plain", key).replayed for _ in range(2)] == [False, True]
    assert "exists, version 3" in init(service, "--role", "gateway")
    assert "--upgrade" not in idem("doctor", postgres().uri(service.schema))


def set_revision(service, column):
    postgres().sql(f"CREATE OR REPLACE FUNCTION {service.schema}.schema_version() RETURNS integer LANGUAGE sql IMMUTABLE AS 'SELECT 3 AS {column}'")


def test_an_older_revision_works_and_its_upgrade_is_named(start_gateway, service, key):
    create(service)
    current = catalog(service.schema)
    set_revision(service, "unnamed")
    assert request(start_gateway(), "/plain", key).status == 200
    assert "run init --upgrade as its owner" in init(service).splitlines()[0]
    (line,) = [line for line in idem("doctor", postgres().uri(service.schema)).splitlines() if "functions of an older Idem" in line]
    assert line.startswith("warning")

    assert init(service, "--upgrade").startswith("upgraded")
    assert catalog(service.schema) == current
    assert "--upgrade" not in init(service) + idem("doctor", postgres().uri(service.schema))


def test_replicas_can_upgrade_and_grant_at_once(service):
    create(service)
    for _ in range(3):
        set_revision(service, "unnamed")
        with ThreadPoolExecutor(6) as pool:
            runs = [pool.submit(init, service, "--upgrade", "--role", "gateway", "--timeout", "60s") for _ in range(6)]
        assert all("exists, version 3" in run.result() for run in runs)


@pytest.mark.parametrize("words", [["--upgrade"], ["--role", "gateway"]], ids=["upgrade", "grant"])
def test_init_outlasts_a_grant_that_takes_no_lock(service, words):
    """As that of Idem 0.14, or of an administrator."""
    create(service)
    set_revision(service, "unnamed")
    with (ThreadPoolExecutor() as pool,
          contextlib.closing(psycopg2.connect(host=postgres().dir, port=postgres().port, user="owner", dbname="postgres")) as other):
        other.cursor().execute(f"GRANT EXECUTE ON FUNCTION {service.schema}.sweep TO service")
        run = pool.submit(init, service, *words, "--timeout", "60s")
        wait_until(lambda: postgres().sql(f"SELECT count(*) FROM pg_stat_activity WHERE {other.get_backend_pid()} = ANY (pg_blocking_pids(pid))") == "1")
        other.commit()
        run.result()


def test_a_new_revision_waits_for_no_reader_and_needs_the_owner(service):
    create(service)
    set_revision(service, "unnamed")
    idem("init", postgres().uri(service.schema), "--upgrade", code=3)
    assert "the store still works" in idem.said
    with postgres().holding(f"LOCK {service.schema}.cells_readable IN ACCESS SHARE MODE"):
        assert init(service, "--upgrade", "--timeout", "2s").startswith("upgraded")


def test_a_newer_revision_works_and_is_never_replaced(start_gateway, service, key):
    create(service)
    set_revision(service, "revision_999")
    newer = catalog(service.schema)
    assert request(start_gateway(), "/plain", key).status == 200
    assert init(service, "--upgrade") == f'the schema "{service.schema}" exists, version 3\n'
    postgres().sql(init(service, "--upgrade", "--print", "--single-statement"))
    with pytest.raises(subprocess.CalledProcessError) as raised:
        postgres().sql(init(service, "--upgrade", "--print"))
    assert "has revision 999, which is newer than this file" in raised.value.stderr
    assert catalog(service.schema) == newer


@pytest.mark.parametrize("older", OLDER)
@pytest.mark.ci
def test_an_older_schema_executes_nothing_until_it_is_upgraded(start_gateway, service, older):
    create(service)
    gateway = start_gateway()
    first = request(gateway, "/plain", "kept")
    gateway.stop()
    degrade(service.schema, older)

    gateway.start()
    for key in ("kept", "new"):
        assert request(gateway, "/plain", key).status == 503
    assert REFUSAL in gateway.log() and len(service.seen("/plain")) == 1
    assert REFUSAL in idem("doctor", postgres().uri(service.schema), code=3)
    init(service, "--role", "gateway", code=1)
    assert "is outdated: run init --upgrade as its owner" in idem.said

    assert init(service, "--upgrade").startswith("upgraded")
    wait_until(lambda: request(gateway, "/plain", "kept").replayed)
    assert request(gateway, "/plain", "kept").same_as(first)
    assert request(gateway, "/plain", "new").status == 200 and len(service.seen("/plain")) == 2


@pytest.mark.parametrize("way, older", [*(("init", older) for older in OLDER),
                                        *((way, "version 2") for way in ("printed", "single statement", "psql"))])
@pytest.mark.ci
def test_an_upgrade_gives_the_catalog_of_a_new_schema(service, tmp_path, way, older):
    """The schema's owner is no superuser, and another role upgrades it."""
    old, new, maker = service.schema, f"{service.schema}_new", f"maker_{uuid.uuid4().hex}"
    postgres().sql(f"CREATE ROLE {maker}; GRANT CREATE ON DATABASE postgres TO {maker}")
    as_maker = "-c", f"SET ROLE {maker}"
    for schema in (old, new):  # Version 1 had no services.
        postgres().make_schema(schema, 3, *as_maker, *["-v", "service=service"] * (older != "version 1"))
    degrade(old, older, *as_maker)
    assert catalog(old) != catalog(new)
    if way == "init":
        init(service, "--upgrade")
    elif way == "psql":
        shutil.copy(SCHEMA, tmp_path / "postgres.sql")
        installed = shutil.copy(SCHEMA.replace("schema.sql", "upgrade.sql"), tmp_path / "postgres-upgrade.sql")
        postgres().psql("-v", f"schema={old}", "-f", installed)
    else:
        postgres().sql(init(service, "--upgrade", "--print", *["--single-statement"] * (way != "printed")))
    assert catalog(old) == catalog(new)


def test_an_upgrade_keeps_public_rights_and_the_applications_functions(service):
    name = service.schema
    postgres().make_schema(name, 2)
    postgres().sql(f"""GRANT EXECUTE ON FUNCTION {name}.swap, {name}.finish(text, bytea) TO PUBLIC;
        CREATE FUNCTION {name}.list() RETURNS integer RETURN 1""")
    init(service, "--upgrade")
    public = postgres().sql(f"""SELECT string_agg(proname || '/' || pronargs, ' ') FROM pg_proc
        WHERE pronamespace = '{name}'::regnamespace AND has_function_privilege('public', oid, 'EXECUTE')""").split()
    assert {"swap/14", "swap_many/15", "finish/2", "list/0"} <= set(public) and not {"list/3", "check_claim/3"} & set(public)


@pytest.mark.parametrize("older", ["version 2", "neither fast path nor index"])
def test_an_upgrade_waits_for_no_writer(service, older):
    """If it waited for a service's transaction, all gateways would queue behind it."""
    name = service.schema
    create(service)
    degrade(name, older)
    views = [f"{name}.current_cells"] * (older != "version 2")
    with postgres().holding(f"LOCK {', '.join([f'{name}.cells', *views])} IN ROW EXCLUSIVE MODE"):
        init(service, "--upgrade")


def test_replicas_can_upgrade_at_once(service):
    waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE '%{}%'".format(service.schema)
    postgres().make_schema(service.schema, 2, "-v", "service=service")
    postgres().make_schema(f"{service.schema}_new", 3, "-v", "service=service")
    with ThreadPoolExecutor() as pool, postgres().locking(f"{service.schema}.cells_readable"):
        upgrades = [pool.submit(init, service, "--upgrade", "--timeout", "60s") for _ in range(3)]
        wait_until(lambda: postgres().sql(waiting) == "3", 30)
    assert all("exists, version 3" in upgrade.result() for upgrade in upgrades)
    assert catalog(service.schema) == catalog(f"{service.schema}_new")


def test_the_check_of_a_gateway_refuses_only_a_schema_that_does_not_fit(service):
    def check(uri, code):
        idem("serve", "--upstream", f"http://127.0.0.1:{service.port}", "--listen", f"127.0.0.1:{free_port()}", "--store", uri,
             "--nginx", NGINX, "--module", MODULE, "--check", code=None)
        assert idem.code == code, idem.said
        return idem.said

    uri = postgres().uri(service.schema)
    assert "schema was not checked" in check("postgres:///postgres?host=/nowhere", 0)
    assert "schema" not in check(uri, 0)
    create(service)
    assert "schema" not in check(uri, 0)
    degrade(service.schema, "no riders")
    assert REFUSAL in check(uri, 3)
    postgres().sql(f"CREATE OR REPLACE FUNCTION {service.schema}.schema_version() RETURNS integer RETURN 4")
    assert "upgrade Idem" in check(uri, 3)


def test_an_upgrade_says_what_services_must_change(service):
    postgres().make_schema(service.schema, 2)
    for said in (init(service, "--upgrade", "--print")[:1000], init(service, "--upgrade")):
        assert all(word in said for word in ("::bytea", "backslashes", "confirm()", "idem.commit_timeout", "5xx", "restart"))


def test_an_upgrade_names_all_that_blocks_it(service):
    name = service.schema
    postgres().make_schema(name, 2)
    postgres().sql(f"""CREATE FUNCTION {name}.pay(claim text) RETURNS void BEGIN ATOMIC SELECT {name}.finish(claim, 201, NULL, NULL); END;
        CREATE VIEW {name}.finished AS SELECT {name}.finish('', '')::text;
        CREATE VIEW {name}.harmless AS SELECT * FROM {name}.cells_readable""")
    idem("init", postgres().uri(name), "--upgrade", code=3)
    assert "administrator" in idem.said and "blocked" not in idem.said
    assert "::bytea" in init(service, "--upgrade", code=3) and "administrator" not in idem.said
    assert f"function {name}.pay(pg_catalog.text) depends on finish()" in idem.said and f"view {name}.finished depends on" in idem.said
    assert "harmless" not in idem.said and version_of(service) == 2
    postgres().sql(f"DROP FUNCTION {name}.pay; DROP VIEW {name}.finished")
    with contextlib.closing(psycopg2.connect(host=postgres().dir, port=postgres().port, user="owner", dbname="postgres")) as reader:
        reader.cursor().execute(f"SELECT FROM {name}.cells_readable")
        init(service, "--upgrade", "--timeout", "1s", code=3)
        assert f"pid {reader.get_backend_pid()} has a lock on cells_readable" in idem.said and "raise --timeout" in idem.said
    postgres().sql(f"CREATE TABLE {name}.leases ()")
    init(service, "--upgrade", code=3)
    assert '"leases" already exists' in idem.said and "rename or drop" in idem.said and version_of(service) == 2
    postgres().sql(f"DROP TABLE {name}.leases; CREATE FUNCTION {name}.finish(text, integer, jsonb, text) RETURNS boolean RETURN true")
    init(service, "--upgrade", code=3)
    assert '"finish(text, integer, jsonb, text)" already exists' in idem.said
    postgres().sql(f"DROP FUNCTION {name}.finish(text, integer, jsonb, text)")
    init(service, "--upgrade")
    assert version_of(service) == 3
