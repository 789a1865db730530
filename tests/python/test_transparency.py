"""A guard changes nothing but duplicates, in applications that are written as each library's tutorial would.

The first response and its effects must equal those without Idem. A retry must be a replay of the first response, without effects.
The applications are in tutorials/, and player.py there says how to add one.

The shops of app/shop.py also run as in production: on PostgreSQL, with a real server, default pools and the 64 clients of crowd.py.
"""

import ast
import concurrent.futures
import fnmatch
import functools
import json
import pathlib
import random
import uuid

import pytest

import crowd
from harness.idem import idem
from harness.postgres import Postgres
from harness.python_jobs import run_python
from harness.python_package import find_package
from harness.wait import wait_until

pytestmark = pytest.mark.release
HERE = pathlib.Path(__file__).parent

# Each allowed difference, with its reason. Its patterns match the application and its form, the request, and what differs.
# That is "first" or "retry", followed by "status", "body", a header, an effect, or "not replayed".
DIFFERENT = {
    ("django_monitored *", "reset", "first vary"): "The guard reads the session's user, so Django adds Vary: Cookie.",
    ("django_rest *", "delete", "* content-length"): "HTTP forbids that header in a 204.",
    ("django_ninja *", "invalid", "retry not replayed"): "The library validates before the guard, so the key stays free.",
    ("flask_schema_*", "invalid", "retry not replayed"): "The library validates before the guard, so the key stays free.",
    ("django_ninja *", "schema", "retry not replayed"): "The OpenAPI document has no guard.",
    ("flask_schema_*", "schema", "retry not replayed"): "The OpenAPI document has no guard.",
    ("*_monitored *", "*", "retry spans"): "A retry is a request too, so it has a span.",
    ("fastapi_monitored dependency", "create", "first spans"): "The dependency postpones the tasks by a task of its own.",
    ("fastapi_monitored dependency", "failed task", "first spans"): "The dependency postpones the tasks by a task of its own.",
    ("fastapi_sqlmodel dependency", "ship", "first rows"): "A postponed task finds its session closed. Idem warns of that.",
    ("shop_* transaction *", "stream", "*"): "A stream cannot be committed, so it is rolled back with a 500.",
    ("shop_* guard *", "large*", "retry *"): "A response above max-response is not kept.",
    ("shop_* job *", "large*", "retry *"): "A response above max-response is not kept.",
    ("shop_* transaction memory", "large*", "retry *"): "A response above max-response is not kept.",
}


def list_forms():
    for path in sorted(HERE.glob("tutorials/app_*.py")):
        (line,) = (line for line in path.read_text().splitlines() if line.startswith("FORMS = "))
        for form in ast.literal_eval(line.removeprefix("FORMS = ")):
            yield path.stem.removeprefix("app_"), form


@functools.cache
def play(application, form, uri=""):
    environment = {"FORM": form, "DATABASE": uri, "PYTHONPATH": f"{find_package()}:{HERE}"}
    done = run_python("-m", f"tutorials.app_{application}", versions="extensions", **environment)
    return json.loads(done.stdout.splitlines()[-1])


def compare(attempt, expected, actual):
    for name in sorted(expected.keys() | actual.keys()):
        if expected.get(name) != actual.get(name):
            yield f"{attempt} {name}", f"{actual.get(name)!r} instead of {expected.get(name)!r}"


def list_differences(unguarded, first, retry):
    yield from compare("first", unguarded["response"], first["response"])
    yield from compare("first", unguarded["effects"], first["effects"])
    replay = dict(retry["response"])
    if not replay.pop("idempotent-replayed", None):
        yield "retry not replayed", f"status {replay['status']}"
    yield from compare("retry", first["response"], replay)
    yield from compare("retry", {name: [] for name in retry["effects"]}, retry["effects"])


@pytest.fixture(scope="module")
def server():
    server = Postgres()
    yield server
    server.stop()


@pytest.fixture(scope="module")
def database(server):
    uri = f"postgresql+psycopg://owner@/postgres?host={server.dir}&port={server.port}"
    run_python("-m", "idem_middleware", "init", "--store", uri)
    return uri


def judge(application, differences):
    """differences: for each request's name, pairs of what differs and how."""
    allowed = {row[1:] for row in DIFFERENT if fnmatch.fnmatch(application, row[0])}
    used, unexpected = set(), []
    for name, pairs in differences:
        for subject, detail in pairs:
            rows = {row for row in allowed if all(map(fnmatch.fnmatch, (name, subject), row))}
            used |= rows
            if not rows:
                unexpected.append(f"{name}: {subject}: {detail}")
    assert not unexpected, "\n".join(unexpected)
    assert used == allowed, "DIFFERENT has a row that this application does not need"


@pytest.mark.parametrize("application, form", list(list_forms()))
def test_a_guard_changes_nothing_but_duplicates(application, form, request):
    uri = request.getfixturevalue("database") if form == "postgres" else ""
    unguarded, guarded = play(application, ""), play(application, form, uri)
    judge(f"{application} {form}", [(name, list_differences(unguarded[name]["first"], **attempts)) for name, attempts in guarded.items()])


# ---- as in production ----

SHOPS = ["fastapi", "fastapi-async", "flask", "django"]
RARE_SHOPS = ["django-asgi", "ninja", "fastapi-oldest", "flask-oldest", "django-oldest"]


@pytest.fixture(scope="module", params=[*SHOPS, *(pytest.param(name, marks=pytest.mark.sweep) for name in RARE_SHOPS)])
def shops(request, server, database, tmp_path_factory):
    shops = crowd.Shops(request.param, server, database, tmp_path_factory.mktemp("shops"))
    yield shops
    shops.stop()


@pytest.fixture(scope="module")
def without_idem(shops):
    seen = crowd.visit(shops.open(None), "plain", at_once=True)
    assert {order.kind for order, visit in seen.items() if visit.first["status"] >= 400} == {"refused", "failed"}
    assert not any(b"secret" in visit.first["body"] for visit in seen.values())
    return seen


@pytest.mark.parametrize("store", ["postgres", "memory"])
@pytest.mark.parametrize("way", ["guard", "transaction", "job"])
def test_a_shop_answers_and_writes_as_without_idem(shops, without_idem, way, store):
    compare_shop(shops, without_idem, way, store)


@pytest.mark.sweep
@pytest.mark.parametrize("shops", ["starlette"], indirect=True)
@pytest.mark.parametrize("store", ["postgres", "memory"])
@pytest.mark.parametrize("way", ["guard", "job"])
def test_a_shop_of_starlette_answers_and_writes_as_without_idem(shops, without_idem, way, store):
    compare_shop(shops, without_idem, way, store)


def compare_shop(shops, without_idem, way, store):
    shop, differences = shops.open(store), []
    for order, visit in crowd.visit(shop, way, at_once=store == "postgres").items():
        expected = without_idem[order]
        differences.append((order.kind, compare("first", expected.first | expected.rows, visit.first | visit.rows)))
        differences.append((order.kind, compare("retry", expected.first, visit.retry)))
    judge(f"shop_{shops.name.partition('-')[0]} {way} {store}", differences)
    assert shop.warnings() & {"check-skipped", "job-in-transaction", "wrong-form"} == set()


def test_six_buyers_for_each_seat_get_one_ticket_no_hidden_field_and_no_doubt(shops, server, database):
    shop = shops.open("postgres")

    def buy(number):
        answer = shop.post(f"/seats/{number // 6}", str(uuid.uuid4()), caller=str(number % 400))
        return answer.status, json.loads(answer.body)

    # With more clients than 40 threads and 15 connections, FastAPI's plain functions block each other without Idem too.
    with concurrent.futures.ThreadPoolExecutor(48 if shops.name in ("fastapi", "fastapi-oldest") else 64) as clients:
        answers = list(clients.map(buy, range(600)))
    assert (answers.count((200, {"sold": True})), answers.count((409, {"detail": "The seat is taken."}))) == (100, 500)
    assert "/seats/" not in idem("list", "--store", database, "--state", "in_doubt", "--json")
    assert shop.warnings() - {"doubt-found"} == set()  # That one is about the failures of other tests.
    assert server.sql("SELECT count(*), count(DISTINCT seat) FROM seats") == "100|100"


@pytest.mark.parametrize(("way", "count"), [("job", 80), *(pytest.param(way, 400, marks=pytest.mark.sweep) for way in ("job", "transaction"))])
def test_each_request_leaves_one_row_under_kills(shops, server, way, count):
    shop = shops.open("postgres", lease="1s")

    def is_done(user, key):
        try:
            return shop.post(f"/{way}/orders/json", key, caller=str(user)).status == 201
        except OSError:
            return False

    with concurrent.futures.ThreadPoolExecutor(8) as clients:
        results, chance = [], random.Random(count)
        for first in range(0, count, 80):
            attempts = [functools.partial(is_done, user, str(uuid.uuid4())) for user in range(first, first + 80)]
            results += [clients.submit(wait_until, attempt, 120) for attempt in attempts]
            results[first + chance.randrange(10, 30)].result()
            shop.stop()
            shop.start()
        for result in results:
            result.result()
    assert server.sql("SELECT count(*), count(DISTINCT buyer) FROM orders") == f"{count}|{count}"
