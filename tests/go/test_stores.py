"""Redis and PostgreSQL through Go's sockets, its TLS and pgx."""

import contextlib
import functools
import json
import os
import pathlib
import subprocess
import threading

import pytest

from harness.go_service import GO, HALTING, MODULE, SOURCES, GoService, GoWorker, find_environment
from harness.hosted import PASSWORD, WORKS, Hosted
from harness.job_workers import check_uris
from harness.logins import make_keys, start_postgres
from harness.outcomes import describe
from harness.ports import free_port
from harness.postgres import postgres
from harness.wait import wait_until
from harness.wire import Wire

pytestmark = pytest.mark.release
check = functools.partial(check_uris, GoWorker)
kinds = pytest.mark.parametrize("kind", ["postgres", "redis"])


@pytest.fixture(scope="module")
def keys():
    with make_keys() as directory:
        yield directory


@pytest.fixture(scope="module")
def postgres_logins(keys, request):
    return start_postgres(keys, request)


# ---- what is refused at once ----


def test_a_store_that_cannot_work_is_refused_by_open_with_its_fix(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    port = free_port()
    refusals = {
        f"lmdb:{tmp_path}": '"lmdb": unknown URI scheme; use redis://HOST or postgres://HOST/DATABASE',
        "mysql://me:s3cret@localhost": "use redis://HOST or postgres://HOST/DATABASE",
        f"localhost:{port}": "use redis://HOST",
        f"host=localhost port={port} user=me password=s3cret dbname=shop": "not a list of key=value",
        f"password='a s3cret' host=localhost port={port}": "write postgres://USER:PASSWORD@HOST",
        "user=me pass=s3cret": "not a list of key=value",
        "memory:": "Use Redis or PostgreSQL",
        "": "IDEM_STORE_URI",
        f"redis://:s3cret@localhost:{port}\0": "NUL",
        f"redis://localhost:{port}?key_file={tmp_path}/none": "No such file",
        f"redis://localhost:{port}?key_file={tmp_path}": "key_file",
        f"redis://localhost:{port}?key_file={tmp_path}/pipe": "key_file",
        f"rediss://:s3cret@localhost:{port}?ca={tmp_path}/none": "cannot use ca=",
        f"rediss://:s3cret@localhost:{port}?cert={tmp_path}/none&key={tmp_path}/none": "cannot use cert=",
        f"postgres://me:s3cret@localhost:{port}/shop?sslrootcert={tmp_path}/none": "the file is missing",
        f"postgres://me:s3cret@localhost:{port}/shop?sslcrl={tmp_path}/pipe": '"sslcrl" is not supported by pgx',
    }
    with GoWorker(KUBERNETES_SERVICE_HOST="somewhere") as worker:
        for uri, words in refusals.items():
            said = worker.ask("try_uri", uri)
            assert said.startswith("Open: idem: ") and words in said and PASSWORD not in said, said


# ---- logins ----


def test_pgx_takes_the_options_of_libpq(keys, postgres_logins):
    uri = postgres_logins[1]
    check({uri("require_auth=scram-sha-256"): WORKS,
           uri("channel_binding=require", "owner:s3cret"): "channel binding",
           uri("require_auth=scram-sha-256", "owner:s3cret"): "require_auth",
           uri("ssl_min_protocol_version=TLSv1.3&sslmode=require&keepalives_idle=5&gssencmode=disable"): WORKS,
           uri("ssl_max_protocol_version=TLSv1.1&sslmode=require"): "tls",
           uri("application_name=it%27s%20a%5C&sslmode=require"): WORKS,
           uri("sslmode=require", port=free_port()): "connection refused"}, HOME=keys)


def test_variables_and_service_files_complete_the_uri(keys, postgres_logins, tmp_path):
    port = postgres_logins[1]("").split(":")[-1].partition("/")[0]
    variables = {"PGHOST": "localhost", "PGPORT": port, "PGUSER": "gateway", "PGPASSWORD": "s3cret:é", "PGDATABASE": "postgres"}
    # Idem has its own limits, so it ignores that of libpq.
    check({"postgres://?schema=idem": WORKS}, **variables, PGSSLMODE="verify-full", PGSSLROOTCERT=f"{keys}/localhost", PGCONNECT_TIMEOUT="5s")
    check({"postgres://?schema=idem": "certificate verify failed"}, **variables, PGSSLMODE="verify-full", PGSSLROOTCERT=f"{keys}/service")
    shop = f"port={port}\nuser=gateway\npassword=s3cret:é\ndbname=postgres\n"
    (tmp_path / "services").write_text(f"[shop]\nhost=localhost\n{shop}[address]\nhostaddr=127.0.0.1\n{shop}"
                                       f"[both]\nhost=db.invalid\nhostaddr=127.0.0.1\n{shop}[named]\nhost=db.invalid\n{shop}", "utf-8")
    files = {"PGSERVICEFILE": f"{tmp_path}/services", "HOME": keys}
    check({"postgres://?service=shop": WORKS, "postgres://?service=both": WORKS, "postgres://?service=none": "unable to find service",
           "postgres://:s3cret@/?service=shop": "password authentication failed"}, **files)
    check({"postgres://?service=named": WORKS}, **files, PGHOSTADDR="127.0.0.1")
    check({"postgres://?service=address": "hostaddr also needs the parameter host"}, **files, PGHOST=str(tmp_path))
    check({"postgres://?schema=idem": WORKS}, **files, PGSERVICE="shop", PGUSER="another")  # The file precedes the variables.


@pytest.mark.parametrize("option, variable, value, words", [
    ("sslcrl", "PGSSLCRL", "/dev/null", "is not supported by pgx"),
    ("sslcrldir", "PGSSLCRLDIR", "/", "is not supported by pgx"),
    ("requirepeer", "PGREQUIREPEER", "postgres", "is not supported by pgx"),
    ("requiressl", "PGREQUIRESSL", "1", "is not supported by pgx"),
    ("gssencmode", "PGGSSENCMODE", "require", "is not supported by pgx"),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION", "TLSv1.4", "must be TLSv1.2 or TLSv1.3"),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION", "TLSv1.1", "tls"),
    ("require_auth", "PGREQUIREAUTH", "md5", "require_auth"),
])
def test_a_check_of_the_server_is_never_dropped(postgres_logins, tmp_path, option, variable, value, words):
    uri = postgres_logins[1]("sslmode=require")
    (tmp_path / "services").write_text(f"[plain]\nsslsni=1\n[checking]\n{option}={value}\n")
    files = {"PGSERVICEFILE": f"{tmp_path}/services", "HOME": str(tmp_path)}
    check({f"{uri}&service=plain": WORKS, f"{uri}&{option}={value}": words, f"{uri}&service=checking": words}, **files)
    check({uri: words, f"{uri}&service=plain": words}, **files, **{variable: value})


def test_the_default_list_of_revoked_certificates_is_not_ignored(keys, postgres_logins, tmp_path):
    uri = postgres_logins[1]
    (tmp_path / ".postgresql").mkdir()
    (tmp_path / ".postgresql/root.crl").touch()
    check({uri(f"sslmode=verify-full&sslrootcert={keys}/localhost"): "root.crl", uri("sslmode=require"): WORKS}, HOME=str(tmp_path))


# ---- hosted databases ----


@kinds
def test_the_urls_of_gos_clients_work(kind):
    with Hosted(kind) as hosted:
        if kind == "postgres":
            of_go = {hosted.uri("&pool_max_conns=10&pool_min_conns=1&pool_max_conn_lifetime=1h30m&default_query_exec_mode=simple_protocol"): WORKS,
                     hosted.uri("&statement_cache_capacity=0&binary_parameters=yes&search_path=shop&TimeZone=UTC"): WORKS}
        else:
            of_go = {hosted.uri("&dial_timeout=3s&read_timeout=6s&max_retries=2&pool_size=10&protocol=3&client_name=shop"): WORKS,
                     hosted.url("skip_verify=true"): WORKS,
                     hosted.url("skip_verify=false"): hosted.untrusted}
        check(of_go, HOME=hosted.directory)


@kinds
def test_a_silent_server_is_given_up_after_connect_timeout_or_with_the_context(kind):
    with Hosted(kind) as hosted, GoWorker() as worker:
        hosted.wire.is_awake.clear()
        said = worker.ask("try_uri", hosted.uri("&connect_timeout=2"), "ready")
        assert "the store is not ready" in said and ("raise connect_timeout" if kind == "postgres" else "in time") in said
        assert worker.ask("open_store", hosted.uri()) == WORKS
        assert worker.ask("ready", 100) == "idem: the store has not answered: context deadline exceeded"
        hosted.wire.is_awake.set()
        assert worker.ask("ready") == WORKS


def has_unsent_bytes(port):
    """Whether a client of that port has a backlog. The receiver's queue does not tell, because it can be full with few bytes."""
    rows = [line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()[1:]]
    return any(int(row[2].partition(":")[2], 16) == port and int(row[4].partition(":")[0], 16) > 30_000 for row in rows)


class CloggingWire(Wire):
    """Stops reading within the first large record. A frozen server could instead stop at a periodic statement before it."""

    def __init__(self, port):
        self.has_clogged, self.may_go_on = threading.Event(), threading.Event()
        super().__init__(port)

    def _hear(self, source, late):
        heard = 0
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                late.put((0, data))
                heard += len(data)
                if heard > 200_000:
                    self.has_clogged.set()
                    self.may_go_on.wait()
        late.put((0, b""))


@kinds
def test_a_large_record_passes_a_full_socket_with_and_without_tls(kind):
    with Hosted(kind) as hosted, GoWorker() as worker:
        plain = hosted.url("sslmode=disable") if kind == "postgres" else hosted.url("prefix=a").replace("rediss:", "redis:")
        for order, uri, port in [("tls", hosted.uri(), hosted.wire.to), ("plain", plain, hosted.server.port)]:
            wire = hosted.ends.enter_context(contextlib.closing(CloggingWire(port)))
            uri = uri.replace(f":{hosted.wire.port}/", f":{wire.port}/")
            assert worker.ask("open_store", uri + "&timeout=20s") == WORKS
            assert worker.ask("ship_large", order, 6 << 20) == "working"  # Linux buffers up to 4 MB for a sender.
            worker.send("go on")
            wait_until(lambda wire=wire: wire.has_clogged.is_set() and has_unsent_bytes(wire.port), 60, "a full socket")
            wire.may_go_on.set()
            assert worker.read() is True
            assert not [text for text in worker.ask("list_warnings") if "appendonly" not in text]  # A second try would hide a fault.


# ---- outages ----


def test_an_abandoned_statement_is_cancelled():
    with Hosted("postgres") as hosted, GoWorker() as worker:
        worker.ask("open_store", hosted.uri("&timeout=1s"))
        assert worker.ask("settle", ["before"], 1) == [1]
        # Unlike a lock, this sleep does not end at Idem's lock_timeout.
        hosted.server.sql("""CREATE FUNCTION idem.slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(600); RETURN NULL; END';
            CREATE TRIGGER is_slow BEFORE INSERT ON idem.cells EXECUTE FUNCTION idem.slow()""")
        assert worker.ask("ship", "blocked", "too early") == "store-unavailable"
        wait_until(lambda: hosted.server.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == "0", what="the cancellation")
        hosted.server.sql("DROP TRIGGER is_slow ON idem.cells")
        assert worker.ask("settle", ["blocked"], 2) == [2]


# ---- the schema ----


def test_init_makes_a_schema_once_however_many_call_it(key):
    uri = postgres().uri("s" + key[:8], "owner") + "&timeout=10s"
    with GoWorker() as worker:
        said = worker.ask("try_uri", uri, "ready")
        assert "the store is not ready" in said and "idem init" in said, said
        assert '"go run idem.invalid/middleware/idem/cmd/idem-middleware init"' in said, said
        assert worker.ask("init", uri, 6) == WORKS
        worker.ask("open_store", uri)
        assert [worker.ask("ready"), worker.ask("ship", key, 1)] == [WORKS, 1]
        assert worker.ask("init", uri, 1) == WORKS
        assert worker.ask("ship", key, 2) == 1
    assert postgres().sql(f"SELECT count(*) FROM s{key[:8]}.cells") == "1"


def test_init_says_why_it_cannot_make_a_schema(key, tmp_path):
    name = "s" + key[:8]
    with GoWorker() as worker:
        for uri, words in {
            postgres().uri(name): "permission denied",
            f"postgres://me:s3cret@/shop?host={tmp_path}": "no such file or directory",
            f"postgres://me:s3cret@/shop?host={tmp_path}&sslcrl=a": "is not supported by pgx",
            f"redis://:s3cret@localhost:{free_port()}": "postgres://",
            f"host={tmp_path} password=s3cret": "postgres://",
            "memory:": "postgres://",
            "": "postgres://",
        }.items():
            said = worker.ask("init", uri, 1)
            assert said.startswith("idem: ") and words in said and PASSWORD not in said, said
        assert worker.ask("init", postgres().uri(name, "owner"), 1, -1) == "idem: context deadline exceeded"
    assert postgres().sql(f"SELECT count(*) FROM pg_namespace WHERE nspname = '{name}'") == "0"


def test_init_ends_with_its_context_while_the_server_is_silent():
    with Hosted("postgres") as hosted, GoWorker() as worker:
        hosted.wire.is_awake.clear()
        assert worker.ask("init", hosted.uri("&connect_timeout=600", "owner"), 2, 300).count("idem: context deadline exceeded") == 2


# ---- a trap ----


class TrappingService(GoService):
    """Its engine traps when it hashes a long row of tildes."""

    def prepare(self):
        environment, source, switch = find_environment(), MODULE.resolve() / "internal/engine/imports.go", "\tswitch kind {\n"
        trap = 'if size >= 4000 && string(i.view(data+size/2, 8)) == "~~~~~~~~" { return 0 }\n'
        (self.directory / "imports.go").write_text(source.read_text().replace(switch, trap + switch))
        (self.directory / "overlay").write_text(json.dumps({"Replace": {str(source): f"{self.directory}/imports.go"}}))
        subprocess.run([GO, "build", "-race", "-overlay", self.directory / "overlay", "-o", self.directory / "service", "./service"],
                       cwd=SOURCES, env=environment, check=True)
        return [self.directory / "service"], {**os.environ, **HALTING}


@pytest.mark.parametrize("store", ["postgres"])
def test_a_trap_refuses_requests_and_the_next_request_opens_the_store_again(uri, key, tmp_path, request):
    service = TrappingService(tmp_path, "go", uri, options={"lease": "1s"}, caller="user").start()
    request.addfinalizer(service.stop)
    assert describe(service.post("/a", f"done-{key}")) == "201"
    with service.send("/a?gate", f"running-{key}") as running:
        wait_until(lambda: service.count() == 2)
        for _ in range(2):
            assert describe(service.post("/a", f"trapping-{key}", body=b"~" * 4000)) == "503 store-unavailable"
            assert describe(service.post("/a", f"done-{key}")) == "201 replayed"
        service.open()
        assert describe(running.read()) == "502 outcome-unknown"
    assert describe(service.post("/a?gate", f"running-{key}")) == "409 outcome-unknown"
    assert describe(service.post("/a", f"trapping-{key}")) == "201" and service.count() == 3
    assert "the engine has crashed" in service.said()
    service.process.terminate()
    assert service.process.wait(30) == 0
