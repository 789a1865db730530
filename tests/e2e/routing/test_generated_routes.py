"""The guarantees hold in generated configurations, whichever way nginx routes a request.

IDEM_TEST_SEED chooses the configurations, as in IDEM_TEST_SEED=7,100-199.
"""
import contextlib
import os
import pathlib
import shlex
import shutil
import sys

import pytest

from harness.counts import read_seeds
from harness.stores import store_line
from routes.backend import Backend
from routes.checker import Trial
from routes.generator import FILES, Route

SHORT, EXTRA, FULL = 20, 50, 1000
KEYS = 8
# The checker needs all that a request causes to have happened when it is answered.
NOT_LATE = "idempotency_late 0;"

pytestmark = pytest.mark.filterwarnings("error::pytest.PytestUnhandledThreadExceptionWarning")


def seeds():
    if chosen := read_seeds():
        return chosen
    return [*range(SHORT), *(pytest.param(seed, marks=pytest.mark.ci if seed < EXTRA else pytest.mark.sweep) for seed in range(SHORT, FULL))]


@contextlib.contextmanager
def running(nginx, http, server):
    gateway = nginx(server, run=False, http=store_line(size="8m") + NOT_LATE + http, workers=1, connections=128)
    os.mkdir(gateway.path("cache"))
    for name, text in FILES.items():
        path = pathlib.Path(gateway.path(name))
        path.parent.mkdir(exist_ok=True)
        path.write_text(text, "ascii")
    try:
        yield gateway.start()
    finally:
        gateway.stop()
    shutil.rmtree(gateway.dir)  # stays after a failure


def command(seed):
    environment = {**os.environ, "IDEM_TEST_SEED": str(seed)}
    settings = [f"{name}={shlex.quote(value)}" for name, value in environment.items() if name.startswith("IDEM_")]
    return " ".join([*settings, sys.executable, "-m pytest", os.path.relpath(__file__)])


@pytest.mark.parametrize("seed", seeds())
def test_a_generated_route_keeps_the_guarantees(nginx, seed):
    route, trial = Route(seed), None
    with contextlib.closing(Backend()) as backend:
        configuration = route.text(backend.addresses, guarded=True)
        try:
            with running(nginx, *configuration) as guarded, running(nginx, *route.text(backend.addresses, guarded=False)) as plain:
                for number in range(KEYS):
                    trial = Trial(f"seed-{seed}-key-{number}", number % 2 == 1, route, backend, guarded, plain)
                    trial.run()
        finally:  # pytest shows this after a failure
            print(f"Seed {seed}. To repeat it: {command(seed)}", "# http", configuration[0], "# server", configuration[1],
                  "# the requests of the last key", *(trial.log if trial else []), sep="\n")
