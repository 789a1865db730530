"""With popular middleware and monitors, a guard changes nothing but duplicates."""
import pytest
from projects import build_next, make_project

from harness.node import WASM, run_node, run_on_postgres
from harness.postgres import postgres
from harness.redis import redis

pytestmark = pytest.mark.release


@pytest.mark.parametrize("monitor, engine", [("none", WASM), ("sentry", {}), ("opentelemetry", {})])
def test_applications_behave_as_without_a_guard(monitor, engine):
    run_node("transparency/compare.test.js", MONITOR=monitor, **engine)


@pytest.mark.parametrize("store", ["postgres"])
def test_pools_schemas_and_proxies(uri):
    run_node("transparency/advice.test.js", STORE=uri, DATABASE=postgres().uri("idem", "service"))


@pytest.mark.parametrize("framework", ["express", "express4", "fastify", "koa", "hono", "fetch", pytest.param("nest", marks=pytest.mark.sweep)])
def test_a_shop_under_load_behaves_as_without_idem(framework):
    """tests/helpers/test_node_libraries.py does the same for the other database libraries."""
    run_on_postgres(postgres(), "production.test.js", "load memory", for_sweep=framework == "nest", FRAMEWORK=framework, LIBRARY="pg")


@pytest.mark.sweep
def test_a_shop_in_next_behaves_as_without_idem(tmp_path):
    route = "export const POST = (request) => globalThis.handleOrder(request); export const PUT = POST;"
    build_next(make_project(tmp_path, {"package.json": "{}", "app/[way]/route.js": route}))
    run_on_postgres(postgres(), "production.test.js", "load seats", FRAMEWORK="next", LIBRARY="pg", PROJECT=str(tmp_path))


def test_no_seat_is_sold_twice():
    run_on_postgres(postgres(), "production.test.js", "seats", FRAMEWORK="fastify", LIBRARY="pg", **WASM)


def test_both_kinds_of_transaction_survive_kills():
    run_on_postgres(postgres(), "production.test.js", "kills", FRAMEWORK="express", LIBRARY="pg")


def test_no_pool_hangs():
    run_on_postgres(postgres(), "pools.test.js", "sizes waits", LIBRARY="pg")


@pytest.mark.sweep
def test_no_worker_of_bullmq_hangs():
    run_on_postgres(postgres(), "pools.test.js", "BullMQ", for_sweep=True, LIBRARY="pg", REDIS=str(redis().socket))


def test_a_transaction_takes_few_round_trips():
    run_on_postgres(postgres(), "trips.test.js", "trips BEGIN", LIBRARY="pg")
