"""Today's packages find the requests and jobs of each released one. With the last release's, they share a store."""
import contextlib
import gzip
import pathlib

import pytest

from harness.outcomes import describe, problem
from harness.wait import wait_until
from releases import LAST, RELEASES, TODAY, Release, Version, list_releases
from services import Service, Worker, find_package
from storage import KINDS, create_store, upgrade_store

pytestmark = pytest.mark.release

LANGUAGES = {"express5": "node", "fastapi": "python", "django": "python", "flask": "python", "go": "go"}
SINCE = {"node": "0.4.0", "python": "0.7.0", "go": "0.7.0"}
STORES = {"node": KINDS, "python": ("redis", "postgres"), "go": ("redis", "postgres")}
FORMS = [(form, kind) for form, language in LANGUAGES.items() for kind in STORES[language]]
WORKERS = [(language, kind) for language in SINCE for kind in STORES[language]]
BODY = b'{"a": 1}'
RESULT = {"b": 1.5, "a": ["ü", None]}

both_ways = pytest.mark.parametrize("first, second", [(LAST, TODAY), (TODAY, LAST)])


def start_service(stack: contextlib.ExitStack, version: Version, directory: pathlib.Path, form: str, uri: str, **options: str) -> Service:
    service = Service(version, directory, form, uri, **options).start()
    stack.callback(service.stop)
    return service


def start_worker(stack: contextlib.ExitStack, version: Version, language: str, uri: str) -> Worker:
    worker = Worker(version, language)
    stack.callback(worker.stop)
    worker.ask("open_store", uri)
    return worker


def leave_doubt(service: Service) -> None:
    service.post("/a?status=502", "lost", body=BODY)
    wait_until(lambda: problem(service.post("/a?status=502", "lost", body=BODY)) == "outcome-unknown")


@pytest.mark.parametrize("release, language", [case for language, since in SINCE.items() for case in list_releases(since, language)])
def test_a_release_runs_with_its_own_package(release: Release, language: str) -> None:
    assert find_package(release, language).startswith(str(release.tree))


# ---- after an upgrade ----


@pytest.mark.parametrize("release, form, kind", [case for form, kind in FORMS for case in list_releases(SINCE[LANGUAGES[form]], form, kind)])
def test_the_requests_of_a_release_are_found(stack: contextlib.ExitStack, tmp_path: pathlib.Path, key: str, release: Release, form: str, kind: str) -> None:
    """Each version has its own defaults. In Node, a release has those of Idem.open()."""
    uri, target = create_store(kind, tmp_path, release), "/a?h=Location:/orders/1"
    with contextlib.ExitStack() as before:
        old = start_service(before, release, tmp_path, form, uri)
        records = {each: old.post(target, each, body=BODY) for each in (key, "order-1")}
        leave_doubt(old)
    upgrade_store(uri, release)
    today = start_service(stack, TODAY, tmp_path, form, uri)
    for each, record in records.items():
        again = today.post(target, each, body=BODY)
        assert (describe(again), again.get("Location"), again.body) == ("201 replayed", "/orders/1", record.body)
    assert problem(today.post(target, key, body=b'{"a": 2}')) == "key-reused"
    assert problem(today.post("/a?status=502", "lost", body=BODY)) == "outcome-unknown"
    assert today.count() == 0


@pytest.mark.parametrize("release, language, kind", [case for language, kind in WORKERS for case in list_releases(SINCE[language], language, kind)])
def test_the_jobs_of_a_release_are_found(stack: contextlib.ExitStack, tmp_path: pathlib.Path, release: Release, language: str, kind: str) -> None:
    uri = create_store(kind, tmp_path, release)
    with contextlib.ExitStack() as before:
        old = start_worker(before, release, language, uri)
        assert old.ask("ship", "done", RESULT) == RESULT
        assert [old.ask("ship", "failed", result) for result in ("fail", "again")][-1] == "outcome-unknown"
    upgrade_store(uri, release)
    today = start_worker(stack, TODAY, language, uri)
    assert [today.ask("ship", name, "again") for name in ("done", "failed")] == [RESULT, "outcome-unknown"]


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("scope", [
    pytest.param("(req) => req.headers.cookie.slice(8)", id="cookie"),
    pytest.param("(req) => req.headers['x-api-key']", id="header"),
    pytest.param("(req) => 7", id="login"),
    pytest.param("(req) => ['shop', req.headers['x-api-key']]", id="list"),
])
def test_create_idem_finds_the_keys_of_idem_open(stack: contextlib.ExitStack, tmp_path: pathlib.Path, key: str, kind: str, scope: str) -> None:
    """Idem.open() took every scope for verified. createIdem() does not, if the client has sent it."""
    release, headers = RELEASES["0.13.0"], [("Cookie", "session=0123456789abcdef"), ("X-Api-Key", "secret-0123456789")]
    uri = create_store(kind, tmp_path, release)
    old, today = (start_service(stack, version, tmp_path, "express5", uri, scope=scope) for version in (release, TODAY))
    for each in key, "order-1":
        assert [describe(service.post("/a", each, body=BODY, headers=headers)) for service in (old, today)] == ["201", "201 replayed"]


@pytest.mark.parametrize("kind", STORES["python"])
def test_an_event_that_python_could_not_unpack_is_found(stack: contextlib.ExitStack, tmp_path: pathlib.Path, key: str, kind: str) -> None:
    release, body = RELEASES["0.14.0"], gzip.compress(BODY[:3]) + gzip.compress(BODY[3:])
    uri, headers = create_store(kind, tmp_path, release), [("Webhook-Id", key), ("Content-Type", "application/json"), ("Content-Encoding", "gzip")]
    old, today = (start_service(stack, version, tmp_path, "fastapi", uri, contract="standard-webhooks") for version in (release, TODAY))
    assert [describe(service.post("/a", None, body=body, headers=headers)) for service in (old, today)] == ["201", "201 replayed"]


# ---- during an upgrade or a rollback ----


@both_ways
@pytest.mark.parametrize("form, kind", FORMS)
def test_a_request_is_executed_once(stack: contextlib.ExitStack, tmp_path: pathlib.Path, key: str, form: str, kind: str, first: Version, second: Version) -> None:
    uri, target = create_store(kind, tmp_path, first), "/a?gate&h=Location:/orders/1"
    one, other = (start_service(stack, version, tmp_path, form, uri, wait="0") for version in (first, second))
    with one.send(target, key, body=BODY) as client:
        wait_until(one.count)
        assert problem(other.post(target, key, body=BODY)) == "in-progress"
        one.open()
        record = client.read()
    again = other.post(target, key, body=BODY)
    assert (describe(again), again.get("Location"), again.body) == ("201 replayed", "/orders/1", record.body)
    assert problem(other.post(target, key, body=b'{"a": 2}')) == "key-reused"
    leave_doubt(one)
    assert problem(other.post("/a?status=502", "lost", body=BODY)) == "outcome-unknown"
    assert (one.count(), other.count()) == (2, 0)


@both_ways
@pytest.mark.parametrize("language, kind", WORKERS)
def test_a_job_is_executed_once(stack: contextlib.ExitStack, tmp_path: pathlib.Path, language: str, kind: str, first: Version, second: Version) -> None:
    uri = create_store(kind, tmp_path, first)
    one, other = (start_worker(stack, version, language, uri) for version in (first, second))
    assert [one.ask("ship", "done", RESULT), other.ask("ship", "done", "again")] == [RESULT, RESULT]
    one.ask("ship", "failed", "fail")
    assert other.ask("ship", "failed", "again") == "outcome-unknown"
