"""Renames an internal in a copy of a library. Idem must work as before, or warn."""

import pathlib
import re
import shutil

import pytest

from harness.python_jobs import run_python
from harness.python_package import find_package, find_python

pytestmark = pytest.mark.release

START = """
import logging, sys
from idem_middleware import Idem
logging.basicConfig(stream=sys.stdout)
KEY = {"Idempotency-Key": "1"}
"""
FASTAPI = """
from fastapi import APIRouter, FastAPI
from fastapi.testclient import TestClient
from idem_middleware.fastapi import idempotent, install
app, router = FastAPI(), APIRouter()
install(app, Idem("memory:"))
router.post("/")(idempotent(user=lambda: 7)(lambda: None))
app.include_router(router)
assert TestClient(app).post("/", headers=KEY).status_code == 200
"""
NINJA = """
import django.conf
django.conf.settings.configure(IDEM={"store": "memory:"}, MIDDLEWARE=["idem_middleware.django.middleware"])
import ninja
from idem_middleware.django import idempotent
idempotent()(lambda request: None)
"""
LOGIN = """
from flask_login import login_required
from idem_middleware.flask import idempotent
try:
    idempotent(user=lambda: 7)(login_required(lambda: None))
except TypeError as error:
    print(error)
"""
SCHEMA = """
import apiflask, flask_restx, flask_smorest, marshmallow
from sqlalchemy import orm
from idem_middleware.flask import idempotent, install
app = apiflask.APIFlask("shop")
flask_restx.Api(app)
install(app, Idem("memory:"))
Public = marshmallow.Schema.from_dict(dict(name=marshmallow.fields.String()))
guard = idempotent(user=lambda: 7, transaction=orm.scoped_session(orm.sessionmaker()))
app.post("/")({}(guard(lambda: dict(name="Ada", secret="1"))))
print(app.test_client().post("/", headers=KEY).json)
"""
FILTERED = "{'name': 'Ada'}"

# The library, a pattern for the internal's name in its code and its files' names, a program, and a part of its output.
CASES = [
    ("fastapi", r"\boriginal_route\b", FASTAPI, "cannot inspect the routes"),
    ("fastapi", r"\boriginal_router\b", FASTAPI, "cannot inspect the routes"),
    ("fastapi", r"\biter_route_contexts\b", FASTAPI, "cannot inspect the routes"),
    ("fastapi", r"dependant\.scope\b|path: str \| None = None\n +scope\b|= Dependant\([^)]*?\bscope(?==)", FASTAPI, "cannot inspect the routes"),
    ("ninja", r"\bOperation\b", NINJA, "cannot inspect the operations"),
    ("flask_login", r"(from \.|^)utils\b", LOGIN, "below the decorators"),
    ("apiflask", r"\b(scaffold|_response)\b", SCHEMA.format("app.output(Public)"), FILTERED),
    ("flask_restx", r"\bmarshalling\b", SCHEMA.format("flask_restx.marshal_with(dict(name=flask_restx.fields.String))"), FILTERED),
    ("flask_smorest", r"(from \.|^)response\b", SCHEMA.format("flask_smorest.Blueprint('b', 'b').response(200, Public)"), FILTERED),
]


def run(program, libraries):
    return run_python("-c", START + program, versions="extensions", PYTHONPATH=f"{libraries}:{find_package()}").stdout


@pytest.mark.parametrize(("library", "name", "program", "output"), CASES, ids=[case[0] for case in CASES])
def test_a_renamed_internal_is_harmless_or_reported(tmp_path, library, name, program, output):
    (source,) = pathlib.Path(find_python("extensions")).parents[1].glob(f"lib/*/site-packages/{library}")
    copy = shutil.copytree(source, tmp_path / library, ignore=shutil.ignore_patterns("__pycache__"))
    files = {path: path.read_text("utf-8") for path in copy.rglob("*.py")}
    assert any(re.search(name, text) for text in files.values())
    for path, text in files.items():
        path.unlink()
        path.with_name(re.sub(name, r"\g<0>2", path.name)).write_text(re.sub(name, r"\g<0>2", text), "utf-8")
    assert output in run(program, tmp_path)


def test_the_unchanged_libraries_give_no_warning(tmp_path):
    assert "wrong-form" not in run(FASTAPI + NINJA, tmp_path)
