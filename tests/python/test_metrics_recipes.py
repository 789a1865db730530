"""The options prometheus and opentelemetry, as docs/operate/monitoring.md shows them."""

import json
import re

import pytest

from harness.job_workers import start_server
from harness.manual import find_recipes
from harness.python_jobs import run_python

pytestmark = pytest.mark.release

RECIPES = find_recipes("python")
IMPORTS = "import os\nfrom idem_middleware import Idem\n"
OPTION = IMPORTS + RECIPES["python-metrics"]

SCRAPE = """
from prometheus_client import generate_latest
from tools import attempt, by_order
for order in (1, 1, 0):
    attempt(idem.once("ship", key=by_order, repeatable=True, ttl="1d")(lambda order: 1 / order), order)
print(generate_latest().decode())
"""
KEYLESS = """
import flask
from idem_middleware.flask import idempotent, install
from prometheus_client import generate_latest
app, methods = flask.Flask(__name__), ["POST", "PATCH", "PUT", "DELETE"]
install(app, idem)
app.route("/", methods=methods)(idempotent(user=lambda: 7, required=False)(lambda: "done"))
for method in methods:
    app.test_client().open("/", method=method, buffered=True)
print(generate_latest().decode())
"""
TRACE = """
import fastapi.testclient, flask
import idem_middleware.fastapi, idem_middleware.flask
from opentelemetry import trace
from opentelemetry.instrumentation.fastapi import FastAPIInstrumentor
from opentelemetry.instrumentation.flask import FlaskInstrumentor
from opentelemetry.sdk.trace import TracerProvider, export
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

spans = InMemorySpanExporter()
trace.set_tracer_provider(TracerProvider())
trace.get_tracer_provider().add_span_processor(export.SimpleSpanProcessor(spans))

fast, slow = fastapi.FastAPI(), flask.Flask(__name__)
idem_middleware.fastapi.install(fast, Idem("memory:", opentelemetry=True, prometheus=True))
FastAPIInstrumentor.instrument_app(fast)
FlaskInstrumentor().instrument_app(slow)
idem_middleware.flask.install(slow, idem)
fast.post("/")(idem_middleware.fastapi.idempotent(user=lambda: 7)(lambda: "done"))
slow.post("/")(idem_middleware.flask.idempotent(user=lambda: 7)(lambda: "done"))
for client in [fastapi.testclient.TestClient(fast), slow.test_client()] * 2:
    spans.clear()
    assert client.post("/", headers={"Idempotency-Key": "1"}).text
    assert len({span.context.trace_id for span in spans.get_finished_spans()}) == 1
    (span,) = [span for span in spans.get_finished_spans() if "idempotency.id" in span.attributes]
    print(span.kind.name, span.attributes["idempotency.result"])
"""


def test_prometheus_gets_the_gateways_metrics():
    scraped = run_python("-c", OPTION + SCRAPE, versions="extensions", IDEM_STORE_URI="memory:").stdout
    assert set(scraped.splitlines()) >= {
        *(f'idempotency_requests_total{{result="{word}"}} 1.0' for word in ("executed", "replayed", "in_doubt")),
        'idempotency_requests_total{result="bypass"} 0.0',
        "idempotency_unfinished_requests_total 1.0",
        'idempotency_store_up{store="memory"} 1.0',
    }


def test_only_a_post_or_patch_counts_as_keyless():
    scraped = run_python("-c", OPTION + KEYLESS, versions="extensions", IDEM_STORE_URI="memory:").stdout
    assert set(scraped.splitlines()) >= {'idempotency_requests_total{result="bypass"} 4.0', "idempotency_keyless_requests_total 2.0"}


def test_each_trace_has_its_result():
    said = run_python("-c", IMPORTS + RECIPES["python-traces"] + TRACE, versions="extensions", IDEM_STORE_URI="memory:").stdout
    assert said.splitlines() == ["SERVER executed", "INTERNAL executed", "SERVER replayed", "SERVER replayed"]


OWN_PROVIDER = """
from opentelemetry.sdk.trace import TracerProvider, export
from tools import by_order, refuses

with refuses("must be True, False or a TracerProvider"):
    Idem("memory:", opentelemetry="on")
provider, results = TracerProvider(), []
provider.add_span_processor(export.SimpleSpanProcessor(export.ConsoleSpanExporter()))
Idem("memory:", opentelemetry=provider, on_result=results.append, ttl="1d").once("ship", key=by_order)(by_order)(1)
assert len(results) == 1
"""


def test_an_own_provider_gets_the_span_of_a_job():
    attributes = json.loads(run_python("-c", IMPORTS + OWN_PROVIDER, versions="extensions").stdout)["attributes"]
    assert len(attributes.pop("idempotency.id")) == 64
    assert attributes == {"idempotency.result": "executed", "idempotency.code": "", "idempotency.attempt": 1}


DEFAULT_REGISTRY = "from prometheus_client import REGISTRY as registry\n"
WORKERS_REGISTRY = """
from prometheus_client import CollectorRegistry, multiprocess
registry = CollectorRegistry()
multiprocess.MultiProcessCollector(registry)
"""
SHIP = """
from prometheus_client import generate_latest
from tools import by_order
idem.once("ship", key=by_order, ttl="1d")(by_order)(1)
print(generate_latest(registry).decode())
"""
SETUPS = {
    "option": OPTION + DEFAULT_REGISTRY,
    "workers": OPTION + WORKERS_REGISTRY,
    "workers-own-registry": WORKERS_REGISTRY + OPTION.replace("True", "registry"),
}


def list_series(scraped):
    """Multiprocess mode has no times of creation."""
    found = re.findall(r"^(idempotency\S+) ", re.sub(r'process="[^"]*"', "process", scraped), re.M)
    return sorted(series for series in found if "_created" not in series)


@pytest.fixture(scope="module")
def usual_series():
    series = list_series(run_python("-c", SETUPS["option"] + SHIP, IDEM_STORE_URI="memory:").stdout)
    assert len(set(series)) == len(series)
    assert {'idempotency_requests_total{result="in_doubt"}', "idempotency_unfinished_requests_total", "idempotency_keyless_requests_total",
            "idempotency_store_up"} <= {re.sub(r"\{(?!result).*", "", each) for each in series}
    return series


@pytest.mark.parametrize("versions", ["newest", "oldest"])
@pytest.mark.parametrize("setup", SETUPS)
def test_each_series_comes_once(usual_series, tmp_path, setup, versions):
    mode = {"PROMETHEUS_MULTIPROC_DIR": str(tmp_path)} if "workers" in setup else {}
    done = run_python("-c", SETUPS[setup] + SHIP, versions=versions, IDEM_STORE_URI="memory:", **mode)
    assert list_series(done.stdout) == usual_series
    assert 'idempotency_requests_total{result="executed"} 1.0' in done.stdout


PRELOADED = """
from prometheus_client import generate_latest
for file in os.scandir(os.environ["PROMETHEUS_MULTIPROC_DIR"]):  # As in gunicorn's hook on_starting.
    os.remove(file)
if os.fork():
    os.wait()
else:
    print(generate_latest(registry).decode())
"""


def test_an_idle_worker_has_all_series_after_its_parent_emptied_the_folder(usual_series, tmp_path):
    done = run_python("-c", SETUPS["workers"] + PRELOADED, IDEM_STORE_URI="memory:", PROMETHEUS_MULTIPROC_DIR=str(tmp_path))
    assert list_series(done.stdout) == [series for series in usual_series if "executed" not in series]


ROLL_BACK = """
import flask, sqlalchemy.orm
from idem_middleware.flask import idempotent, install
from prometheus_client import REGISTRY

app = flask.Flask(__name__)
install(app, idem)
engine = sqlalchemy.create_engine(os.environ["DATABASE"])
session = sqlalchemy.orm.scoped_session(sqlalchemy.orm.sessionmaker(engine))
app.post("/")(idempotent(user=lambda: 7, transaction=session)(lambda: ("failed", 500)))
assert app.test_client().post("/", headers={"Idempotency-Key": "1"}).text == "failed"
print(REGISTRY.get_sample_value("idempotency_requests_total", {"result": "in_doubt"}))
print(REGISTRY.get_sample_value("idempotency_unfinished_requests_total"))
"""


def test_a_rollback_counts_as_unfinished(request):
    server, uri = start_server("postgres", request)
    places = {"IDEM_STORE_URI": uri.replace("=2s", "=20s"), "DATABASE": f"postgresql+psycopg://owner@127.0.0.1:{server.port}/postgres"}
    said = run_python("-c", OPTION + ROLL_BACK, versions="extensions", **places).stdout
    assert said.split() == ["1.0", "1.0"]
