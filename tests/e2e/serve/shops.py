"""One shop in three frameworks (apps/transparency), and the guards that can stand before it.

/orders/            Checks the token (401), If-Match (412), the amount (422) and the rate limit (429). Then it has its effect.
    ?then=STATUS    After the effect, it redirects to /receipt.
    ?size=BYTES     Its answer is so large. The framework's middleware compresses it.
/account/           The same, but it redirects to /login instead of answering 401.
/pay/STATUS         The same, but it first redirects a stale session to /refresh, which redirects back.
/moved/STATUS/PATH  Redirects to /PATH.

Only Django has these:

/orders/?error=STATUS  Answers with this status instead of 422 and 429.
/again                 Like /orders/, but it first refreshes a stale session, and redirects to itself with 302.
/me                    Names the user, or redirects to /login.
"""
import contextlib
import json
import os
import re
import sys
import tempfile
import types

from harness.apps import APPS
from harness.client import request
from harness.node import find_modules
from harness.ports import free_port
from harness.served import Served
from harness.tools import Server

SECRET = "signs the tokens of the shop's customers"
SOURCES = APPS / "transparency"


class Shop(Server):
    def __init__(self, framework, directory):
        port = free_port()
        command = {
            "Django": [sys.executable, "-m", "gunicorn", "--threads=8", "--keep-alive=0", f"--bind=127.0.0.1:{port}", "shop_django"],
            "FastAPI": [sys.executable, "-m", "uvicorn", "--timeout-keep-alive=900", "--no-access-log", f"--port={port}", "shop_fastapi:app"],
            "Express": ["node", str(SOURCES / "shop_express.js")],
        }[framework]
        environment = find_modules() if framework == "Express" else {**os.environ, "PYTHONPATH": str(SOURCES)}
        self.directory = directory
        super().__init__(command, port, cwd=directory, env={**environment, "PORT": str(port), "SECRET": SECRET})

    def set(self, **states):
        """The states are "limited" and "stale"."""
        for name, holds in states.items():
            if holds:
                (self.directory / name).touch()
            else:
                (self.directory / name).unlink(missing_ok=True)

    def take(self, name):
        """Returns the new lines of "ledger" or "warnings"."""
        path = self.directory / name
        lines = path.read_text().splitlines() if path.exists() else []
        path.unlink(missing_ok=True)
        return lines

    @contextlib.contextmanager
    def behind_gateway(self, settings):
        """Yields the port of "idem serve", and a function that returns the codes of its new warnings."""
        words = ["--set", "silence=store-too-small", *(word for setting in settings for word in ("--set", setting))]
        with Served(tempfile.mkdtemp(dir=self.directory), *words, upstream=f"http://127.0.0.1:{self.port}", scope=None) as gateway:
            with open(gateway.err, encoding="utf-8") as log:
                yield types.SimpleNamespace(port=gateway.port, warnings=lambda: set(re.findall(r"\[([a-z]+-[a-z-]+)\]", log.read())))

    @contextlib.contextmanager
    def behind_middleware(self, place, options):
        """The same for guard() in Express. Its place is "first" or "afterLogin". The option "outcome" maps statuses to outcomes."""
        port = free_port()
        self.take("warnings")  # Discards those of earlier guards.
        body = json.dumps({"port": port, "place": place, "options": options}).encode()
        assert request(self, "/guarded", None, body=body, headers=[("Content-Type", "application/json")]).status == 200
        yield types.SimpleNamespace(port=port, warnings=lambda: set(self.take("warnings")))
