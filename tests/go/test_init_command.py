"""The Go module's command."""
import subprocess
import uuid

import pytest

from harness.go_service import GO, SOURCES, find_environment
from harness.idem import idem
from harness.postgres import postgres

pytestmark = pytest.mark.extra


@pytest.fixture(scope="module")
def command(tmp_path_factory):
    program = tmp_path_factory.mktemp("command") / "idem-middleware"
    subprocess.run([GO, "build", "-race", "-o", program, "idem.invalid/middleware/idem/cmd/idem-middleware"], cwd=SOURCES, env=find_environment(), check=True)

    def run(*words, code=0, store=""):
        environment = {"IDEM_STORE_URI": store, "GORACE": "atexit_sleep_ms=0"}
        done = subprocess.run([program, *words], env=environment, capture_output=True, text=True, timeout=120, check=False)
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


def test_a_mistake_is_named_and_shows_no_password(command):
    assert "--single-statement" in command("--help")
    for words, expected in {
        "list": "the command init",
        "init": "name a postgres:// store",
        "init memory:": "name a postgres:// store",
        "init a b": "too many",
        "init --single-statement": "needs --print",
        "init --print=postgres://me:s3cret@/shop": "invalid",
    }.items():
        assert expected in command(*words.split(), code=2).splitlines()[0]
