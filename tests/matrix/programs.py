"""Makes each row's program from the manual's recipes. The program without Idem is the same text, with Idem's parts removed."""
import re

from harness.manual import find_python_jobs, find_python_opening, find_recipe, find_text

from rows import ASGI, GUNICORN_ASGI


def replace(pattern, new, text):
    changed, count = re.subn(pattern, lambda _: new, text, count=1, flags=re.S)
    assert count, f"the recipe no longer has {pattern}"
    return changed


def choose_opening(row, recipe):
    return recipe if row.opening == "start" else replace(r"[^\n]*idem\.start\(\);?\n", "", recipe)


# ---- Python ----


def write_fastapi(row, store):
    recipe = choose_opening(row, find_recipe("python", "fastapi"))
    handler = "return JSONResponse(*await asyncio.to_thread(shop.work, shop.order.get()))\n"
    return f"""
import asyncio
from fastapi.responses import JSONResponse
{replace("return {.*", handler, recipe)}
app.post("/visit")(shop.visit)
"""


def write_flask(row, store):
    recipe = choose_opening(row, find_recipe("python", "flask"))
    return f"""
import types, flask, flask_login
app = flask.Flask("shop")
app.secret_key = "only for tests"
flask_login.LoginManager(app).request_loader(lambda request: types.SimpleNamespace(id=7, is_authenticated=True))
{replace("return {.*", "return shop.work(shop.order.get())", recipe)}
app.post("/visit")(shop.visit)
"""


def write_django(row, store):
    """The one module is the project's settings, its views, its URLs, and its wsgi.py or asgi.py."""
    settings, databases = find_recipe("python", "django-settings"), {}
    if store and row.store == "postgres":
        databases["default"] = {"ENGINE": "django.db.backends.postgresql", "HOST": "127.0.0.1", "PORT": store.port, "USER": "gateway", "NAME": "postgres"}
        settings = replace('"default"', f'"default?{store.options}"', settings)
    else:
        settings = replace(r"IDEM = .*", find_text(r"if your database is SQLite, write `(.*?)`"), settings)
    kind = "asgi" if row.server in ASGI else "wsgi"
    return f"""
import os, types
from django.conf import settings
INSTALLED_APPS = ["django.contrib.admin", "django.contrib.auth", "django.contrib.contenttypes"]
MIDDLEWARE, DATABASES = [], {databases}
ROOT_URLCONF, ALLOWED_HOSTS, SECRET_KEY = "main", ["*"], "only for tests"
REST_FRAMEWORK = {{"DEFAULT_AUTHENTICATION_CLASSES": [], "UNAUTHENTICATED_USER": lambda: types.SimpleNamespace(pk=7, is_authenticated=True)}}
{settings}
settings.configure(**{{name: value for name, value in globals().items() if name.isupper()}})

from django.core.{kind} import get_{kind}_application
from django.http import JsonResponse
from django.urls import path
app = get_{kind}_application()
{replace("return Response.*", "return Response(*shop.work(shop.order.get()))", find_recipe("python", "django-views"))}
urlpatterns = [path("charges", Charges.as_view()), path("visit", lambda request: JsonResponse(shop.visit()))]
from idem_middleware.django import get_idem
{find_text(r"In Django, call `(get_idem.*?)`") if row.opening == "start" else ""}
"""


CELERY = """
import logging, celery, celery.signals
app = celery.Celery(broker=os.environ["BROKER"])
app.conf.broker_connection_retry_on_startup = True
if os.environ["LOG"] != "none":  # Keep the shop's handlers, and spare them Celery's own lines.
    celery.signals.setup_logging.connect(lambda **_: None, weak=False)
    logging.getLogger("celery").propagate = logging.getLogger("kombu").propagate = False

@celery.signals.task_prerun.connect
def begin(task_id, **_):
    shop.order.set(task_id)

@celery.signals.task_postrun.connect
def end(task_id, retval, **_):
    note_result(task_id, retval)

@app.task
def visit():
    return shop.visit()["pid"]
"""

POOL = """
import multiprocessing, sys

def deliver(delivery, sale_id=None):
    shop.order.set(delivery)
    try:
        result = (pay_out(sale_id, 500) or send_receipt(sale_id)) if sale_id else shop.visit()["pid"]
    except Exception as error:
        result = error
    note_result(delivery, result)

if __name__ == "__main__":
    pool = multiprocessing.get_context(sys.argv[1]).Pool(2, maxtasksperchild=int(sys.argv[2]) or None)
    for line in open(0, closefd=False):  # A new worker closes sys.stdin, and would wait for this reader's lock.
        pool.apply_async(deliver, line.split())
    pool.close()
    pool.join()
"""


def write_job(row, store):
    return f"""
import os
from deliveries import bank, mailer, note_result
from idem_middleware import Idem
{choose_opening(row, find_python_opening())}
{find_python_jobs()}
{CELERY + find_recipe("python", "celery-first") if row.server == "celery" else POOL}
"""


def write_python(row, store):
    """Returns main.py. Without a store, it lacks each line that names Idem."""
    program = {"fastapi": write_fastapi, "flask": write_flask, "django": write_django, "job": write_job}[row.framework](row, store)
    if row.framework != "job":
        program += f"application = shop.wrap_{'asgi' if row.server in (*ASGI, GUNICORN_ASGI) else 'wsgi'}(app)\n"
    first_line = "from gevent import monkey; monkey.patch_all()\n" if row.server == "gunicorn_patched" else ""
    program = f"{first_line}import shop\n{program}"
    return program if store else re.sub(r"(?im)^.*idem.*\n", "", program)


# ---- Node ----


def write_node(row, store):
    """Returns main.mjs."""
    production = choose_opening(row, re.search(r"(?s)const idem = .*?start\(\);\n", find_recipe("js", "app.mjs"))[0])
    if row.framework == "express":
        program = replace(r"const idem = .*?start\(\);\n", production, find_recipe("js", "app.mjs"))
        program = replace(r"\(req, res\) => {\n  res.status\(201\).*?\n}", "charge", program) + 'app.post("/visit", visit);\n'
    else:
        program = f"""
import Fastify from "fastify";
import {{ createIdem }} from "idem-middleware";
{production}
const fastify = Fastify(), search = visit;
fastify.addHook("onRequest", async (request) => {{ request.user = {{ id: 7 }}; }});
{replace("/search", "/visit", find_recipe("js", "fastify"))}
await fastify.listen({{ port: Number(process.env.PORT), host: "127.0.0.1" }});
"""
    if row.server != "node":  # A worker's channel to its primary would keep it alive.
        program += 'process.once("SIGTERM", () => process.channel.unref());\n'
    if row.server == "pm2":  # The manual says that PM2 sends this signal instead.
        program = program.replace("SIGTERM", "SIGINT")
    if not store:
        program = replace(r"import { createIdem }.*?\n", "", program.replace(production, ""))
        program = re.sub(r"idem\.guard\(\), |await fastify.register\(idem.*", "", program).replace("idem.close()", "{}")
    return 'import { charge, visit } from "./shop.mjs";\n' + program
