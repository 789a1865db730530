"""The command "init" of the Go module. go/command_test.go has the other commands."""
import subprocess
import uuid

import pytest

from harness.go_service import build_command
from harness.idem import idem
from harness.postgres import postgres

pytestmark = pytest.mark.release


@pytest.fixture(scope="module")
def command():
    def run(*words, code=0, store=""):
        environment = {"IDEM_STORE_URI": store, "GORACE": "atexit_sleep_ms=0"}
        done = subprocess.run([build_command(), *words], env=environment, capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == code and "s3cret" not in done.stderr, done.stderr
        return done.stderr if code else done.stdout

    return run


@pytest.mark.parametrize("words", ["", "--single-statement", "--single-statement --upgrade"])
def test_it_prints_the_sql_of_the_native_command(command, words):
    common = "init", "--print", "--role", "shop", *words.split()
    assert command(*common) == idem(*common, "--service", "shop", "postgres://")


def test_it_creates_the_schema_for_a_role(command):
    schema = "go_" + uuid.uuid4().hex
    assert "to an administrator" in command("init", store=postgres().uri(schema), code=3)
    assert "created" in command("init", postgres().uri(schema, "owner"), "--role", "gateway")
    assert "exists" in command("init", "--store", postgres().uri(schema))
