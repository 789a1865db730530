"""Runs a row's program under its server, and talks to it: over HTTP, or through a queue of jobs."""
import base64
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import uuid

from harness.client import Http1
from harness.manual import find_text
from harness.node import WASM, find_modules
from harness.outcomes import describe
from harness.ports import free_port
from harness.python_package import find_package, find_python, find_uwsgi
from harness.redis import Redis
from harness.wait import wait_until

import programs
from rows import GUNICORN_ASGI, ONE_PROCESS, UWSGI
from slow_mail import start_mail_server

APP = pathlib.Path(__file__).with_name("app")
# for a boot, an answer, a recovery or an exit
PATIENCE_S = 60


def eventually(condition):
    """Returns the first true value of condition(), or else None."""
    with contextlib.suppress(AssertionError):
        return wait_until(condition, PATIENCE_S)
    return None


class Service:
    """A server in a folder of its own. Without a store, its program has no Idem.

    A subclass has prepare(), which writes the program and returns its command. Its visit() and charge() return
    a description of the answer, and the worker's process id or the body. Its constants are those descriptions.
    """

    CRASHES = "Fatal Python|Segmentation|SIGSEGV|SIGABRT|WORKER TIMEOUT|NO MERCY|Exception ignored|Exception in thread|Traceback"
    aborts_work_at_stop = False

    def __init__(self, row, store, folder, stack):
        self.row, self.store, self.folder, self.stack = row, store, folder, stack
        self.workers = 1 if row.server in ONE_PROCESS else 2
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(folder), "IDEM_CENSUS": "on"}
        if store:
            self.environment["IDEM_STORE_URI"] = store.uri
        shutil.copytree(APP, folder, dirs_exist_ok=True)
        for ledger in ("effects", "results"):
            (folder / ledger).touch()
        command, log = self.prepare(), stack.enter_context(open(folder / "log", "ab"))
        self.process = stack.enter_context(subprocess.Popen(
            command.split(), cwd=folder, env=self.environment, stdin=subprocess.PIPE, stdout=log, stderr=log, start_new_session=True))
        stack.callback(self.kill)

    def prepare_python(self, versions):
        """Returns the interpreter."""
        (self.folder / "main.py").write_text(programs.write_python(self.row, self.store))
        self.environment |= {"PYTHONPATH": f"{find_package()}:{self.folder}", "LOG": self.row.log, "MAIL_PORT": str(start_mail_server(self.stack))}
        return find_python(versions)

    def kill(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)

    def read_log(self):
        return (self.folder / "log").read_text(errors="replace")

    def count_runs(self, order):
        return (self.folder / "effects").read_text().split().count(order)

    def reload(self):
        self.process.send_signal(signal.SIGHUP)

    def stop(self):
        self.process.terminate()


class Site(Service):
    DONE, REPLAYED, FAILED, IN_DOUBT, STORE_IS_DOWN = "201", "201 replayed", "502", "409 outcome-unknown", "503 store-unavailable"
    HEADERS = [("Authorization", "Bearer alice"), ("Content-Type", "application/json")]
    worker_signal = signal.SIGTERM

    def __init__(self, *arguments):
        self.port = free_port()
        super().__init__(*arguments)

    def post(self, target, key=None):
        """Retries after a network error, as the guide tells clients to. A timeout is final."""
        def attempt():
            try:
                with Http1(self.port, PATIENCE_S) as client:
                    client.send(target, key, headers=self.HEADERS)
                    answer = client.read()
            except TimeoutError:
                return "no answer", None
            except ConnectionError:
                return self.process.poll() is not None and (f"the server has ended with {self.process.returncode}", None)
            return describe(answer), answer.body

        return eventually(attempt) or ("no connection", None)

    def visit(self):
        answer, body = self.post("/visit")
        return (self.DONE, json.loads(body)["pid"]) if answer == "200" else (answer, None)

    def charge(self, order):
        return self.post(f"/charges?{order}", order)

    def hang_up(self, order):
        """Leaves as soon as the work has begun."""
        with Http1(self.port, PATIENCE_S) as client:
            client.send(f"/charges?{order}", order, headers=self.HEADERS)
            eventually(lambda: self.count_runs(order))

    def replace_workers(self, pids):
        for pid in pids:
            os.kill(pid, self.worker_signal)
        # Node's cluster can lose a connection that it hands to a worker that is ending.
        eventually(lambda: not any(os.path.exists(f"/proc/{pid}") for pid in pids))


class PythonSite(Site):
    def prepare(self):
        server, is_preloaded = self.row.server, self.row.loading == "preload"
        if server == "daphne":
            self.aborts_work_at_stop = True
            return f"{self.prepare_python('extensions')} -m daphne --bind 127.0.0.1 --port {self.port} main:application"
        if server in UWSGI:
            self.aborts_work_at_stop, self.worker_signal = True, signal.SIGHUP
            python = self.prepare_python("oldest")  # Without it, a reload would leave the virtual environment.
            options = {
                "uwsgi": "",
                "uwsgi_threads": "--threads 4",
                "uwsgi_gevent": "--gevent 20 --gevent-early-monkey-patch",
                "uwsgi_gevent_late": "--gevent 20 --gevent-monkey-patch",
            }[server]
            return (f"{find_uwsgi()} --binary-path {python} --http-socket 127.0.0.1:{self.port} --module main --master --processes 2 "
                    f"--die-on-term --need-app --post-buffering 65536 --add-header Connection:close {options}" + " --lazy-apps" * (not is_preloaded))
        python = self.prepare_python("newest")
        if server.startswith("uvicorn"):
            # A busy machine needs a longer check. But if a worker ends during one, uvicorn waits that long to replace it.
            return f"{python} -m uvicorn main:application --port {self.port} --workers {self.workers} --timeout-worker-healthcheck {PATIENCE_S // 3}"
        options = {
            "gunicorn": "",
            "gunicorn_threads": "--threads 4",
            GUNICORN_ASGI: "--worker-class asgi " + find_text(r"`(--asgi-disconnect-grace-period \d+)`"),
        }.get(server, "--worker-class gevent")
        return (f"{python} -m gunicorn main --bind 127.0.0.1:{self.port} --workers 2 --no-control-socket --timeout {2 * PATIENCE_S} {options}"
                + " --preload" * is_preloaded)


class NodeSite(Site):
    CRASHES = r"FATAL ERROR|Segmentation|Uncaught|unhandled|\n +at "

    def prepare(self):
        modules = find_modules()["NODE_PATH"]
        (self.folder / "node_modules").symlink_to(modules)
        (self.folder / "main.mjs").write_text(programs.write_node(self.row, self.store))
        self.environment |= {**WASM, "NODE_PATH": modules, "PORT": str(self.port), "NODE_ENV": "production"}
        if self.row.server != "pm2":
            return "node cluster.mjs" if self.row.server == "cluster" else "node main.mjs"
        self.worker_signal = signal.SIGINT
        # Without the last two, PM2 asks its makers' server for a newer version.
        self.environment |= {"PM2_HOME": "pm2", "PM2_KILL_TIMEOUT": f"{PATIENCE_S}000", "PM2_DISCRETE_MODE": "1", "PM2_DISABLE_VERSION_CHECK": "1"}
        return f"node {modules}/.bin/pm2-runtime start main.mjs --no-auto-exit --instances 2"


class Queue(Service):
    """A subclass has send(), which delivers a sale, or without one a visit."""

    DONE, REPLAYED, FAILED, IN_DOUBT, STORE_IS_DOWN = "done", "done", "ConnectionError", "outcome-unknown", "store-unavailable"
    TASKS_PER_WORKER = 8

    def deliver(self, *sale):
        def find_result():
            lines = map(str.split, (self.folder / "results").read_text().splitlines())
            return next((words[1] for words in lines if words[0] == delivery), None)

        delivery = str(uuid.uuid4())
        self.send(delivery, *sale)
        eventually(lambda: find_result() or self.process.poll() is not None)
        return find_result() or "no answer"

    def visit(self):
        result = self.deliver()
        return (self.DONE, int(result)) if result.isdigit() else (result, None)

    def charge(self, order):
        return self.deliver(order), None

    def replace_workers(self, pids):
        """The pool does that itself, after TASKS_PER_WORKER further visits."""


class Celery(Queue):
    CRASHES = Service.CRASHES.replace("Traceback", "WorkerLostError")  # Celery logs the traceback of each failed task.
    STORE_IS_DOWN = "Ignore"  # The task is queued again.

    def prepare(self):
        self.broker = Redis()
        self.stack.callback(self.broker.stop)
        self.environment |= {"BROKER": f"redis://127.0.0.1:{self.broker.port}", "C_FORCE_ROOT": "1"}
        return (f"{self.prepare_python('newest')} -m celery --app main worker --pool prefork --concurrency 2 --without-mingle --without-gossip"
                + f" --max-tasks-per-child {self.TASKS_PER_WORKER}" * (self.row.ending == "replace"))

    def send(self, delivery, *sale):
        """Writes Celery's message, because the tests' own Python has no Celery."""
        body = [[*sale, 500] if sale else [], {}, {}]
        self.broker.cli("LPUSH", "celery", json.dumps({
            "body": base64.b64encode(json.dumps(body).encode()).decode(),
            "content-type": "application/json",
            "content-encoding": "utf-8",
            "headers": {"task": "settle" if sale else "main.visit", "id": delivery},
            "properties": {"body_encoding": "base64", "delivery_tag": delivery, "delivery_info": {"exchange": "", "routing_key": "celery"}},
        }))


class Pool(Queue):
    def prepare(self):
        method = "fork" if self.row.loading == "preload" else "spawn"
        return f"{self.prepare_python('newest')} main.py {method} {self.TASKS_PER_WORKER if self.row.ending == 'replace' else 0}"

    def send(self, *words):
        with contextlib.suppress(BrokenPipeError):  # deliver() then reports that no answer has come.
            os.write(self.process.stdin.fileno(), " ".join(words).encode() + b"\n")

    def stop(self):
        self.process.stdin.close()


def choose_service(row):
    if row.framework == "job":
        return Celery if row.server == "celery" else Pool
    return NodeSite if row.framework in ("express", "fastify") else PythonSite
