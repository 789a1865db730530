"""The Go package, and the programs in tests/go that use it."""
import fcntl
import functools
import json
import os
import pathlib
import subprocess

from .application import Application
from .gateway import BUILD, ROOT

SOURCES = pathlib.Path(ROOT, "tests/go")
# `make ci` shares the engine that Go has compiled for the quick tests. Other runs have the packed module, and the race detector.
IS_IN_PLACE = "IDEM_GO_IN_PLACE" in os.environ
MODULE = pathlib.Path(ROOT if IS_IN_PLACE else BUILD, "go")
RACE = [] if IS_IN_PLACE else ["-race"]
GO = f"{ROOT}/scripts/go"
HALTING = {"GORACE": "halt_on_error=1"}


@functools.cache
def find_environment():
    """Does what `make go` does, and returns the variables with which tests/go uses that module."""
    directory = pathlib.Path(BUILD, "go-tests")
    directory.mkdir(exist_ok=True)
    with open(directory / "lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        # scripts/test.py has made the module.
        if "IDEM_BUILD" not in os.environ:
            subprocess.run(["go/pack.py", BUILD, "--no-archives"], cwd=ROOT, check=True)
        workspace, text = directory / "go.work", f'go 1.27.0\nuse "{SOURCES}"\nreplace idem.invalid/middleware/idem => "{MODULE.resolve()}"\n'
        if not workspace.exists() or workspace.read_text() != text:
            workspace.write_text(text)
    return {**os.environ, "GOWORK": str(workspace.resolve()), "GOFLAGS": "-buildvcs=false -tags=libsqlite3,nomsgpack", "CGO_ENABLED": "1"}


@functools.cache
def build_program(name, package=None):
    """Returns the path of the program in tests/go/NAME, or in that package."""
    environment, program = find_environment(), pathlib.Path(BUILD, "go-tests", name).resolve()
    subprocess.run(["flock", f"{program}.lock", GO, "build", *RACE, "-o", program, package or f"./{name}"], cwd=SOURCES, env=environment, check=True)
    return program


def build_command():
    return build_program("idem-middleware", "idem.invalid/middleware/idem/cmd/idem-middleware")


class GoService(Application):
    """config: see tests/go/service/main.go."""

    def prepare(self):
        return [build_program("service")], {**os.environ, **HALTING}

    def stop(self):
        super().stop()
        assert "DATA RACE" not in self.said(), self.said()


class GoWorker:
    """A process that runs jobs on request. tests/go/worker/main.go has the requests."""

    def __init__(self, **environment):
        self.process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", build_program("worker")], env={**os.environ, **HALTING, **environment},
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        code = self.process.poll()
        self.process.kill()
        self.process.communicate()
        assert code is None, "the worker has ended"

    def send(self, *request):
        print(json.dumps(request), file=self.process.stdin, flush=True)

    def read(self):
        return json.loads(self.process.stdout.readline())

    def ask(self, *request):
        self.send(*request)
        return self.read()
