"""The guide's start() under servers that fork. tests/matrix tries many more setups before a release."""

import contextlib
import os
import signal
import socket
import subprocess
import types

import pytest

from harness.client import Http1
from harness.manual import find_python_opening
from harness.outcomes import describe
from harness.python_jobs import make_environment, run_python
from harness.python_package import find_python
from harness.redis import Redis
from harness.wait import wait_until

pytestmark = pytest.mark.release

GUNICORN = "gunicorn --preload --timeout 120 --bind fd://{} shop:app"
# Without that path, a reload would leave the virtual environment.
UWSGI = "pyuwsgi --binary-path python --master --need-app --http-socket fd://{} --module shop:app"
DOWN = "unix:/none?timeout=100ms"

# As the client of a chat does, the handler has a lock for its connection. Idem's lines take longer than start() waits.
SHOP = """
import logging, os, threading, time, flask
from idem_middleware import Idem
from idem_middleware.flask import idempotent, install

def wait_for_chat():
    time.sleep(1.5)

class Chat(logging.Handler):
    connection = threading.Lock()

    def emit(self, record):
        with self.connection:
            if record.name == "idem":
                print(f"{{os.getpid()}} posts [{{record.idem_code}}]", flush=True)
                wait_for_chat()

logging.basicConfig()
logging.root.addHandler(Chat())
{before}
{production}
{after}
app = flask.Flask(__name__)
install(app, idem)
app.post("/charges")(idempotent(user=lambda: 7)(lambda: ("charged", 201)))

@app.post("/visit")
def visit():
    logging.warning("a visitor")
    return str(os.getpid())
"""


@pytest.fixture
def serve(tmp_path):
    """Its function starts the shop with one worker. `before` and `after` are code around the guide's lines that start Idem."""
    with contextlib.ExitStack() as stack:

        def start(command, uri, before="", after=""):
            production = find_python_opening()
            (tmp_path / "shop.py").write_text(SHOP.format(before=before, production=production, after=after))
            listener, log = stack.enter_context(socket.create_server(("127.0.0.1", 0))), tmp_path / "log"
            environment = make_environment(IDEM_STORE_URI=uri, PATH=f"{os.path.dirname(find_python('oldest'))}:{os.environ['PATH']}")
            master = stack.enter_context(subprocess.Popen(
                command.format(listener.fileno()).split(), cwd=tmp_path, env=environment, pass_fds=[listener.fileno()], start_new_session=True,
                stdin=subprocess.DEVNULL, stdout=stack.enter_context(log.open("a")), stderr=subprocess.STDOUT,
            ))
            stack.callback(lambda: print(log.read_text()))
            stack.callback(os.killpg, master.pid, signal.SIGKILL)
            return types.SimpleNamespace(master=master, port=listener.getsockname()[1], read_log=log.read_text)

        yield start


@pytest.fixture
def start_redis(request):
    def start(*options):
        server = Redis("--appendonly", "yes", *options)
        request.addfinalizer(server.stop)
        return server, f"redis://127.0.0.1:{server.port}?timeout=10s"

    return start


def post(shop, path, key=None):
    with Http1(shop.port, timeout=30) as client:
        client.send(path, key)
        return client.read()


def find_worker(shop):
    """Asks an unguarded route that logs."""
    return int(post(shop, "/visit").body)


@pytest.mark.parametrize("server", [GUNICORN, UWSGI], ids=["gunicorn", "uwsgi"])
@pytest.mark.parametrize("state", ["down", "evicting"])
def test_a_worker_answers_although_start_has_logged_an_alert(serve, start_redis, key, server, state):
    shop = serve(server, DOWN if state == "down" else start_redis("--maxmemory", "99mb", "--maxmemory-policy", "volatile-lru")[1])
    wait_until(lambda: "posts [store]" in shop.read_log(), 60)  # No request has come.
    assert find_worker(shop) != shop.master.pid
    assert describe(post(shop, "/charges", key)) == ("503 store-unavailable" if state == "down" else "201")


def test_a_worker_of_uwsgi_answers_although_ready_has_logged_an_alert(serve):
    shop = serve(UWSGI, DOWN, after="import contextlib\nwith contextlib.suppress(Exception): idem.ready()")
    assert find_worker(shop) != shop.master.pid
    assert f"{shop.master.pid} posts [store]" in shop.read_log()


def test_a_worker_that_gunicorn_replaces_during_an_alert_answers(serve, start_redis):
    redis, uri = start_redis()
    shop = serve(GUNICORN, uri, after="""if True:
        forking = threading.Event()
        os.register_at_fork(before=forking.set)
        def wait_for_chat():
            forking.clear()
            forking.wait(60)
            time.sleep(0.3)""")
    first = find_worker(shop)
    redis.kill()
    wait_until(lambda: f"{shop.master.pid} posts [store]" in shop.read_log(), 60)
    os.kill(first, signal.SIGKILL)
    wait_until(lambda: shop.read_log().count("Booting worker") == 2, 60)
    assert find_worker(shop) != first


def test_a_reload_of_uwsgi_leaves_the_log_quiet(serve, start_redis, key):
    shop = serve(UWSGI, start_redis()[1])
    assert describe(post(shop, "/charges", key)) == "201"
    shop.master.send_signal(signal.SIGHUP)
    wait_until(lambda: shop.read_log().count("spawned uWSGI worker 1") == 2, 60)
    assert describe(post(shop, "/charges", key)) == "201 replayed"
    assert "Traceback" not in shop.read_log() and "idem [" not in shop.read_log()


def test_the_applications_own_hook_runs_before_a_worker_of_uwsgi_opens_the_store(serve):
    shop = serve(UWSGI, DOWN, before="import uwsgi\nuwsgi.post_fork_hook = lambda: print('threads:', threading.active_count(), flush=True)")
    wait_until(lambda: f"{find_worker(shop)} posts [store]" in shop.read_log(), 60)
    assert "threads: 1\n" in shop.read_log()


DJANGO = """
import django.conf, django.core.wsgi
django.conf.settings.configure(ROOT_URLCONF="shop", ALLOWED_HOSTS=["*"], MIDDLEWARE=["idem_middleware.django.middleware"], IDEM={"store": "memory:"})
urlpatterns, site = [], django.core.wsgi.get_wsgi_application()
"""


@pytest.mark.parametrize(("application", "code"), [("app", ""), ("site", DJANGO)], ids=["flask", "django"])
def test_a_worker_of_uwsgi_whose_hook_was_replaced_opens_the_store_at_any_request(serve, application, code):
    shop = serve(UWSGI.replace(":app", f":{application}"), DOWN, after=f"import uwsgi\nuwsgi.post_fork_hook = lambda: None\n{code}")
    assert post(shop, "/absent").status == 404
    wait_until(lambda: "posts [store]" in shop.read_log())


def test_a_greenlet_keeps_its_timeout_around_a_command_while_a_handler_is_slow():
    program = f"""if True:
        from gevent import monkey; monkey.patch_all()
        import gevent, subprocess, threading, tools
        busy, sent = threading.Event(), threading.Event()
        def serve():
            with gevent.Timeout(0.1, False):
                subprocess.run(["sleep", "1"])
                print("The timeout was lost.")
        with tools.handle_alerts(lambda record: busy.set() or sent.wait(), code="store"):
            idem = tools.Idem({DOWN!r})
            idem.start()
            busy.wait()
            gevent.spawn(serve).get()
            sent.set()"""
    assert run_python("-c", program).stdout == ""
