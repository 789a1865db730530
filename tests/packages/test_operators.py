"""An operator hears of a store that can lose keys, and sees every doubt in each way that a guide teaches."""

import contextlib
import json
import os
import re
import secrets
import signal
import subprocess

import pytest

from harness.gateway import BUILD, settle
from harness.go_service import GoService, GoWorker, build_command
from harness.idem import IDEM
from harness.job_workers import start_server
from harness.manual import find_recipe
from harness.node import WASM, run_node
from harness.python_jobs import Worker, make_environment, run_python
from harness.python_package import find_python
from harness.redis import Redis, redis
from harness.wait import wait_until

pytestmark = pytest.mark.release

RECIPES = {"python": "python-doubts", "node": "node-doubts", "gateway": "list", "go": "go-doubts", "admin": "go-admin-list"}
CRASH = """
import os, signal
from idem_middleware import Idem
from tools import STORE, attempt, by_order, wait_until

idem = Idem(STORE, ttl="1d")
attempt(idem.once("pay", key=by_order)(lambda order: 1 / 0), 0)
wait_until(lambda: any(each.name == "idempotency_doubts_exact" and each.value for each in idem.metrics()), 120, 0.2)

@idem.once("pay", key=by_order, lease="3s")
def pay(order):
    pay(order + 1) if order < 5 else os.kill(os.getpid(), signal.SIGKILL)

pay(1)
"""
NODE_JOB = """
const idem = require("idem-middleware").createIdem({ store: process.env.STORE, ...JSON.parse(process.env.OPTIONS) });
process.on("warning", ({ code }) => console.log(code));
idem.once({ scope: "payouts", key: "1", ttl: "1d" }, () => 1).then(() => idem.close());
"""
NODE_RISK = """
const idem = require("idem-middleware").createIdem({ store: process.env.STORE });
const busy = setInterval(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200));
(async () => {
  await idem.start();
  clearInterval(busy);
  await idem.stats();
  console.log((await idem.metrics()).find(({ name }) => name === "idempotency_store_eviction_risk").value);
  await idem.close();
})();
"""
NODE_LISTS = """
const idem = require("idem-middleware").createIdem({ store: process.env.STORE });
(async () => {
  for (const option of [{}, { index: false }]) {
    const ids = new Set();
    for await (const { id } of idem.list({ state: "in_doubt", ...option })) ids.add(id);
    console.log(ids.size);
  }
  await idem.close();
})();
"""


@pytest.fixture(scope="module", params=["redis", "postgres"])
def six_doubts(request):
    """The URI of a store with one older doubt, whose only process was killed during five payments."""
    uri = start_server(request.param, request)[1].replace("timeout=2s", "timeout=20s")
    run_python("-c", CRASH, STORE=uri, IDEM_CENSUS="on", code=-signal.SIGKILL)
    wait_until(lambda: not run_python("-m", "idem_middleware", "list", uri, "--state=running").stdout, 60)
    return uri


def list_doubts(guide, stderr=subprocess.PIPE, **variables):
    command = find_recipe("sh", RECIPES[guide]).replace("npx idem-middleware", f"node {BUILD}/node/package/lib/cli.js")
    if guide == "go":
        command = command.replace("./service idem", str(build_command()))
    path = ":".join([os.path.dirname(find_python("newest")), os.path.dirname(IDEM), os.environ["PATH"]])
    environment = make_environment(PATH=path, **variables)
    return subprocess.run(command, shell=True, env=environment, stdout=subprocess.PIPE, stderr=stderr, text=True, timeout=120, check=True)


def count_ids(done):
    return len(set(re.findall(r'(?m)(?:^|"id": ?")([0-9a-f]{12,})', done.stdout)))


@pytest.fixture
def start_go(request, tmp_path, monkeypatch):
    """Its census is off, so that it does not repair the index meanwhile."""

    def start(uri):
        monkeypatch.setenv("IDEM_ADMIN_TOKEN", secrets.token_hex(32))
        service = GoService(tmp_path, "go", uri, environment={"IDEM_CENSUS": "off"}).start()
        request.addfinalizer(service.stop)
        monkeypatch.setenv("ADMIN", f"http://127.0.0.1:{service.port}/idem")

    return start


@pytest.mark.parametrize("guide", RECIPES)
def test_each_guide_lists_the_doubts_of_the_only_process(six_doubts, start_go, guide):
    if guide == "admin":
        start_go(six_doubts)
    done = list_doubts(guide, IDEM_STORE_URI=six_doubts)
    assert count_ids(done) == 6, done.stdout
    assert "\x1b" not in done.stderr


def test_a_program_of_node_reads_all_keys_only_if_it_asks(six_doubts):
    """Programs poll list(), so it must stay cheap on a large store."""
    assert run_node("-e", NODE_LISTS, STORE=six_doubts, IDEM_CENSUS="off").split() == ["1", "6"]


@pytest.fixture(scope="module")
def many_doubts():
    """The URI of a store whose 2,100 doubts fill several pages."""
    uri = f"unix:{redis().socket}?prefix={secrets.token_hex(8)}:&timeout=20s"
    with Worker() as worker:
        worker.ask("open_store", uri)
        worker.ask("settle", list(range(2100)), "fail")
    return uri


@pytest.mark.parametrize("guide", ["python", "node", "go"])
def test_a_command_follows_all_pages_and_lets_its_reader_leave(many_doubts, guide):
    assert count_ids(list_doubts(guide, IDEM_STORE_URI=many_doubts)) == 2100
    programs = {"python": [find_python("newest"), "-m", "idem_middleware"], "node": ["node", f"{BUILD}/node/package/lib/cli.js"], "go": [build_command()]}
    script = ["bash", "-o", "pipefail", "-c", '"$0" "$@" | head -1', *programs[guide], "list", many_doubts]
    subprocess.run(script, env=make_environment(), timeout=120, check=True)


def test_the_loop_for_go_follows_all_pages_and_reports_a_failure(many_doubts, start_go):
    start_go(many_doubts)
    done = list_doubts("admin")
    assert count_ids(done) == 2100 and done.stderr.count("reading keys") > 1
    with pytest.raises(subprocess.CalledProcessError) as caught:
        list_doubts("admin", IDEM_ADMIN_TOKEN="wrong")
    assert "401" in caught.value.stderr


@contextlib.contextmanager
def open_terminal():
    """Yields a terminal, and the bytes that it has shown when the block ends."""
    ours, its = os.openpty()
    seen = bytearray()
    with open(ours, "rb", buffering=0) as screen:
        with open(its, "wb") as terminal:
            yield terminal, seen
        with contextlib.suppress(OSError):  # All has been read.
            while part := screen.read(4096):
                seen += part


def test_a_slow_idem_list_shows_its_progress(many_doubts):
    with open_terminal() as (terminal, seen), subprocess.Popen([IDEM, "list", many_doubts, "--json"], stdout=subprocess.PIPE, stderr=terminal) as process:
        first = process.stdout.readline()
        settle(0.3)  # The full pipe holds the listing up.
        assert len({json.loads(line)["id"] for line in (first, *process.stdout)}) == 2100
    assert b"keys read: " in seen and seen.endswith(b"\r\x1b[K")


@pytest.mark.parametrize("guide", ["python", "node", "go"])
def test_a_terminal_shows_the_progress_until_the_end(six_doubts, guide):
    with open_terminal() as (terminal, seen):
        done = list_doubts(guide, terminal, IDEM_STORE_URI=six_doubts)
    assert b"reading all keys: 0 found" in seen and seen.endswith(b"\r\x1b[K\r")
    assert "reading" not in done.stdout


@pytest.fixture
def open_redis(request):
    def open_one(appendonly):
        server = Redis("--appendonly", appendonly)
        request.addfinalizer(server.stop)
        return f"redis://127.0.0.1:{server.port}?timeout=20s"

    return open_one


@pytest.mark.parametrize("engine", [{}, WASM])
@pytest.mark.parametrize("policy, risk", [("volatile-lru", "2"), ("noeviction", "0")])
def test_a_busy_start_does_not_hide_the_eviction_policy_from_the_metrics(request, engine, policy, risk):
    """The store reads the policy on its own thread, before the package's first message arrives. `init` relies on this metric."""
    server = Redis("--maxmemory-policy", policy)
    request.addfinalizer(server.stop)
    assert run_node("-e", NODE_RISK, STORE=f"redis://127.0.0.1:{server.port}?timeout=20s", **engine).split() == [risk]


@pytest.mark.parametrize("appendonly, count", [("no", 1), ("yes", 0)])
@pytest.mark.parametrize("start_worker", [Worker, GoWorker])
def test_the_first_job_warns_of_a_volatile_redis(open_redis, start_worker, appendonly, count):
    with start_worker() as worker:
        worker.ask("open_store", open_redis(appendonly))
        worker.ask("ship", "1", "sent")
        assert sum("store-volatile" in line for line in worker.ask("list_warnings")) == count


@pytest.mark.parametrize("options, engine, count", [({}, {}, 1), ({}, WASM, 1), ({"silence": ["store-volatile"]}, {}, 0)])
def test_a_job_of_node_warns_of_a_volatile_redis(open_redis, options, engine, count):
    assert run_node("-e", NODE_JOB, STORE=open_redis("no"), OPTIONS=json.dumps(options), **engine).count("store-volatile") == count
