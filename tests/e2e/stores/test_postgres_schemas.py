"""Schemas 2 and 3 are both supported, and each keeps the behaviour that it was released with."""
import contextlib
import pathlib
import uuid

import psycopg2
import pytest

from harness.client import Http1, request
from harness.gateway import NGINX
from harness.idem import idem
from harness.postgres import postgres
from harness.service import Service
from harness.status import LOCATION, status
from harness.wait import wait_until

pytestmark = pytest.mark.postgres_only

RELEASED = pathlib.Path(__file__).with_name("test_postgres_schemas.txt")
# Comments and layout do not count. These columns are the same in every version of PostgreSQL.
FUNCTIONS = r"""SELECT proname || '(' || oidvectortypes(proargtypes) || ') ' || left(md5(concat_ws('|',
        regexp_replace(regexp_replace(prosrc, '--[^\n]*', '', 'g'), '\s+', ' ', 'g'), pg_get_function_arguments(oid),
        pg_get_function_result(oid), provolatile, proisstrict, prosecdef, replace(proconfig::text, current_schema(), ''))), 16)
    FROM pg_proc WHERE pronamespace = current_schema()::regnamespace ORDER BY 1"""


@pytest.fixture
def service():
    backend = Service(postgres())
    backend.schema = "made_" + uuid.uuid4().hex
    yield backend
    backend.close()
    postgres().sql(f"DROP SCHEMA IF EXISTS {backend.schema} CASCADE")


def init(service, *words, **more):
    return idem("init", postgres().uri(service.schema, "owner"), *words, **more)


def version_of(service):
    return int(postgres().sql(f"SELECT {service.schema}.schema_version()"))


@pytest.fixture
def gateway_on(nginx, service):
    def start(version, http=""):
        init(service, "--schema-version", str(version), "--role", "gateway", "--service", "service")
        return nginx(f"""location / {{
            idempotency keys; idempotency_scope all; idempotency_in_doubt retry;
            proxy_set_header Idempotency-Claim $idempotency_claim; proxy_pass http://127.0.0.1:{service.port}; }}
            location /outer/ {{ idempotency keys; idempotency_scope all; proxy_pass http://127.0.0.1:$server_port/inner?$args; }}
            location /plain {{ idempotency keys; idempotency_scope all; proxy_pass http://127.0.0.1:{service.port}; }}
            {LOCATION}""", http=f"idempotency_store keys {postgres().uri(service.schema)} timeout=10s; {http}", workers=1)

    return start


def executions(gateway, service, script="status=500"):
    """For three tries of a request that its handler does not finish."""
    path = "/" + uuid.uuid4().hex
    for _ in range(3):
        request(gateway, f"{path}?{script}", path)
    return len(service.seen(path))


@pytest.mark.parametrize("script", ["status=500", "h=grpc-status:13"])
@pytest.mark.parametrize("fast_path", [True, False])
def test_a_failure_without_finish_is_replayed_until_the_schema_is_upgraded(gateway_on, service, script, fast_path):
    gateway = gateway_on(2)
    if not fast_path:
        postgres().sql(f"DROP FUNCTION {service.schema}.swap_fast")
    assert executions(gateway, service, script) == 1
    with Http1(gateway.port) as running:
        running.send(f"/running?gate=g&{script}", "running")
        wait_until(lambda: service.seen("/running"))
        init(service, "--upgrade")
        assert executions(gateway, service, script) == 3
        service.open("g")
        running.read()
    assert request(gateway, f"/running?gate=g&{script}", "running").replayed, "it was claimed on schema 2"


def test_schema_2_can_retry_a_failure_as_schema_3_does(gateway_on, service):
    gateway = gateway_on(2, "map $status $failed { ~^5 unknown; } idempotency_outcome $failed;")
    assert executions(gateway, service) == 3


@pytest.mark.parametrize("script", ["status=500", "drop=1", "sse=1"])
def test_on_schema_2_the_record_replaces_the_response(gateway_on, service, key, script):
    gateway = gateway_on(2)
    assert request(gateway, f"/a?finish=201&{script}", key).body == f"recorded 201 of {key}".encode()
    assert "is in doubt" not in gateway.log()
    service.open("sse")


def test_a_success_without_a_record_is_warned_of_on_schema_3(gateway_on, service):
    gateway = gateway_on(2)
    request(gateway, "/a", "on-2")
    init(service, "--upgrade")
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
def test_only_the_handler_that_does_not_finish_is_warned_of(gateway_on, path, script):
    gateway = gateway_on(3)
    for n in range(3):
        request(gateway, f"{path}?finish=201", f"finished-{n}")
    assert status(gateway)["scope_warnings"] == []
    (warning,) = wait_until(lambda: request(gateway, f"{path}?{script}", uuid.uuid4().hex) and status(gateway)["scope_warnings"])
    assert (warning["code"], warning["location"]) == ("no-record", "/")


def test_nothing_calls_schema_2_outdated(gateway_on, service):
    gateway = gateway_on(2)
    request(gateway, "/a?finish=201", "key")
    said = init(service) + idem("doctor", postgres().uri(service.schema), code=None) + gateway.log()
    assert "version 2" in said and "upgrade" not in said and "version 3" not in said


def functions(schema):
    return set(postgres().sql(f"SET search_path = {schema}; {FUNCTIONS}").splitlines())


@pytest.mark.parametrize("version", ["2", "3", None], ids=["2", "3", "newest"])
def test_released_functions_are_neither_changed_nor_overloaded(service, version):
    init(service, *(["--schema-version", version] if version else []))
    released = {line[2:] for line in RELEASED.read_text("ascii").splitlines() if line[0] == (version or "3")}
    names = {line.partition("(")[0] for line in released}
    found = functions(service.schema)
    new = {line for line in found if line.partition("(")[0] not in names}
    print("Not released yet:", *(f"{version_of(service)} {line}" for line in sorted(new)), sep="\n")
    assert found - new == released, "New SQL behaviour gets a new function name."


@pytest.mark.parametrize("way", ["printed", "from 1", "printed from 1"])
def test_every_way_to_schema_2_gives_the_same_functions(service, way):
    init(service, "--schema-version", "2")
    expected = functions(service.schema)
    postgres().sql(f"DROP SCHEMA {service.schema} CASCADE")
    if "from 1" in way:
        postgres().make_schema(service.schema, 1)
    printed = init(service, "--schema-version", "2", *["--upgrade"] * ("from 1" in way), *["--print"] * ("printed" in way))
    if "printed" in way:
        postgres().sql(printed)
    assert functions(service.schema) == expected and any(line.startswith("swap_fast") for line in expected)


def test_a_schema_of_another_version_than_the_one_asked_for_stays(service):
    init(service, "--schema-version", "2")
    init(service, "--schema-version", "2", "--upgrade", "--service", "service")
    init(service, "--schema-version", "3", code=1)
    assert "--upgrade" in idem.said and version_of(service) == 2
    init(service, "--upgrade")
    init(service, "--schema-version", "2", "--upgrade", code=1)
    assert "cannot be downgraded" in idem.said and version_of(service) == 3


def test_a_schema_version_that_cannot_be_created_is_refused(tmp_path):
    for version in ("1", "4", "", "2x", "two"):
        idem("init", "postgres:///x", "--print", "--schema-version", version, code=2)
        assert "must be 2 or 3" in idem.said
    idem("init", f"lmdb:{tmp_path}/keys", "--schema-version", "2", code=2)
    assert "only to PostgreSQL" in idem.said and not (tmp_path / "keys").exists()


def test_an_upgrade_says_what_services_must_change(service):
    init(service, "--schema-version", "2")
    for said in (init(service, "--upgrade", "--print")[:1000], init(service, "--upgrade")):
        assert all(word in said for word in ("::bytea", "backslashes", "confirm()", "idem.commit_timeout", "5xx", "restart"))


def test_an_upgrade_names_all_that_blocks_it(service):
    name = service.schema
    init(service, "--schema-version", "2", "--role", "gateway")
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
    postgres().sql(f"DROP TABLE {name}.leases")
    init(service, "--upgrade")
    assert version_of(service) == 3
