"""The application "idem_middleware.django" and the recipes of docs/packages/django.md, in projects from Django's template."""

import json
import os
import signal
import textwrap

import pytest

from django_project import RECIPES, Project
from harness.client import Http1, request
from harness.manual import find_recipe
from harness.prometheus import Prometheus
from harness.python_jobs import both_versions
from harness.wait import wait_until

pytestmark = pytest.mark.release
POD = {"KUBERNETES_SERVICE_HOST": "pod.invalid"}

# Django imports these for each command, before it sets up a test environment.
MODELS = """
from django.contrib.auth.models import Group
from django.http import JsonResponse
from idem_middleware.django import get_idem, idempotent
import uuid

def write(): return Group.objects.create(name=uuid.uuid4().hex).name

@get_idem().once("book", key=lambda seat: seat, transaction=True, ttl="1d")
def book(seat): return write()

@idempotent(user=lambda request: 7, transaction=True)
def order(request): return JsonResponse({"name": write()})

works = [book]
"""
TASK = """
from celery import Celery
from idem_middleware.celery import once
app = Celery(broker="memory://")

@app.task
@once(get_idem(), key=lambda seat: seat, transaction=True, ttl="1d")
def ship(seat): return write()

works.append(lambda seat: ship.apply([seat]).get())
"""
TESTS = """
from django.test import TransactionTestCase
from shop import asgi, models

class Works(TestCase):
    def test_each_runs_once_until_the_store_is_emptied(self):
        with self.settings(IDEM={"store": "memory:"}) if OVERRIDES else self.settings():
            get_idem()
        for work in (*models.works, lambda key: self.client.post("/order", headers={"Idempotency-Key": key}).json()):
            first = work("1")
            self.assertEqual(work("1"), first)
            get_idem().close()
            self.assertNotEqual(work("1"), first)

class Flushing(TransactionTestCase):
    def test_the_store_is_memory(self):
        self.assertEqual(get_idem().stats()["store"]["kind"], "memory")
"""
BOOK = "import shop.wsgi; from shop.models import works; print('booked', *(work(1) for work in works))"


def make_shop(home, versions="newest", has_task=True, overrides=True):
    project = Project(home, versions)
    project.add("models", MODELS, TASK * has_task)
    project.add("urls", "from shop.models import order", 'urlpatterns += [path("order", order)]')
    project.add("tests", f"OVERRIDES = {overrides}", TESTS)
    return project


# ---- the schema ----


@both_versions
def test_migrate_prepares_a_store_that_servers_share_even_if_they_resemble_tests(tmp_path, versions):
    project = make_shop(tmp_path, versions, has_task=False)
    project.use_postgres(sslmode="disable", server_side_binding=False, options="-c statement_timeout=60s")
    assert "is missing: create it with manage.py migrate\n" in project.run("-c", BOOK, code=1)
    assert 'idem: created the schema "idem"' in project.manage("migrate")
    with_runner = "import sys, django.test.runner, django.core.management.commands.test; django.core.mail.outbox = []; sys.argv[1:] = ['test']"
    with_environment = "import django.test.utils; django.test.utils.setup_test_environment()"
    for start in (with_runner, with_environment):
        project.run("-c", f"import django.core.mail; {start}; {BOOK}")
    assert project.sql("SELECT count(*) FROM auth_group") == "1"


@pytest.mark.parametrize(("option", "uri"), [("", "URI"), ("&schema=keys", "'URI?schema=keys'")])
def test_a_role_without_the_right_is_told_the_command_that_helps(tmp_path, option, uri):
    project = make_shop(tmp_path)
    project.use_postgres()
    project.add("settings", f'IDEM["database"] += "{option}"')
    project.sql(f"REVOKE CREATE ON DATABASE {project.name} FROM {project.name}")
    said = project.manage("migrate", code=1)
    assert "permission denied" in said and f"manage.py idem init --role {project.name} {uri}" in said and "Traceback" not in said
    project.manage("idem", "init", project.find_admin_uri() + option)
    assert "grant it access with manage.py idem init --role" in project.run("-c", BOOK, code=1)
    project.manage("idem", "init", "--role", project.name, project.find_admin_uri() + option)
    assert project.manage("migrate", "--verbosity=0") == ""
    assert project.run("-c", BOOK) == project.run("-c", BOOK)


def test_the_recipe_for_two_roles_lets_one_migrate_and_the_other_work(tmp_path):
    project = make_shop(tmp_path, has_task=False)
    project.use_postgres()
    roles = {"shop": f"app_{project.name}", "deploy": project.name}
    project.sql(f"CREATE ROLE {roles['shop']} LOGIN PASSWORD 'other'")
    for line in find_recipe("sh", "django-roles").splitlines():
        _, *command, role, _ = line.split()
        project.run(*command, roles[role], project.find_admin_uri())
    project.manage("migrate")
    project.sql(f"GRANT ALL ON auth_group TO {roles['shop']}")
    project.add("settings", f'DATABASES["default"].update(USER="{roles["shop"]}", PASSWORD="other")')
    assert project.run("-c", BOOK) == project.run("-c", BOOK)


def test_the_command_names_migrate_only_for_the_settings_database(tmp_path):
    project = Project(tmp_path)
    project.use_postgres()
    said = project.manage("idem", "list", code=3)
    assert "create it with manage.py migrate" in said and "python -m" not in said
    assert "migrate" not in project.manage("idem", "list", "--store", project.find_admin_uri(), code=3)


def test_another_alias_gets_its_schema_with_the_assumed_role(tmp_path):
    project = Project(tmp_path)
    role = f"Owner of {project.name}"
    project.add("settings", 'SQLITE = DATABASES["default"]')
    project.use_postgres(assume_role=role)
    project.sql(f'CREATE ROLE "{role}" ROLE {project.name}; ALTER DATABASE {project.name} OWNER TO "{role}"')
    project.add("settings", 'DATABASES = {"default": SQLITE, "keys": DATABASES["default"]}', 'IDEM = {"database": "keys?schema=mine&timeout=20s"}')
    assert "idem:" not in project.manage("migrate")
    project.add("bare", "from shop.settings import *", 'INSTALLED_APPS.remove("idem_middleware.django")')
    said = project.run("-c", "from idem_middleware.django import get_idem; get_idem().ready()", code=1, DJANGO_SETTINGS_MODULE="shop.bare")
    assert 'manage.py migrate --database keys, after adding "idem_middleware.django"' in said
    project.manage("migrate", "--database=keys")
    assert project.sql("SELECT pg_get_userbyid(nspowner) FROM pg_namespace WHERE nspname = 'mine'") == role


def test_a_named_store_is_prepared_and_shown_only_by_the_command(tmp_path):
    project = make_shop(tmp_path, has_task=False)
    project.use_postgres()
    project.add("settings", RECIPES["django-store"])
    project.add("production", "from shop.settings import *", f'IDEM = {{"store": "{project.find_admin_uri()}"}}')
    project.manage("migrate", "--settings=shop.production")
    assert "created" in project.manage("idem", "init", "--role", project.name, "--settings", "shop.production")
    project.environment["DJANGO_SETTINGS_MODULE"] = "shop.production"
    project.run("-c", BOOK)
    assert json.loads(project.manage("idem", "get", "1", "--job", "book", "--json"))["state"] == "done"
    assert "Traceback" not in project.manage("idem", "get", "2", "--job", "book", code=1)
    assert "'postgres' != 'memory'" in project.manage("test", "shop.tests.Flushing", code=1)


# ---- tests ----


@both_versions
def test_views_jobs_and_tasks_get_memory_in_tests_also_in_a_pod(tmp_path, versions):
    project = make_shop(tmp_path, versions)
    project.use_postgres()
    assert "Ran 3 tests" in project.manage("test", **POD)


@both_versions
def test_a_pod_may_name_memory_for_tests_but_not_for_a_server(tmp_path, versions):
    project = make_shop(tmp_path, versions, overrides=False)
    project.add("settings", RECIPES["django-store"])
    assert "Ran 3 tests" in project.manage("test", IDEM_STORE_URI="memory:", **POD)
    assert "its own memory: store" in project.run("-c", "import shop.wsgi", code=1, IDEM_STORE_URI="memory:", **POD)


@pytest.mark.parametrize("method", ["fork", "spawn"])
def test_parallel_tests_get_memory(tmp_path, method):
    project = make_shop(tmp_path, has_task=False)
    project.add("settings", f"import multiprocessing; multiprocessing.set_start_method('{method}', force=True)")
    assert "Ran 3 tests" in project.manage("test", "--parallel=2", **POD)


def test_pytest_django_gets_memory(tmp_path):
    assert "3 passed" in make_shop(tmp_path, "django", has_task=False).run("-m", "pytest", "shop/tests.py", **POD)


def test_ready_in_asgi_leaves_the_real_database_to_servers_and_plain_tests(tmp_path):
    """That database has no schema, so each query fails."""
    project = make_shop(tmp_path, "django", has_task=False)
    project.use_postgres()
    project.add("asgi", "from idem_middleware.django import get_idem", "get_idem().start()", "get_idem().ready()")
    assert "3 passed" in project.run("-m", "pytest", "shop/tests.py")
    assert "the store is not ready" in project.run("-c", "import shop.asgi", code=1)
    project.add("smoke", "def test_the_store(): import shop.asgi")
    assert "the store is not ready" in project.run("-m", "pytest", "-p", "no:django", "--tb=line", "shop/smoke.py", code=1)


# ---- without a store ----


@pytest.mark.parametrize(("setting", "cause"), [("", "is not PostgreSQL"), (RECIPES["django-store"], "store is empty")], ids=["database", "store"])
def test_an_image_builds_without_a_store_but_nothing_serves_without_one(tmp_path, setting, cause):
    project = make_shop(tmp_path)
    project.add("settings", setting, 'STATIC_ROOT = "static"', "DATABASES = {}")
    assert "static files copied" in project.manage("collectstatic", "--noinput", **POD)
    assert cause in project.run("-c", "import shop.asgi", code=1)
    project.add("worker", "from celery import Celery", 'app = Celery(broker="memory://")')
    assert cause in project.run("-m", "celery", "--app=shop.worker", "worker", "--pool=solo", code=1)


# ---- other libraries ----

RAW_SQL = """
from django.db import connection
from django.test import Client
connection.cursor().execute("SELECT 1 WHERE 1 IN %s", [(1, 2)])
assert Client().post("/order", headers={"Idempotency-Key": "1", "Host": "localhost"}).status_code == 200
"""


def test_a_project_can_keep_psycopg2(tmp_path):
    project = make_shop(tmp_path, "django", has_task=False)
    project.use_postgres()
    assert "django.md#keep-psycopg2" in project.run("-c", f"import sys; sys.modules['psycopg'] = None; {BOOK}", code=1)
    assert "syntax error" in project.manage("shell", "-c", RAW_SQL, code=1)
    project.insert("settings", RECIPES["django-psycopg2"])
    project.add("settings", 'INSTALLED_APPS += ["django.contrib.postgres"]')
    project.manage("migrate")
    for start in ("", "import psycopg; "):
        project.run("-c", start + BOOK + RAW_SQL)
    assert project.sql("SELECT count(*) FROM auth_group") == "2"


def test_openapi_gets_the_key_only_from_its_line(tmp_path):
    def read_parameters():
        project.manage("spectacular", "--format=openapi-json", "--file=api.json")
        return json.loads((tmp_path / "api.json").read_text())["paths"]["/charges"]["post"].get("parameters")

    project = Project(tmp_path, "django")
    project.add("settings", 'INSTALLED_APPS += ["drf_spectacular"]', 'REST_FRAMEWORK = {"DEFAULT_SCHEMA_CLASS": "drf_spectacular.openapi.AutoSchema"}')
    assert read_parameters() is None
    project.insert("urls", "from drf_spectacular.utils import OpenApiParameter, extend_schema\n")
    project.insert("urls", textwrap.indent(RECIPES["django-openapi"], "    "), before="    @idempotent()")
    assert read_parameters() == [{"in": "header", "name": "Idempotency-Key", "schema": {"type": "string"}, "required": True}]


CORS_SETTINGS = """
from corsheaders.defaults import default_headers
MIDDLEWARE.insert(1, "corsheaders.middleware.CorsMiddleware")
CORS_ALLOWED_ORIGINS = ["https://shop.example"]
"""
CORS_TEST = """
    def test_another_origin_may_send_the_key_and_read_each_answer(self):
        origin = {"Origin": "https://shop.example"}
        allowed = self.client.options("/charges", headers={**origin, "Access-Control-Request-Method": "POST"})
        self.assertIn("idempotency-key", allowed["Access-Control-Allow-Headers"])
        for amount, status in ((1, 201), (1, 201), (2, 422)):
            answer = self.client.post("/charges", {"amount": amount}, headers={**origin, "Idempotency-Key": "1"})
            self.assertEqual((answer.status_code, answer["Access-Control-Allow-Origin"]), (status, origin["Origin"]))
"""


def test_cors_lets_the_key_through(tmp_path):
    project = Project(tmp_path, "django")
    project.add("settings", CORS_SETTINGS, RECIPES["django-cors"])
    project.add("tests", CORS_TEST)
    assert "Ran 2 tests" in project.manage("test")


# ---- from the template to an alert ----

TOKEN_LOGIN = """
INSTALLED_APPS += ["rest_framework.authtoken"]
REST_FRAMEWORK = {"DEFAULT_AUTHENTICATION_CLASSES": ["rest_framework.authentication.TokenAuthentication"]}
"""
ALICE = "Token.objects.create(key='alice', user=User.objects.create(pk=7))"
SLOW_BANK = """\
        import os, threading
        if "Slow" in request.headers:
            os.mkdir(f"charging.{os.getpid()}")
            threading.Event().wait(60)
"""


def test_prometheus_reports_the_key_of_a_killed_worker(tmp_path):
    lines = "".join(RECIPES[name] for name in ("django-settings", "django-metrics", "django-metrics-urls")).splitlines()
    assert len(lines) + RECIPES["django-views"].count("idempotent") <= 15
    project = Project(tmp_path, "django")
    project.use_postgres()
    project.add("settings", RECIPES["django-metrics"])
    project.add("urls", RECIPES["django-metrics-urls"])
    assert "Ran 1 test" in project.manage("test")

    project.add("settings", TOKEN_LOGIN, 'ALLOWED_HOSTS = ["*"]')
    project.insert("urls", SLOW_BANK, before="        return Response")
    project.manage("migrate")
    project.manage("shell", "-c", ALICE)
    login = [("Authorization", "Token alice")]
    (tmp_path / "metrics").mkdir()
    with project.serve("--workers=3", PROMETHEUS_MULTIPROC_DIR="metrics") as server, Prometheus(server.port) as prometheus:
        first, retry = (request(server, "/charges", "paid", headers=login) for _ in range(2))
        assert first.status == 201 and retry.replayed and retry.body == first.body
        prometheus.wait_for("idempotency_store_up == 1")
        prometheus.wait_for("idempotency_doubts_exact == 1")  # Until then an alert fires, because ours lack their "for".
        wait_until(lambda: "IdempotencyDoubtsUncounted" not in prometheus.alerts())
        assert not prometheus.alerts()
        with Http1(server.port) as client:
            client.send("/charges", "killed", headers=[*login, ("Slow", "yes")])
            (sign,) = wait_until(lambda: list(tmp_path.glob("charging.*")), 60)
            os.kill(int(sign.suffix[1:]), signal.SIGKILL)
        prometheus.wait_for_alert("IdempotencyKeysInDoubt", 240)
        assert request(server, "/charges", "killed", headers=login).status == 409
        assert "POST /charges" in project.manage("idem", "list", "--state", "in_doubt")
        project.manage("idem", "resolve", "killed", "--scope", "7", "--retry", "--yes")
        assert request(server, "/charges", "killed", headers=login).status == 201
