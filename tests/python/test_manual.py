"""The manual's examples for Python's routes, in projects such as their readers have."""

import contextlib
import os
import re
import socket
import subprocess
import types

import pytest

from harness.client import request
from harness.manual import find_recipe, find_recipes, read_manual
from harness.outcomes import describe
from harness.ports import free_port
from harness.postgres import Postgres
from harness.python_package import find_package, find_python
from harness.wait import wait_until

pytestmark = pytest.mark.release

EXAMPLES = find_recipes("python")


def make_environment(uri="memory:"):
    return {**os.environ, "PYTHONPATH": find_package(), "IDEM_STORE_URI": uri}


def run(home, *words, uri="memory:"):
    return subprocess.check_output([find_python("newest"), *words], cwd=home, env=make_environment(uri), text=True, timeout=120)


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def serve(home, *words, uri="memory:"):
    port = free_port()
    with subprocess.Popen([find_python("newest"), "-m", *words, "--port", str(port)], cwd=home, env=make_environment(uri)) as process:
        try:
            wait_until(lambda: is_listening(port) or process.poll() is not None, 120)
            yield types.SimpleNamespace(port=port)
        finally:
            process.kill()


def check_request(service):
    command = find_recipe("sh", "python-request").replace(":8000", f":{service.port}").replace("curl", "curl -s --noproxy '*'")
    first, second = (subprocess.check_output(command, shell=True, text=True).lower() for _ in range(2))
    assert "idempotent-replayed: true" in second
    assert re.search(r'"id": ?"\S+"', first)[0] in second
    assert request(service, "/charges", "order-1").status == 401


def test_fastapi(tmp_path):
    (tmp_path / "main.py").write_text(EXAMPLES["fastapi"])
    with serve(tmp_path, "uvicorn", "main:app") as service:
        check_request(service)


def test_fastapi_with_a_router_and_a_failing_commit(tmp_path):
    shop = """
from fastapi import BackgroundTasks, Depends
create_order, ship = (lambda db: db.append("order")), print
def get_db():
    yield (changes := [])
    if changes:
        raise HTTPException(409)
"""
    parts = EXAMPLES["fastapi"], "import fastapi\nrouter = fastapi.APIRouter()", shop, EXAMPLES["fastapi-tasks"], EXAMPLES["fastapi-router"]
    (tmp_path / "main.py").write_text("".join(parts))
    with serve(tmp_path, "uvicorn", "main:app") as service:
        assert [describe(order(service)) for _ in range(2)] == ["409", "409 replayed"]


def test_fastapi_with_a_webhook_and_a_form(tmp_path):
    visit = """
from fastapi.testclient import TestClient
client, secret = TestClient(app), b"secret"
async def fulfil(event): print("fulfilled")
def create_order(): print("ordered")
for key in (b"forged", secret, secret):
    headers = {"X-GitHub-Delivery": "1", "X-Hub-Signature-256": "sha256=" + hmac.new(key, b"{}", "sha256").hexdigest()}
    print(client.post("/hooks/github", content=b"{}", headers=headers).status_code)
for _ in range(2):
    print(client.post("/orders", headers={"Authorization": "Bearer alice"}).status_code)
"""
    form = EXAMPLES["fastapi-form"].replace("user=", 'window="1h", user=')  # A stall must not end the window.
    said = run(tmp_path, "-c", EXAMPLES["fastapi"] + EXAMPLES["fastapi-webhook"] + form + visit)
    assert said.split() == ["400", "fulfilled", "200", "200", "ordered", "200", "200"]


def test_the_readme(tmp_path):
    (tmp_path / "main.py").write_text(EXAMPLES["readme-python"])
    with serve(tmp_path, "uvicorn", "main:app") as service:
        check_request(service)


def test_flask(tmp_path):
    login = """
import flask, flask_login
app = flask.Flask(__name__)
app.secret_key, alice = "secret", type("User", (flask_login.UserMixin,), {"id": 7})()
flask_login.LoginManager(app).request_loader(lambda request: alice if "Authorization" in request.headers else None)
"""
    (tmp_path / "app.py").write_text(login + EXAMPLES["flask"])
    with serve(tmp_path, "flask", "run") as service:
        check_request(service)


def test_fastapi_with_a_transaction(tmp_path, request, capfd):
    server = Postgres()
    request.addfinalizer(server.stop)
    url = f"postgresql+psycopg://owner@/postgres?host={server.dir}&port={server.port}"
    models = """
import sqlalchemy as sa, sqlalchemy.orm
engine = sa.create_engine(os.environ["IDEM_STORE_URI"])
Session = sa.orm.sessionmaker(engine)
class Order(sa.orm.declarative_base()):
    __tablename__, id = "orders", sa.Column(sa.Integer, primary_key=True)
Order.metadata.create_all(engine)
"""
    early_snapshot = """
def log_in(db=Depends(get_db)):
    db.connection(execution_options={"isolation_level": "REPEATABLE READ"}).execute(sa.select(1))
app.include_router(router, prefix="/early", dependencies=[Depends(log_in)])
"""
    (tmp_path / "main.py").write_text(EXAMPLES["fastapi"] + models + EXAMPLES["fastapi-transaction"] + early_snapshot)
    run(tmp_path, "-m", "idem_middleware", "init", uri=url)
    with serve(tmp_path, "uvicorn", "main:app", uri=url) as service:
        assert [describe(order(service)) for _ in range(2)] == ["201", "201 replayed"]
        assert order(service, "/early/orders", "order-2").status >= 500
    assert "give that dependency its own session" in capfd.readouterr().err
    assert server.sql("SELECT id FROM orders").split() == ["1"]


def order(service, path="/orders", key="order-1"):
    return request(service, path, key, headers=[("Authorization", "Bearer alice")])


DJANGO_VIEWS = """
from django.http import HttpResponse, JsonResponse
from django.urls import path
from .models import Order

def create_order(request):
    if request.headers["Idempotency-Key"] == "done":
        Order.objects.create(user=request.user, key="done")
    return HttpResponse(status=500)

urlpatterns = [path("charges", Charges.as_view()), path("orders", place_order)]
"""
DJANGO_MODELS = """
from django.db import models
class Order(models.Model):
    user, key = models.ForeignKey("auth.User", models.CASCADE), models.TextField()
"""
DJANGO_TESTS = """
from django.contrib.auth.models import User
from django.test import TestCase
from idem_middleware.django import get_idem

class Tests(TestCase):
    def setUp(self):
        self.client.force_login(User.objects.create(username="alice"))

    def post(self, path, key):
        answer = self.client.post(path, {}, "application/json", headers={"Idempotency-Key": key})
        return answer.status_code, "Idempotent-Replayed" in answer

    def test_a_retry_is_replayed_until_the_store_is_emptied(self):
        self.assertEqual([self.post("/charges", "1") for _ in range(2)], [(201, False), (201, True)])
        get_idem().close()
        self.assertEqual(self.post("/charges", "1"), (201, False))

    def test_a_doubt_is_resolved(self):
        self.assertEqual([self.post("/orders", key) for key in ("done", '"done"')], [(500, False), (201, True)])
        self.assertEqual([self.post("/orders", "lost") for _ in range(2)], [(500, False), (500, False)])
"""


def test_django(tmp_path):
    run(tmp_path, "-m", "django", "startproject", "shop", ".")
    settings = (tmp_path / "shop/settings.py").read_text() + 'INSTALLED_APPS += ["shop"]\n' + EXAMPLES["django-settings"]
    views = EXAMPLES["django-views"] + EXAMPLES["django-ask"] + DJANGO_VIEWS
    for name, text in {"settings": settings, "urls": views, "models": DJANGO_MODELS, "tests": DJANGO_TESTS}.items():
        (tmp_path / f"shop/{name}.py").write_text(text)
    assert "Found 2 test(s)" in run(tmp_path, "manage.py", "test")


def test_the_reference_names_every_option(tmp_path):
    names = run(tmp_path, "-c", "from idem_middleware import _options as o; print(*o.StoreOptions.__annotations__, *o.GuardOptions.__annotations__)")
    assert {name for name in names.split() if f"`{name}`" not in read_manual()["docs/packages/options.md"]} == {"defaults"}  # It has no effect.
