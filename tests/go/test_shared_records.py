"""The records that Go shares with a gateway, Node, Python and the command."""

import base64
import concurrent.futures
import json
import os
import threading
import uuid

import pytest

from harness.client import request
from harness.go_service import GoService, GoWorker
from harness.idem import idem
from harness.node import run_node
from harness.outcomes import describe
from harness.python_jobs import Worker
from harness.served import Served

pytestmark = pytest.mark.release
over_servers = pytest.mark.parametrize("store", ["redis", "postgres"])


@pytest.fixture
def start(tmp_path):
    services = []

    def start_service(uri, options=(), caller="user", **config):
        services.append(GoService(tmp_path, "go", uri, options=dict(options), caller=caller, **config))
        return services[-1].start()

    yield start_service
    for service in services:
        print(service.said()[-3000:])
        service.stop()


# ---- requests ----


@over_servers
def test_1000_keys_that_race_between_go_and_a_gateway_run_once_each(start, uri, tmp_path):
    service, backend = start(uri, caller="scope"), start("memory:", unguarded=True)

    def send(host, key, length, barrier):
        barrier.wait(60)
        return request(host, "/a", key, headers=[("Authorization", "alice"), ("Content-Type", "application/octet-stream")], body=key.encode().ljust(length))

    with (Served(tmp_path, "--store", uri, upstream=f"http://127.0.0.1:{backend.port}") as gateway,
          concurrent.futures.ThreadPoolExecutor(16) as clients):
        races = []
        for number in range(1000):
            key, length, barrier = str(uuid.uuid4()), number * (1 if number % 100 else 1000), threading.Barrier(2)
            races.append([clients.submit(send, host, key, length, barrier) for host in (service, gateway)])
        for race in races:
            answers = [each.result() for each in race]
            assert sorted(map(describe, answers)) == ["201", "201 replayed"] and answers[0].body == answers[1].body
    assert service.count() + backend.count() == 1000 and service.count() and backend.count()


# ---- jobs, and the command ----


@pytest.mark.parametrize("store, is_encrypted", [("redis", True), ("postgres", False)])
def test_go_node_and_python_find_the_same_jobs(uri, is_encrypted, key, tmp_path):
    (tmp_path / "keys").write_text(os.urandom(32).hex())
    uri += f"&key_file={tmp_path}/keys" * is_encrypted
    results = [None, "é <&>", {"a": [1.5]}, {"bytes": [0, 255]}, "fail"]
    program = """
      const idem = require("idem-middleware").createIdem({ store: process.env.URI, ttl: "1d", scope() {} });
      const work = (result) => result === "fail" ? assert.fail() : result?.bytes ? Buffer.from(result.bytes) : result;
      const ship = ([order, result]) => idem.once({ scope: ["jobs", process.env.QUEUE], key: order, input: { order } }, () => work(result))
        .then((answer) => Buffer.isBuffer(answer) ? { bytes: [...answer] } : answer, (error) => error.code);
      Promise.all(JSON.parse(process.env.JOBS).map(ship)).then((all) => console.log(JSON.stringify(all))).then(() => idem.close());"""

    def in_go(order, result):
        if order.endswith("3"):
            return {"bytes": list(base64.b64decode(go.ask("ship_bytes", order, "AP8=" if result != "again" else "", key)))}
        return go.ask("ship", order, result, key)

    with GoWorker() as go, Worker("oldest") as python:
        languages = {"go": lambda jobs: [in_go(*job) for job in jobs],
                     "python": lambda jobs: [python.ask("ship", *job, key) for job in jobs],
                     "node": lambda jobs: json.loads(run_node("-e", program, URI=uri, QUEUE=key, JOBS=json.dumps(jobs)))}
        for worker in (go, python):
            worker.ask("open_store", uri)
        for first, second in [("go", "python"), ("go", "node"), ("python", "go"), ("node", "go")]:
            # Go's JSON escapes these characters, and Python's escapes the last one.
            orders = [f"{first} <{second}> & é{number}" for number in range(len(results))]
            languages[first](list(zip(orders, results)))
            assert languages[second]([(order, "again") for order in orders]) == [*results[:-1], "outcome-unknown"]


@over_servers
def test_the_command_lists_and_resolves_a_job_in_doubt(uri, key):
    def run(*words, **more):
        return idem(*words, "--scope", f"jobs\n{key}", env={"IDEM_STORE_URI": uri}, **more)

    with GoWorker() as worker:
        worker.ask("open_store", uri)
        for order, result in [("order-1", "fail"), ("order-2", "fail"), ("order-3", "shipped")]:
            worker.ask("ship", order, result, key)
        doubts = [json.loads(line) for line in run("list", "--state", "in_doubt", "--json").splitlines()]
        assert sorted(each["label"] for each in doubts) == ["order-1", "order-2"]
        assert "fs.PathError" in run("get", "order-1") and '"shipped"' in run("get", "order-3")
        assert worker.ask("ship", "order-1", "again", key) == "outcome-unknown"

        run("resolve", "order-1", "--retry", "--yes")
        run("resolve", "order-2", "--done", "-", "--yes", input='HTTP/1.1 200 OK\nContent-Type: application/json\n\n{"by": "hand é"}'.encode())
        assert [worker.ask("ship", f"order-{number}", "again", key) for number in (1, 2, 3)] == ["again", {"by": "hand é"}, "shipped"]


@over_servers
def test_the_command_lists_and_resolves_a_request_in_doubt(start, uri, key):
    def run(*words, **more):
        return idem(*words, "--scope", key, env={"IDEM_STORE_URI": uri}, **more)

    def retry(each):
        return service.post("/a?status=502", each, caller=key)

    service, keys = start(uri), [str(uuid.uuid4()) for _ in range(2)]
    assert [describe(retry(each)) for each in keys * 2] == ["502"] * 2 + ["409 outcome-unknown"] * 2
    assert len(run("list", "--state", "in_doubt", "--json").splitlines()) == 2
    run("resolve", keys[0], "--retry", "--yes")
    run("resolve", keys[1], "--done", "-", "--yes", input=b"HTTP/1.1 201 Created\nLocation: /charges/1\n\nby hand")
    again, replay = map(retry, keys)
    assert (describe(again), service.count()) == ("502", 3)
    assert (describe(replay), replay.get("Location"), replay.body) == ("201 replayed", "/charges/1", b"by hand")
