"""Some servers cut a header's last byte. python/tests/test_servers.py has those that need no process of their own."""

import os
import socket
import subprocess

import pytest

from harness.client import Http1
from harness.outcomes import describe
from harness.python_package import find_package, find_python

pytestmark = pytest.mark.release

PROGRAM = """
import flask
from idem_middleware import Idem
from idem_middleware.flask import idempotent, install

app = flask.Flask("shop")
install(app, Idem("memory:"))
app.post("/charges")(idempotent(user=lambda: 7)(lambda: ("", 201)))
"""
GEVENT = """
from gevent import monkey; monkey.patch_all()
import socket, sys, gevent.pywsgi, shop
listener = socket.socket(fileno=int(sys.argv[1]))
gevent.pywsgi.WSGIServer(listener, shop.app).serve_forever()
"""


@pytest.mark.parametrize("command, versions, cuts", [
    ("-m gunicorn shop:app --bind fd://{}", "oldest", True),
    ("-m gunicorn shop:app --no-control-socket --bind fd://{}", "newest", False),
    ("with_gevent.py {}", "newest", True),
])
def test_no_key_gets_the_response_of_one_that_differs_in_its_last_byte(tmp_path, request, command, versions, cuts):
    def post(key):
        with Http1(port) as client:
            client.send("/charges", key.encode().decode("latin-1"))
            return describe(client.read())

    (tmp_path / "shop.py").write_text(PROGRAM)
    (tmp_path / "with_gevent.py").write_text(GEVENT)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        server = subprocess.Popen([find_python(versions), *command.format(listener.fileno()).split()], cwd=tmp_path,
                                  env={**os.environ, "PYTHONPATH": find_package()}, pass_fds=[listener.fileno()])
    request.addfinalizer(server.wait)
    request.addfinalizer(server.terminate)
    assert [post(key) for key in ("k-à", "k-Å", "à-1")] == ["400 key-invalid" if cuts else "201"] * 2 + ["201"]
