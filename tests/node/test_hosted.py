"""The way from localhost to a hosted database, with both engines."""
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile

import pytest

from harness.clock import Clock
from harness.gateway import freeze, settle
from harness.hosted import PASSWORD, WORKS, Hosted, make_certificate
from harness.node import WASM, run_node
from harness.postgres import Postgres
from jobs import consume

pytestmark = pytest.mark.release

engines = pytest.mark.parametrize("engine", [{}, WASM], ids=["addon", "wasm"])
kinds = pytest.mark.parametrize("kind", ["postgres", "redis"])

USES = {
    "ready": "idem.ready()",
    "list": "idem.list().next()",
    "job": 'idem.once({ scope: "orders", key: crypto.randomUUID() }, () => sleep(500))',
}


def use(uris, environment, what="job", before="", flags=()):
    """Opens each URI for one use. Returns WORKS for it, or all that Idem has said. A warning about the store is a failure."""
    return json.loads(run_node(*flags, "-e", """
      const { setTimeout: sleep } = require("node:timers/promises");
      const said = [], results = [];
      diagnostics_channel.subscribe("idem:warning", ({ code, message }) => code === "store" && !message.includes("appendonly") && said.push(message));
      %s
      (async () => {
        for (const store of JSON.parse(process.env.URIS)) {
          said.length = 0;
          const idem = require("idem-middleware").createIdem({ store, ttl: "1d", scope() {} });
          await %s.catch((error) => said.push(util.inspect(error)));
          results.push(said.join() || process.env.WORKS);
          await idem.close();
        }
        console.log(JSON.stringify(results));
      })();""" % (before, USES[what]), URIS=json.dumps(list(uris)), WORKS=WORKS, **environment))


def check(expected, environment, **more):
    results = use([uri + "&timeout=20s" for uri in expected], environment, **more)
    assert not {uri: result for (uri, words), result in zip(expected.items(), results, strict=True) if words not in result or PASSWORD in result}


def init(uri, environment):
    return run_node("-e", 'require("idem-middleware").Idem.init(process.env.URI, {}).then(console.log)', URI=uri, **environment)


# ---- opening ----

@engines
@kinds
@pytest.mark.parametrize("what", USES)
def test_the_first_use_waits_for_a_server_that_wakes_from_zero(kind, what, engine):
    with Hosted(kind) as hosted:
        hosted.wire.sleep(6 if what == "list" else 3)
        assert use([hosted.uri()], engine, what) == [WORKS]


@engines
def test_a_distant_postgres_works(engine):
    with Hosted("postgres") as hosted:
        hosted.wire.delay = 0.1
        for what in USES:
            assert use([hosted.uri()], engine, what) == [WORKS]


@engines
def test_init_waits_for_a_server_that_wakes_from_zero(engine):
    with Hosted("postgres") as hosted:
        hosted.wire.sleep(3)
        assert 'created the schema "fresh"' in init(hosted.uri("&schema=fresh", "owner"), engine)


@engines
@kinds
def test_a_silent_server_is_given_up_after_connect_timeout(kind, engine):
    with Hosted(kind) as hosted:
        hosted.wire.sleep(8)  # the default would wait for it
        result, = use([hosted.uri("&connect_timeout=2")], engine, "ready")
        assert "the store is not ready" in result and ("raise connect_timeout" if kind == "postgres" else "in time") in result


# ---- the application's own URL ----

@engines
@kinds
def test_the_urls_of_other_clients_work(kind, engine):
    with Hosted(kind) as hosted:
        check(hosted.list_other_urls(), {**engine, "HOME": hosted.directory})


@engines
@pytest.mark.parametrize("schema", ["idem", "public"])
def test_a_transaction_records_in_the_schema_that_public_means(engine, schema, request):
    server = Postgres()
    request.addfinalizer(server.stop)
    if schema == "public":
        server.sql("DROP SCHEMA public")
    server.need(schema)
    assert consume(server.uri("public", "owner") + "&timeout=20s", """
      const transaction = new (require("pg").Pool)({ connectionString: process.env.STORE });
      return [await job("k", () => "first", { transaction }), await job("k", () => "second", { transaction })];""", **engine) == ["first", "first"]
    assert server.cells(schema)


# ---- trust ----

@engines
@kinds
def test_a_server_that_node_trusts_is_trusted_unless_the_uri_names_a_file(kind, engine):
    with Hosted(kind) as hosted:
        other = make_certificate(hosted.directory, "other")
        environment = {**engine, "HOME": hosted.directory}
        check({hosted.verified(): hosted.untrusted}, environment)
        check({hosted.verified(): WORKS,
               hosted.verified(host="127.0.0.1"): "certificate",
               hosted.verified() + ("&sslrootcert=" if kind == "postgres" else "&ca=") + other: hosted.untrusted},
              {**environment, "NODE_EXTRA_CA_CERTS": hosted.certificate})

        digest = subprocess.check_output(["openssl", "x509", "-noout", "-hash", "-in", hosted.certificate], text=True).strip()
        os.symlink(hosted.certificate, f"{hosted.directory}/{digest}.0")
        check({hosted.verified(): WORKS}, {**environment, "SSL_CERT_DIR": hosted.directory}, flags=["--use-openssl-ca"])
        if run_node("-p", "typeof tls.setDefaultCACertificates") == "function\n":
            check({hosted.verified(): WORKS}, environment, before=f'tls.setDefaultCACertificates([fs.readFileSync("{hosted.certificate}")]);')


@engines
def test_nodes_authorities_replace_no_check_of_libpq(engine):
    with Hosted("postgres") as hosted:
        environment = {**engine, "HOME": hosted.directory, "NODE_EXTRA_CA_CERTS": hosted.certificate}
        check({hosted.url("sslrootcert=system"): WORKS,
               hosted.url("sslaccept=strict"): WORKS,
               hosted.url("sslmode=verify-ca"): "root certificate"}, environment)
        check({hosted.url("sslrootcert=system"): hosted.untrusted}, {**environment, "NODE_EXTRA_CA_CERTS": ""})
        assert "exists" in init(hosted.verified(who="owner"), environment)

        other = make_certificate(hosted.directory, "other")
        check({hosted.verified(): hosted.untrusted}, {**environment, "PGSSLROOTCERT": other})
        pathlib.Path(hosted.directory, ".postgresql").mkdir()
        shutil.copy(other, f"{hosted.directory}/.postgresql/root.crt")
        check({hosted.verified(): hosted.untrusted}, environment)


# ---- a frozen process ----

@pytest.fixture
def shared_directory():
    """PostgreSQL runs as another user, who cannot reach tmp_path."""
    with tempfile.TemporaryDirectory() as directory:
        yield directory


@engines
@kinds
@pytest.mark.parametrize("is_dropped", [True, False], ids=["dropped", "kept"])
def test_the_first_request_after_a_thaw_is_served(start, kind, engine, is_dropped):
    with Hosted(kind) as hosted:
        service = start(hosted.uri("&connections=1" * (kind == "postgres")), environment=engine)  # a second one would hide the fault
        first = service.post("/a", "before")
        assert first.status == 201
        freeze(service.process.pid)
        if is_dropped:
            hosted.wire.forget_connections()
        settle(2.5)
        with service.send("/a", "after") as client:
            service.process.send_signal(signal.SIGCONT)
            assert client.read().status == 201
        assert service.post("/a", "before").body == first.body and service.post("/a", "after").replayed
        assert service.count() == 2
        assert is_dropped or len(hosted.wire.clients) <= 2  # the pool's limit: none was replaced


@engines
@kinds
def test_a_thaw_is_noticed_if_the_monotonic_clock_stood_still(start, kind, engine, shared_directory):
    """The time of day leaps, for the server too."""
    clock = Clock(shared_directory)
    with Hosted(kind, [f"{name}={value}" for name, value in clock.environment.items()]) as hosted:
        service = start(hosted.uri(), environment={**engine, **clock.environment})
        assert service.post("/a", "before").status == 201
        freeze(service.process.pid)
        hosted.wire.forget_connections()
        clock.set(minutes=10)
        service.process.send_signal(signal.SIGCONT)
        assert service.post("/a", "after").status == 201
        assert service.count() == 2
