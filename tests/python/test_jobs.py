"""Idem.once(). The cases are in jobs/."""

import json
import os

import pytest

from harness.idem import idem
from harness.manual import find_recipe
from harness.node import run_node
from harness.postgres import postgres
from harness.python_jobs import Worker, both_versions, list_cases, run_case, run_python

pytestmark = pytest.mark.release
over_servers = pytest.mark.parametrize("store", ["redis", "postgres"])


@both_versions
@pytest.mark.parametrize("store", ["postgres", "memory"])
@pytest.mark.parametrize("case", list_cases("transactions"))
def test_transactions(case, store, uri, versions, tmp_path):
    server = f"postgresql+psycopg://owner@127.0.0.1:{postgres().port}/postgres"
    database = server if store == "postgres" else f"sqlite:///{tmp_path}/db"
    run_case("transactions", case, uri, versions=versions, DATABASE=database, ASYNC_DATABASE=server)


@over_servers
@pytest.mark.parametrize("case", list_cases("processes"))
def test_processes(case, uri):
    run_case("processes", case, uri, JOBS="600", SEED=os.environ.get("IDEM_TEST_SEED", "1"))


@pytest.mark.parametrize("store", ["redis"])
@pytest.mark.parametrize("case", list_cases("pools"))
def test_pools(case, uri):
    run_case("pools", case, uri)


@pytest.mark.parametrize("store", ["redis"])
def test_the_manuals_typed_job_also_reads_a_resolved_result(uri):
    program = find_recipe("python", "job") + find_recipe("python", "job-returns")
    assert "'bank' is not defined" in run_python("-c", program + "pay(1, Decimal(5))", IDEM_STORE_URI=uri, code=1).stderr
    run_python("-m", "idem_middleware", "resolve", "-s", uri, "--job=pay", "1", "--result=-", "--yes", typed='{"id": "ch_1", "amount": 5}')
    program += "class bank: charge = lambda *_: 'ch_2'\nprint(*(pay(order, Decimal(5)).id for order in (1, 2, 2)))"
    assert run_python("-c", program, IDEM_STORE_URI=uri).stdout == "ch_1 ch_2 ch_2\n"


@pytest.mark.sweep
@over_servers
@pytest.mark.parametrize("seed", range(2, 6))
def test_many_signals(uri, seed):
    run_case("processes", "no_job_runs_twice_or_stays_claimed_under_signals_that_raise", uri, JOBS="5000", SEED=str(seed))


@both_versions
@over_servers
@pytest.mark.parametrize("case", list_cases("with_gevent"))
def test_gevent(case, uri, versions):
    run_case("with_gevent", case, uri, versions=versions)


@pytest.mark.parametrize("store, is_encrypted", [("redis", False), ("postgres", False), ("redis", True)])
def test_node_and_the_command_find_the_same_records(uri, is_encrypted, key, tmp_path):
    (tmp_path / "keys").write_text(os.urandom(32).hex())
    uri += f"&key_file={tmp_path}/keys" * is_encrypted
    results = [None, "é", {"a": [1.5]}, {"bytes": [0, 255]}, "fail"]
    program = """
      const idem = require("idem-middleware").createIdem({ store: process.env.URI, ttl: "1d", scope() {} });
      const work = (result) => result === "fail" ? assert.fail() : result?.bytes ? Buffer.from(result.bytes) : result;
      const ship = (result, order) => idem.once({ scope: ["jobs", process.env.NAME], key: order, input: { order } }, () => work(result))
        .then((answer) => Buffer.isBuffer(answer) ? { bytes: [...answer] } : answer, (error) => error.code);
      Promise.all(JSON.parse(process.env.RESULTS).map(ship)).then((all) => console.log(JSON.stringify(all))).then(() => idem.close());"""
    stored = [*results[:-1], "outcome-unknown"]
    with Worker() as worker:
        worker.ask("open_store", uri)
        for order, result in enumerate(results):
            worker.ask("ship", order, result, key)
        assert json.loads(run_node("-e", program, URI=uri, NAME=key, RESULTS=json.dumps(["again"] * 5 + results)))[:5] == stored
        assert [worker.ask("ship", order, "again", key) for order in range(5, 10)] == stored
    assert json.loads(idem("get", "--store", uri, "--json", "--scope", f"jobs\n{key}", "1"))["state"] == "done"
