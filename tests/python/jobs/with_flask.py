"""Sends one request, and prints its answer. The view never ends if it is told to crash."""

import json
import os
import sys

from flask import Flask, request

from idem_middleware import Idem
from idem_middleware.flask import idempotent, install

path, key, *crashes = sys.argv[1:]
app = Flask(__name__)
install(app, Idem(os.environ["STORE"], lease="2s", wait="10s"))


def charge():
    if crashes:
        os._exit(0)
    return "charged", 201


app.add_url_rule("/user", "user", idempotent(user=lambda: 7)(charge), methods=["POST"])
app.add_url_rule("/parts", "parts", idempotent(user=lambda: ("a:b", 7))(charge), methods=["POST"])
app.add_url_rule("/scope", "scope", idempotent(scope=lambda: request.headers["Authorization"])(charge), methods=["POST"])

response = app.test_client().post(path, headers={"Idempotency-Key": key, "Authorization": "token"}, buffered=True)
print(json.dumps([response.status_code, response.headers.get("Location"), response.text]))
