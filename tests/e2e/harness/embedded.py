"""A scripted service in C behind the adapter for libmicrohttpd (tests/microhttpd/service.c)."""
import contextlib
import os
import pathlib
import re
import subprocess

from . import anonymous
from .client import Http1
from .gateway import BUILD
from .ports import free_port

PROGRAM = os.environ.get("IDEM_SERVICE", os.path.join(BUILD, "tests", "microhttpd", "mhd_service"))
MODES = ("threads", "pool", "external")


class Service:
    """mode: how its daemon serves. uri: of its store. routes: for idem_mhd_route(). settings: see set() in service.c."""

    def __init__(self, directory, mode, uri, routes=(), **settings):
        settings = {**anonymous.settings(names_callers="account" in settings or "scope_required" in settings), **settings}
        self.log = os.path.join(str(directory), "service.log")
        self.command = [PROGRAM, mode, None, uri, *(f"route={line}" for line in routes), *(f"{name}={value}" for name, value in settings.items())]
        self.process = None
        self.port = None

    def start(self):
        for _ in range(5):
            self.port = self.command[2] = free_port()
            with open(self.log, "ab") as log:
                self.process = subprocess.Popen([str(word) for word in self.command], stdin=subprocess.PIPE,
                                                stdout=subprocess.PIPE, stderr=log)
            if self.process.stdout.readline() == b"ready\n":
                return self
            self.end()
        raise AssertionError("the service did not start: " + self.said())

    def end(self):
        """Its exit code."""
        self.process.stdin.close()
        try:
            return self.process.wait(30)
        finally:
            self.process.kill()  # one that hangs
            self.process.stdout.close()

    def stop(self):
        """It has answered all, and kept nothing."""
        if self.process is not None:
            code, self.process = self.end(), None
            assert code == 0, (code, self.said())

    def kill(self):
        self.process.kill()
        self.end()
        self.process = None

    def said(self):
        """Without the line that each new store has."""
        with open(self.log, encoding="utf-8") as log:
            return "".join(line for line in log if "so a new, empty one was made" not in line)

    def count_connection_threads(self):
        """In the mode "threads", libmicrohttpd gives each connection a thread of that name."""
        count = 0
        for thread in os.listdir(f"/proc/{self.process.pid}/task"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # It has just ended.
                count += pathlib.Path(f"/proc/{self.process.pid}/task/{thread}/comm").read_text() == "MHD-connection\n"
        return count

    def warnings(self):
        return set(re.findall(r"\[([a-z-]+)\]$", self.said(), re.M))

    def get(self, target):
        """In a pool a connection may be given to a thread that is in the handler: then by another one."""
        for _ in range(20):
            try:
                with Http1(self.port, timeout=2) as client:
                    client.send(target, body=None, method="GET")
                    return client.read().body
            except TimeoutError:
                pass
        raise AssertionError("the service does not answer")

    def count(self):
        """Executions since it was started."""
        return int(self.get("/count"))

    def open(self):
        self.get("/open")


class WebService(Service):
    """The same on idem/web.h (tests/web/service.c). settings: for idem_web_set()."""

    def __init__(self, directory, uri, routes=("POST,PATCH /*", "PUT,DELETE /* required=off"), **settings):
        super().__init__(directory, "threads", uri, routes, **settings)
        self.command[0] = os.path.join(BUILD, "tests", "web", "web_service")
