"""The command "python -m idem_middleware", the warnings, and the manual's page on jobs."""

import json

import pytest

from harness.postgres import postgres
from harness.python_jobs import Worker, both_versions, run_python

pytestmark = pytest.mark.release
over_servers = pytest.mark.parametrize("store", ["redis", "postgres"])


def command(*words, store="", **more):
    """Returns all that it prints."""
    done = run_python("-m", "idem_middleware", *words, IDEM_STORE_URI=store, **more)
    assert "Traceback" not in done.stderr and "s3cret" not in done.stdout + done.stderr
    return done.stdout + done.stderr


def test_help_names_the_commands_and_the_exit_codes():
    said = command("--help")
    assert all(word in said for word in ("init", "list", "get", "resolve", "IDEM_STORE_URI", "Exit codes"))
    assert "--retry" in command("resolve", "--help") and command("--version")[0].isdigit()


def test_a_mistake_is_named_and_shows_no_password(tmp_path):
    absent = f"unix:{tmp_path}/none"
    for words, code, expected in [
        (["list"], 2, "IDEM_STORE_URI"),
        (["list", "memory:"], 2, "only its own process"),
        (["list", f"lmdb:{tmp_path}"], 3, "use redis://HOST"),
        (["list", absent, "--job", ""], 2, "--job needs a value"),
        (["list", absent], 3, "No such file or directory"),
        (["init", f"postgres://me:s3cret@/shop?host={tmp_path}"], 3, "No such file or directory"),
        (["init", absent, "--role", "shop"], 2, "postgres://"),
        (["init", absent, "--single-statement"], 2, "needs --print"),
        (["get", "1042", "-s", absent], 2, "--scope or --job"),
        (["get", "1042", "redis://:s3cret@localhost"], 2, "too many arguments"),
        (["redis://:s3cret@localhost", "list"], 2, "one of the commands"),
        (["resolve", "1042", "--job=pay", "-s", absent], 2, "--retry"),
        (["resolve", "1042", "--job=pay", "-s", absent, "--result", f"{tmp_path}/none"], 2, "cannot read"),
        (["resolve", "1042", "--job=pay", "-s", absent, "--result", "-"], 2, "is not JSON"),
    ]:
        assert expected in command(*words, code=code)


@both_versions
def test_init_makes_and_upgrades_a_schema_that_the_application_can_use(key, versions):
    old, new = (name + key[:8] for name in ("old", "new"))
    postgres().need(old, version=2)
    assert "to an administrator" in command("init", postgres().uri(new), code=3, versions=versions)
    with Worker(versions) as worker:
        assert "python -m idem_middleware init" in worker.ask("try_uri", postgres().uri(new), "ready")
        assert "created" in command("init", postgres().uri(new, "owner"), "--role", "gateway", versions=versions)
        assert worker.ask("try_uri", postgres().uri(new) + "&timeout=10s") == "it works"
    assert "exists" in command("init", store=postgres().uri(new, "owner"), versions=versions)
    assert "from version 2 to 3" in command("init", postgres().uri(old, "owner"), "--upgrade", versions=versions)
    assert "CREATE TABLE" in command("init", "--print", versions=versions)
    assert command("init", "--print", "--single-statement", versions=versions).startswith("DO ")


@over_servers
def test_the_doubts_of_jobs_are_listed_shown_and_resolved(uri, key):
    def run(name, *words, **more):
        return command(name, "--job", key, *words, store=uri, **more)

    with Worker() as worker:
        worker.ask("open_store", uri)
        for order, result in [(1, "fail"), (["eu", 2], "fail"), (3, "shipped")]:
            worker.ask("ship", order, result, key)
        doubts = [json.loads(line) for line in run("list", "--state", "in_doubt", "--json").splitlines()]
        assert sorted((each["label"], each["error"]) for each in doubts) == [("1", "BrokenPipeError"), ("eu:2", "BrokenPipeError")]
        assert run("list").count("\n") == 4 and '"shipped"' in run("get", "3")
        assert "No such key" in run("get", "4", code=1)

        assert "add --yes" in run("resolve", "1", "--retry", code=2)
        assert "has changed" in run("resolve", "1", "--retry", "--yes", "--etag", '"other"', code=1)
        assert "--replace" in run("resolve", "3", "--retry", "--yes", code=1)
        assert worker.ask("ship", 1, "again", key) == "outcome-unknown"

        assert "released" in run("resolve", "1", "--retry", "--yes")
        assert "recorded" in run("resolve", "eu:2", "--result", "-", "--yes", typed='{"by": "hand é"}')
        assert [worker.ask("ship", order, "again", key) for order in (1, ["eu", 2], 3)] == ["again", {"by": "hand é"}, "shipped"]
        assert "no keys were found" in run("list", "--state", "in_doubt")


@pytest.mark.parametrize("store", ["redis"])
@pytest.mark.parametrize("path, scope", [("/user", ["7"]), ("/parts", ["a:b", "7"]), ("/scope", ["token"])])
def test_the_doubt_of_a_request_is_resolved_with_a_response(uri, key, path, scope):
    def send():
        return json.loads(run_python("-m", "with_flask", path, key, STORE=uri).stdout)

    run_python("-m", "with_flask", path, key, "crash", STORE=uri)
    assert "outcome-unknown" in send()[2]
    words = [key, *(f"--scope={part}" for part in scope)]
    assert json.loads(command("get", *words, "--json", store=uri))["state"] == "in_doubt"
    resolve = ["resolve", *words, "--yes", "--response", "-"]
    assert "--force" in command(*resolve, store=uri, typed='{"status": 503}', code=1)
    command(*resolve, store=uri, typed='{"status": 201, "headers": {"Location": "/charges/1"}, "body": {"id": 1}}')
    assert send() == [201, "/charges/1", '{"id":1}']


def test_warnings_go_to_logging_in_pythons_words_and_can_be_silenced():
    program = """if True:
        import logging, idem_middleware
        logging.basicConfig(format="%%(name)s %%(levelname)s %%(idem_code)s %%(message)s")
        job = idem_middleware.Idem("memory:", silence=%r, ttl="1d").once("ship", key=lambda order: order)(lambda order: 1 / 0)
        for _ in range(5):
            try:
                job(1)
            except Exception:
                pass"""
    said = run_python("-c", program % []).stderr
    codes = ["memory-store", "in-doubt", "retry-in-doubt"]
    assert [line.split()[:3] for line in said.splitlines()] == [["idem", "WARNING", code] for code in codes]
    assert "python -m idem_middleware list" in said and not any(word in said for word in ("LMDB", "npx", "thread", " ask", "{"))
    assert run_python("-c", program % codes).stderr == ""


def test_the_examples_of_the_page_on_jobs_work(key):
    name = "s" + key[:8]
    postgres().need(name)
    database = f"postgresql+psycopg://owner@127.0.0.1:{postgres().port}/postgres"
    run_python("-m", "manual", IDEM_STORE_URI=f"{database}?schema={name}&timeout=10s", DATABASE=database, TABLE=name)
