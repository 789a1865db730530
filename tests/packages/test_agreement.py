"""One table for the rules that each package decides itself. e2e/library/test_hosts.py has those of the engine.

One application in each language serves all tests, on a shared store. Its handler obeys the script of harness/application.py.
With "foreign", the status comes from an error of a common HTTP client, and with "unfamiliar" from that of an unknown one.

    /plain/NAME  has a guard whose scope is Authorization
    /cart        has the contract double-submit, and X-Cart names a guest: Node says { unverified }, the others set trust
    /order       has the contract double-submit, and X-User names a verified user
    /twice       has two guards
    /renamed     has X-Api-Key as its former scope
    /own         answers key-reused with 409, and takes a 500 for unknown
    /jobs/QUEUE  runs a job with the request's key
    /waiting     tells how many duplicates wait
"""

import contextlib
import dataclasses
import itertools
import os
import subprocess
import uuid

import pytest

from harness.client import request
from harness.go_service import GO, SOURCES, GoService, find_environment
from harness.languages import LANGUAGES
from harness.node import NodeService, find_modules
from harness.outcomes import describe
from harness.python_package import find_bare_python, find_package
from harness.python_service import PythonService
from harness.redis import redis
from harness.wait import wait_until

pytestmark = pytest.mark.release
in_each_language = pytest.mark.parametrize("language", LANGUAGES)

PATIENCE = 60
ALICE = ("Authorization", "alice")


@pytest.fixture(scope="module")
def services(tmp_path_factory):
    directory, uri = tmp_path_factory.mktemp("agreement"), f"unix:{redis().socket}?prefix={uuid.uuid4()}:&timeout=20s"
    options = {"wait": "10m", "timeout": "10m"}
    by_language = {
        "node": NodeService(directory, "express5", uri, program="agreement.js", options=options),
        "python": PythonService(directory, "fastapi", uri, options=options),
        "go": GoService(directory, "go", uri, options=options, agreement=True),
    }
    by_language["python"].config["framework"] = "agreement"
    with contextlib.ExitStack() as cleanup:
        for service in by_language.values():
            cleanup.callback(service.start().stop)
        yield by_language


@dataclasses.dataclass
class Row:
    """Each request names how it differs from Alice's. only names the languages that behave so, if the others do not."""

    name: str
    target: str
    requests: list
    answers: list
    executions: int
    only: tuple = tuple(LANGUAGES)


def clicks(*headers):
    return {"key": None, "headers": list(headers)}


def calls(name, former):
    return {"headers": [("Authorization", name), ("X-Api-Key", former)]}


RETRIED = [{}, {}]
CHANGED = [{}, {"body": b"[]"}]
ROWS = [
    Row("a guest with a cart needs a key", "/cart", [clicks(("X-Cart", "7"))] * 2 + [{"headers": [("X-Cart", "7")]}] * 2,
        ["201", "201", "201", "201 replayed"], 3),
    Row("a verified user needs no key", "/order", [clicks(("X-User", user)) for user in "778"], ["201", "201 replayed", "201"], 2),
    Row("a user's second click may have the session of the first", "/order?h=Set-Cookie:sid=second-0123456789abcdef",
        [clicks(("X-User", "9"), ("Cookie", f"sid={session}-0123456789abcdef")) for session in ("first", "second")], ["201", "201 replayed"], 1),
    Row("a check of the form is no click", "/order", [clicks(("X-User", "6"), ("Precognition", "true"))] * 2 + [clicks(("X-User", "6"))] * 2,
        ["201", "201", "201", "201 replayed"], 3),
    Row("a former scope finds its response", "/renamed", [calls("old", "older"), calls("new", "old")], ["201", "201 replayed"], 1),
    Row("an error has the application's own answer", "/own", CHANGED, ["201", "409 key-reused"], 1),
    Row("outcome overrules a status", "/own?status=500", RETRIED, ["500", "409 outcome-unknown"], 1),
    Row("a returned 429 frees the key", "/plain/a?status=429", RETRIED, ["429", "429"], 2),

    # The differences that stay.
    Row("a second guard is an error", "/twice", RETRIED, ["500", "500 replayed"], 0, ("node", "go")),
    Row("the first guard covers the second", "/twice", RETRIED, ["201", "201 replayed"], 1, ("python",)),
    # Go has no such rows: its handlers throw no errors, so each status counts as returned.
    Row("a common client's error is another API's", "/plain/a?status=429&foreign=1", RETRIED, ["429", "429 replayed"], 1, ("node", "python")),
    Row("an unknown error is another API's", "/plain/a?status=429&unfamiliar=1", RETRIED, ["429", "429 replayed"], 1, ("node",)),
    Row("an unknown error is the application's", "/plain/a?status=429&unfamiliar=1", RETRIED, ["429", "429"], 2, ("python",)),
]


@pytest.mark.parametrize("language, row", [pytest.param(language, row, id=f"{language}: {row.name}") for row in ROWS for language in row.only])
def test_the_packages_follow_the_same_rules(services, language, row, key):
    service, usual = services[language], {"key": key, "headers": [ALICE], "body": key.encode()}
    service.forget()
    answers = [describe(request(service, row.target, **(usual | changes))) for changes in row.requests]
    assert (answers, service.count()) == (row.answers, row.executions), service.said()


@in_each_language
def test_a_duplicate_stops_waiting_when_its_client_leaves(services, language, key):
    """A difference stays: WSGI cannot tell Python that a client has left."""
    service = services[language]
    service.forget()

    def count_waiting():
        return int(request(service, "/waiting", None, method="GET", body=b"").body)

    with service.send("/plain/a?gate=1", key) as first:
        wait_until(service.count, PATIENCE)
        with service.send("/plain/a?gate=1", key):
            wait_until(lambda: count_waiting() == 1, PATIENCE)
        wait_until(lambda: count_waiting() == 0, PATIENCE)
        service.open()
        assert (describe(first.read()), service.count()) == ("201", 1)


@pytest.mark.parametrize("route", ["plain", "jobs"])
@pytest.mark.parametrize("pair", itertools.permutations(LANGUAGES, 2), ids="-".join)
def test_two_languages_with_equal_scopes_log_no_change_of_settings(services, pair, route):
    """A process compares the settings of a path when it first uses it, so each pair has its own. Jobs compare none."""
    target, both = f"/{route}/{'-'.join(pair)}", [services[language] for language in pair]
    for service in both:
        service.forget()
    keys = [str(uuid.uuid4()) for _ in both]
    for service, key in [*zip(both, keys), *zip(both, reversed(keys))]:
        assert service.post(target, key).status < 300
    assert [service.count() for service in both] == [1, 1]
    for service in both:
        assert "settings-changed" not in service.said()


NODE_TEST = """
const idem = require("idem-middleware").createIdem({ store: "memory:", scope: () => "alice" });
require("node:test")("memory", () => idem.start().then(() => idem.close()));
"""
PYTHON_TEST = """
import unittest
from idem_middleware import Idem

class Test(unittest.TestCase):
    def test_memory(self):
        Idem("memory:", ttl="1d").once("ship", key=lambda: "7")(lambda: None)()
"""
GO_TEST = """
package pod
import "testing"
import "idem.invalid/middleware/idem"

func TestMemory(t *testing.T) {
    if _, err := idem.Open("memory:"); err != nil {
        t.Fatal(err)
    }
}
"""


@in_each_language
def test_a_unit_test_may_use_the_memory_store_in_a_pod(language, tmp_path):
    """Each package's quick tests show that a server may not."""
    name, text, command, directory, environment = {
        "node": ("pod.test.js", NODE_TEST, ["node", "--test"], tmp_path, find_modules()),
        "python": ("test_pod.py", PYTHON_TEST, [find_bare_python(), "-m", "unittest"], tmp_path, {**os.environ, "PYTHONPATH": find_package()}),
        "go": ("pod_test.go", GO_TEST, [GO, "test", "-race", "-vet=off"], SOURCES, find_environment()),
    }[language]
    (tmp_path / name).write_text(text)
    subprocess.run([*command, tmp_path / name], cwd=directory, env={**environment, "KUBERNETES_SERVICE_HOST": "127.0.0.1"}, check=True, timeout=600)
