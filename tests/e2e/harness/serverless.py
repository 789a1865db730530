"""A mock of AWS Lambda's Runtime API, and what docs/packages/serverless.md promises under it in each language."""
import base64
import contextlib
import http.server
import json
import queue
import signal
import subprocess
import threading
import time
import uuid

from .gateway import freeze, settle
from .hosted import Hosted
from .wait import wait_until



def make_event(key):
    """As from a function URL, or from API Gateway with the payload format 2.0."""
    headers = {"host": "shop.example", "authorization": "Bearer alice", "content-type": "application/json", "idempotency-key": key}
    return {"version": "2.0", "routeKey": "$default", "rawPath": "/charges", "rawQueryString": "", "headers": headers,
            "requestContext": {"requestId": str(uuid.uuid4()), "http": {"method": "POST", "path": "/charges", "sourceIp": "192.0.2.1"}},
            "body": '{"amount":10}', "isBase64Encoded": False}


class RuntimeApi(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def handle(self):
        with contextlib.suppress(ConnectionError):  # The client was killed.
            super().handle()

    def do_GET(self):
        assert self.path == "/2018-06-01/runtime/invocation/next"
        self.answer(200, self.server.events.get(), {
            "Lambda-Runtime-Aws-Request-Id": uuid.uuid4(), "Lambda-Runtime-Deadline-Ms": int(time.time() + 900) * 1000,
            "Lambda-Runtime-Invoked-Function-Arn": "arn:aws:lambda:eu-west-1:000000000000:function:shop"})

    def do_POST(self):
        """Lambda freezes a little later, when the client asks for the next event."""
        result = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        freeze(self.server.process.pid)
        self.server.results.put(result)
        self.answer(202, {"status": "OK"}, {})

    def answer(self, status, value, headers):
        body = json.dumps(value).encode()
        self.send_response(status)
        for name, text in {**headers, "Content-Type": "application/json", "Content-Length": len(body)}.items():
            self.send_header(name, str(text))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Instance(http.server.ThreadingHTTPServer):
    """One process of a function, which runs only between an event and its response."""

    def __init__(self, home, command, environment):
        super().__init__(("127.0.0.1", 0), RuntimeApi)
        self.events, self.results = queue.SimpleQueue(), queue.SimpleQueue()
        self.process = subprocess.Popen(command, cwd=home, env={**environment, "AWS_LAMBDA_RUNTIME_API": f"127.0.0.1:{self.server_port}"})
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_):
        self.kill()
        self.shutdown()
        self.server_close()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def send(self, key):
        self.events.put(make_event(key))
        self.process.send_signal(signal.SIGCONT)

    def invoke(self, key, timeout=60):
        """Returns the status, then "replayed" or Idem's code, and the charge's id."""
        self.send(key)
        result = self.results.get(timeout=timeout)
        assert "statusCode" in result, result
        body = json.loads(base64.b64decode(result["body"]) if result["isBase64Encoded"] else result["body"])
        return result["statusCode"], "replayed" if "idempotent-replayed" in result["headers"] else body.get("code"), body.get("id")


@contextlib.contextmanager
def start_two(home, command, environment):
    """The function's work adds a line to the file "ledger", and does not end while the file "hold" exists."""
    (home / "ledger").touch()
    with Hosted("redis") as store:
        environment = {**environment, "IDEM_STORE_URI": store.uri()}
        with Instance(home, command, environment) as first, Instance(home, command, environment) as second:
            yield first, second, store


def count_runs(home):
    return len((home / "ledger").read_text().splitlines())


def check_freeze(home, command, environment):
    with start_two(home, command, environment) as (first, second, store):
        store.wire.delay = 0.05
        status, _, charge = first.invoke("before")
        store.wire.forget_connections()  # A record that was still on its way would be lost.
        store.wire.delay = 0
        assert status == 201 and second.invoke("before") == (201, "replayed", charge)

        settle(2.5)  # Idem takes a gap of two seconds for a freeze.
        status, _, charge = first.invoke("after")
        assert status == 201 and second.invoke("after") == (201, "replayed", charge)
        assert count_runs(home) == 2


def check_kill(home, command, environment, idem):
    """idem: the package's command."""
    with start_two(home, command, environment) as (first, second, store):
        assert second.invoke("warm")[0] == 201
        (home / "hold").touch()
        first.send("killed")
        wait_until(lambda: count_runs(home) == 2, 60)
        assert second.invoke("killed", timeout=15) == (409, "in-progress", None)  # By default it would wait for 20 s.

        first.kill()
        (home / "hold").unlink()
        wait_until(lambda: second.invoke("killed") != (409, "in-progress", None), 60)
        assert second.invoke("killed") == (409, "outcome-unknown", None) and count_runs(home) == 2

        subprocess.run([*idem, "resolve", "killed", "--scope", "7", "--retry", "--yes"], cwd=home,
                       env={**environment, "IDEM_STORE_URI": store.uri()}, check=True, timeout=60)
        assert second.invoke("killed")[:2] == (201, None) and count_runs(home) == 3
