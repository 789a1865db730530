"""A reader follows the guides for Python, Node and Go: their tests, their jobs, a crash of one of two replicas, and an outage."""

import json
import os
import re
import socket
import subprocess
import types

import pytest

from harness.client import Http1, request as send
from harness.go_service import GO, SOURCES, find_environment
from harness.manual import find_python_jobs, find_python_opening, find_recipe, find_text
from harness.node import WASM, find_modules
from harness.outcomes import describe
from harness.ports import free_port
from harness.postgres import postgres
from harness.python_package import find_package, find_python
from harness.redis import Redis
from harness.wait import wait_until

pytestmark = pytest.mark.release

ALICE = [("Authorization", "Bearer alice")]


def replace(pattern, new, text):
    changed, count = re.subn(pattern, lambda _: new, text, count=1, flags=re.S)
    assert count, pattern
    return changed


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Project:
    """write_service() writes the first example, with a short lease. If HOLD is set, the handler prints a line and hangs."""

    def __init__(self, home, uri, environment):
        self.home, self.environment = home, {**environment, "IDEM_STORE_URI": uri}

    def compile(self):
        """Only Go needs this step."""

    def run(self, command, **variables):
        return subprocess.check_output(["sh", "-ec", command], cwd=self.home, env={**self.environment, **variables}, text=True, timeout=600)

    def start(self, request, command, **variables):
        port = free_port()
        self.environment |= {"PORT": str(port), "ADDR": f"127.0.0.1:{port}"}
        log = self.home / f"{port}.log"
        process = subprocess.Popen(["sh", "-c", f"exec > {log.name}; exec {command}"], cwd=self.home, env={**self.environment, **variables})
        request.addfinalizer(process.wait)
        request.addfinalizer(process.kill)
        wait_until(lambda: is_listening(port) or process.poll() is not None, 120)
        return types.SimpleNamespace(port=port, process=process, log=log)

    def resolve(self, key, recipe):
        listing = find_recipe("sh", self.DOUBTS)
        key_id = re.search(rf"(?m)^(\w+) .*gateway-died +\S+ +{key} POST /charges", self.run(listing))[1]
        assert key in self.run(replace("list .*", f"get {key_id}", listing))
        self.run(find_recipe("sh", recipe).rstrip() + " --yes", ID=key_id)


class Python(Project):
    DOUBTS, RELEASE, RECORD = "python-doubts", "python-release", "python-record"

    def __init__(self, home, uri):
        path = f"{os.path.dirname(find_python('newest'))}:{os.environ['PATH']}"
        super().__init__(home, uri, {**os.environ, "PATH": path, "PYTHONPATH": find_package()})

    def write_service(self):
        program = replace(r"\]\)", '], lease="3s")', find_recipe("python", "fastapi"))
        hold = 'if "HOLD" in os.environ: print("held", flush=True); await asyncio.sleep(600)\n    return {'
        (self.home / "main.py").write_text("import asyncio\n" + replace(r"return \{", hold, program))
        return "python -m uvicorn main:app --port $PORT"


class Node(Project):
    DOUBTS, RELEASE, RECORD = "node-doubts", "node-release", "node-record"

    def __init__(self, home, uri):
        super().__init__(home, uri, {**find_modules(), **WASM})
        (home / "node_modules").symlink_to(find_modules()["NODE_PATH"])

    def run(self, command, **variables):
        """The package is only linked, so npx does not know its command."""
        return super().run(command.replace("npx idem-middleware", "node node_modules/idem-middleware/lib/cli.js"), **variables)

    def write_service(self, more=""):
        program = replace("store:", 'lease: "3s", store:', find_recipe("js", "app.mjs"))
        hold = 'if (process.env.HOLD) return console.log("held"); res.status(201)'
        (self.home / "app.mjs").write_text(replace(r"res.status\(201\)", hold, program) + more)
        return "node app.mjs"


class Go(Project):
    DOUBTS, RELEASE, RECORD = "go-doubts", "go-release", "go-record"

    def __init__(self, home, uri):
        super().__init__(home, uri, find_environment())

    def write_service(self):
        program = replace("idem.User", "idem.Lease(3*time.Second), idem.User", find_recipe("go", "tests/go/recipes/first/main.go"))
        program = replace("w.WriteHeader", 'if os.Getenv("HOLD") != "" { fmt.Println("held"); select {} }; w.WriteHeader', program)
        (self.home / "main.go").write_text(replace('":8000"', 'os.Getenv("ADDR")', program))
        self.compile()
        return "./service"

    def compile(self):
        subprocess.run([GO, "build", "-race", "-o", self.home / "service", self.home / "main.go"], cwd=SOURCES, env=self.environment, check=True)


@pytest.mark.parametrize("store", ["redis", "postgres"])
@pytest.mark.parametrize("language", [Python, Node, Go])
def test_the_keys_of_a_killed_replica_are_resolved(request, tmp_path, uri, key, language):
    project = language(tmp_path, uri)
    command = project.write_service()
    victim, survivor = project.start(request, command, HOLD="1"), project.start(request, command)
    lost, done = f"lost-{key}", f"done-{key}"
    with Http1(victim.port) as one, Http1(victim.port) as other:
        one.send("/charges", lost, headers=ALICE)
        other.send("/charges", done, headers=ALICE)
        wait_until(lambda: victim.log.read_text().count("held") == 2)
        victim.process.kill()

    def retry(key):
        return send(survivor, "/charges", key, headers=ALICE)

    wait_until(lambda: describe(retry(lost)) == describe(retry(done)) == "409 outcome-unknown")
    project.resolve(lost, project.RELEASE)
    project.resolve(done, project.RECORD)
    assert describe(retry(lost)) in ("200", "201")
    assert describe(retry(done)) == "201 replayed" and b"ch_1" in retry(done).body


@pytest.fixture
def own_redis():
    server = Redis("--appendonly", "yes", "--appendfsync", "always")
    yield server
    server.stop()


@pytest.mark.parametrize("language", [Python, Node, Go])
def test_a_service_that_restarts_during_an_outage_serves_recovers_and_reports_its_crash(request, tmp_path, own_redis, key, language):
    project = language(tmp_path, f"redis://127.0.0.1:{own_redis.port}?timeout=10s")
    project.environment.pop("IDEM_CENSUS", None)  # The harness switches it off.
    command = project.write_service()
    victim = project.start(request, command, HOLD="1")
    with Http1(victim.port) as client:
        client.send("/charges", f"lost-{key}", headers=ALICE)
        wait_until(lambda: "held" in victim.log.read_text())
        victim.process.kill()
    own_redis.kill()

    service = project.start(request, f"{command} 2>&1")
    assert service.process.poll() is None, service.log.read_text()
    assert send(service, "/unguarded", None, headers=ALICE).status == 404
    wait_until(lambda: "refused" in service.log.read_text().lower())
    own_redis.start()
    wait_until(lambda: "is in doubt (cause gateway-died)" in service.log.read_text(), 240)  # No guarded request has come.
    assert [send(service, "/charges", key, headers=ALICE).replayed for _ in range(2)] == [False, True]


@pytest.mark.parametrize("language", [Python, Node])
def test_a_service_starts_before_a_silent_store_times_out(request, tmp_path, language):
    with socket.create_server(("127.0.0.1", free_port())) as silent:
        project = language(tmp_path, f"redis://127.0.0.1:{silent.getsockname()[1]}?connect_timeout=60")
        service = project.start(request, f"{project.write_service()} 2>&1")
        assert send(service, "/unguarded", None, headers=ALICE).status == 404
        assert "in time" not in service.log.read_text()


def test_gunicorn_replaces_its_workers_during_an_outage(request, tmp_path, own_redis, key):
    project = Python(tmp_path, f"redis://127.0.0.1:{own_redis.port}?timeout=10s")
    (tmp_path / "gunicorn.conf.py").write_text("control_socket_disable = True")
    (tmp_path / "main.py").write_text(f"""
import os, flask
from idem_middleware import Idem
from idem_middleware.flask import idempotent, install
{find_python_opening()}
app = flask.Flask(__name__)
install(app, idem)
app.post("/worker", endpoint="worker")(lambda: str(os.getpid()))
app.post("/charges")(idempotent(user=lambda: 7)(lambda: "charged"))
""")
    service = project.start(request, "python -m gunicorn main:app --bind $ADDR --max-requests 3 --timeout 120")
    request.addfinalizer(service.process.wait)
    request.addfinalizer(service.process.terminate)  # A kill would leave its worker behind.

    def post(path):
        with Http1(service.port, timeout=120) as client:  # It may wait for a new worker.
            client.send(path, key)
            return client.read()

    assert describe(post("/charges")) == "200"
    own_redis.kill()
    pages = [post("/worker") for _ in range(3)]
    assert [page.status for page in pages] == [200] * 3 and pages[0].body != pages[2].body
    assert post("/charges").status == 503
    own_redis.start()
    wait_until(lambda: describe(post("/charges")) == "200 replayed", 120)


@pytest.mark.parametrize("store", ["redis", "postgres"])
@pytest.mark.parametrize(("language", "recipe"), [(Python, "python-check"), (Node, "init"), (Go, "go-check")])
def test_the_step_of_the_deployment_fails_on_a_wrong_uri(tmp_path, uri, store, language, recipe):
    project = language(tmp_path, uri)
    project.write_service()
    check = find_recipe("sh", recipe)
    project.run(check)
    with pytest.raises(subprocess.CalledProcessError):
        project.run(check, IDEM_STORE_URI=f"{store}://127.0.0.1:{free_port()}")


@pytest.mark.parametrize(("language", "file", "place", "option"), [
    (Python, "main.py", r"(?=user=user_id)", r"as in `(key=lambda x_request_key.*?)`"),
    (Node, "app.mjs", r"(?<=idem\.guard\()", r'give the guard `({ key: ".*?)`'),
    (Node, "app.mjs", r"(?<=idem\.guard\()", r"or `({ key: \(req\).*?)`"),
    (Go, "main.go", r"(?=idem\.User)", r"^`(idem\.Key\(func.*?)`"),
], ids=["python", "node-header", "node-body", "go"])
def test_a_client_can_send_its_key_in_another_place(request, tmp_path, language, file, place, option):
    project = language(tmp_path, "memory:")
    command = project.write_service()
    (tmp_path / file).write_text(replace(place, find_text(option) + ", ", (tmp_path / file).read_text()))
    project.compile()
    service = project.start(request, command)

    def pay(key):
        headers = [*ALICE, ("Content-Type", "application/json"), ("X-Request-Key", key)]
        return send(service, "/charges", None, headers=headers, body=json.dumps({"id": key}).encode())

    first, retry, other = pay("order-1"), pay("order-1"), pay("order-2")
    assert retry.replayed and retry.body == first.body != other.body and other.status == first.status < 300
    assert describe(send(service, "/charges", None, headers=ALICE)) == "400 key-missing"


def test_fastapi_finds_the_key_in_a_body_that_its_route_validates(request, tmp_path):
    project, main = Python(tmp_path, "memory:"), tmp_path / "main.py"
    command = project.write_service()
    option, function = find_text(r"`(key=order_id)`"), find_text(r"`(def order_id.*?)`")
    model = f"from pydantic import BaseModel\nclass Order(BaseModel): id: str\n{function}\n"
    main.write_text(model + replace(r"user=user_id\)\nasync def charge\(", f"user=user_id, {option})\nasync def charge(order: Order", main.read_text()))
    service = project.start(request, command)

    def pay(**order):
        return send(service, "/charges", None, headers=[*ALICE, ("Content-Type", "application/json")], body=json.dumps(order).encode())

    assert [describe(pay(id=key)) for key in ("order-1", "order-1", "order-2")] == ["200", "200 replayed", "200"]
    assert [error["loc"] for error in json.loads(pay().body)["detail"]] == [["body", "id"]]


def test_pythons_test_passes_and_a_task_repeats_only_its_receipt(tmp_path):
    project = Python(tmp_path, "memory:")
    project.write_service()
    task = "import celery\napp_of_tasks = celery.Celery()\n" + replace("@app", "@app_of_tasks", find_recipe("python", "celery-first"))
    (tmp_path / "test_main.py").write_text(find_recipe("python", "python-test") + find_python_jobs() + task + """
from unittest.mock import Mock
bank, mailer = Mock(transfer=Mock(return_value=object())), Mock(send=Mock(side_effect=[OSError, None]))

def test_the_task():
    assert [settle.apply((1042, 500)).state for _ in range(2)] == ["SUCCESS", "SUCCESS"]
    assert (bank.transfer.call_count, mailer.send.call_count) == (1, 2)
""")
    assert "2 passed" in project.run("python -m pytest")


def test_nodes_test_passes(tmp_path):
    project = Node(tmp_path, "memory:")
    project.write_service()
    (tmp_path / "app.test.mjs").write_text(find_recipe("js", "app.test.mjs"))
    assert "pass 1" in project.run("node --test", PORT="0")


def test_nodes_image_refuses_the_memory_store(tmp_path):
    project = Node(tmp_path, "memory:")
    project.write_service("process.exit();")
    variables = dict(re.findall(r"(?m)^ENV (\w+)=(.*)", find_recipe("dockerfile", "node-image")))
    assert "memory:" in project.run("! node app.mjs 2>&1", PORT="0", **variables)


@pytest.mark.parametrize("store", ["postgres"])
def test_nodes_job_refuses_a_second_seat_instead_of_returning_the_first(request, tmp_path, uri, key):
    project = Node(tmp_path, uri)
    loop = "let ticket; for (const seat of [1, 2]) ticket ="
    command = project.write_service(replace("const ticket =", loop, find_recipe("js", "express-job")) + """
        import pg from "pg";
        const pool = new pg.Pool({ connectionString: process.env.DATABASE }), sellSeat = (tx, seat) => ({ seat });
        class SeatTaken extends Error {}
        app.use((error, req, res, next) => res.status(500).send(error.code));""")
    service = project.start(request, command, DATABASE=f"postgres://owner@{postgres().host}:{postgres().port}/postgres")
    assert send(service, "/seats/1", key, headers=ALICE).body == b"key-reused"


@pytest.mark.parametrize("store", ["postgres"])
def test_nodes_jobs_repeat_only_what_has_failed(request, tmp_path, uri, key):
    project, table = Node(tmp_path, uri), f"seats_{key[:8]}"
    postgres().sql(f"CREATE TABLE {table} (seat int PRIMARY KEY)")
    jobs = find_recipe("js", "first-jobs").partition("const channel")[0]
    command = project.write_service(jobs + find_recipe("js", "express-job") + """
        import pg from "pg";
        const pool = new pg.Pool({ connectionString: process.env.DATABASE }), seats = process.env.TABLE;
        class SeatTaken extends Error {}
        let receipts = 0;
        const payOut = () => (console.log("payout"), 1n); // JSON cannot hold that result.
        function sendReceipt() {
          console.log("receipt");
          if (++receipts === 1) throw new Error("the mail server is busy");
        }
        async function sellSeat(tx, seat) {
          const { rowCount } = await tx.query(`INSERT INTO ${seats} VALUES ($1) ON CONFLICT DO NOTHING`, [seat]);
          if (!rowCount) throw new SeatTaken();
          await handle({ id: seats, cents: 500 });
          return { seat };
        }""")
    service = project.start(request, command, TABLE=table, DATABASE=f"postgres://owner@{postgres().host}:{postgres().port}/postgres")
    answers = [describe(send(service, "/seats/1", f"{buyer}-{key}", headers=ALICE)) for buyer in "aaab"]
    assert answers == ["500", "201", "201 replayed", "409"]
    assert service.log.read_text().split() == ["payout", "receipt", "receipt"]
