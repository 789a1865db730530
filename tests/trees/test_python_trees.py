"""Applications in Python behave as without Idem, with the oldest and with the newest frameworks."""
import os
import pathlib

import pytest
from comparison import Extended, Guarded, Job, Page, Post, Sample, Transaction, WebSocket

from harness.gateway import BUILD
from harness.python_jobs import both_versions
from harness.python_package import find_package, find_python, install

pytestmark = pytest.mark.release

HERE = pathlib.Path(__file__).resolve().parent
UVICORN = "uvicorn --port {port} --no-access-log"
GUNICORN = "gunicorn --bind 127.0.0.1:{port} --threads 4 --timeout 300"

COMMON = [Page("/static/shop.py"), Page("/nowhere", 404), Post("/open"), Job("/job"),
          Guarded("/a/b/order", 201), Guarded("/stream"), Guarded("/file"), Guarded("/upload", body="file"), Guarded("/form", 302, "form"),
          Guarded("/missing", 404), Guarded("/crash", 500), Transaction("/seats/1"), Transaction("/seats/0", 409, effects=0),
          Extended("/metrics/", b"idempotency_")]
FASTAPI = [*COMMON, Page("/started"), Page("/api/started"), Page("/docs"), Page("/a/b/plain"), WebSocket("/ws"), WebSocket("/a/b/ws"),
           Guarded("/order", 201), Guarded("/api/order", 201), Guarded("/mounted/order", 201), Guarded("/class/order"), Guarded("/task"),
           Guarded("/dependency"), Transaction("/async-seat"), Transaction("/route-seat"),
           Extended("/openapi.json", b"Idempotency-Key"), Extended("/mounted/openapi.json", b"Idempotency-Key"),
           Guarded("/whole/order"), Guarded("/whole/part/order"), WebSocket("/whole/part/ws")]
DJANGO = [*COMMON, Page("/schema"), Page("/ninja/openapi.json"), Guarded("/a/b/order", 201, "form"), Guarded("/a/b/order", 201, "file"),
          Guarded("/ninja/order", 201), Guarded("/async"), Transaction("/route-seat", effects=2), Job("/celery")]
SAMPLES = {"fastapi": (f"{UVICORN} fastapi_shop:app", FASTAPI),
           "django": (f"{GUNICORN} django_shop:wsgi", DJANGO),
           "django-asgi": (f"{UVICORN} django_shop:asgi", DJANGO),
           "flask": (f"{GUNICORN} flask_shop:app", [*COMMON, Guarded("/task")])}


@both_versions
@pytest.mark.parametrize("name", SAMPLES)
def test_a_sample_works(tmp_path, versions, name):
    command, visits = SAMPLES[name]
    (libraries,) = pathlib.Path(install(f"{BUILD}/trees/python", HERE / "requirements.txt")).resolve().glob("lib/*/site-packages")
    Sample(tmp_path, [os.path.abspath(find_python(versions)), "-m", *command.split()], HERE / "python",
           PYTHONPATH=f"{libraries}:{find_package()}", PYTHONDONTWRITEBYTECODE="1").compare(visits)
