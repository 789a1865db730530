"""A payment API in Flask that is its own OAuth issuer, and answers Idem's questions with the recipe of docs/operate/doubts.md.

"X-Crash: before", "during" or "after" closes the connection at that point of a charge, and "error" ends it with a 500.
"""
import contextlib
import hashlib
import json
import os
import socket
import sqlite3
import time
import uuid
from sqlite3 import IntegrityError

import jwt
from cryptography.hazmat.primitives.asymmetric import rsa
from flask import Flask, request

ISSUER = f"http://127.0.0.1:{os.environ['PORT']}/"
KEY = rsa.generate_private_key(65537, 2048)
USED_BY_RECIPES = contextlib, hashlib, IntegrityError
app = Flask(__name__)
db = sqlite3.connect("shop.db", isolation_level=None, check_same_thread=False)
db.row_factory = sqlite3.Row
db.executescript("""
CREATE TABLE charges (id integer PRIMARY KEY, user_id text, amount integer);
-- RECIPE charges.sql
""")


@app.get("/.well-known/openid-configuration")
def discovery():
    return {"issuer": ISSUER, "jwks_uri": ISSUER + "jwks"}


@app.get("/health")
def health():
    return "ok"


@app.get("/jwks")
def jwks():
    return {"keys": [json.loads(jwt.algorithms.RSAAlgorithm.to_jwk(KEY.public_key())) | {"kid": "one"}]}


@app.post("/token/<user>")
def token(user):
    claims = {"iss": ISSUER, "aud": "payments", "sub": user, "exp": int(time.time()) + 300, "jti": str(uuid.uuid4())}
    return jwt.encode(claims, KEY, "RS256", {"kid": "one"})


def current_user_id():
    return jwt.decode(request.headers["Authorization"].removeprefix("Bearer "), KEY.public_key(), ["RS256"], audience="payments")["sub"]


class Provider:
    """Charges once for each key."""
    charges = {}

    def charge(self, amount, idempotency_key):
        self.charges.setdefault(idempotency_key, amount)
        if request.headers.get("X-Crash") in ("during", "error"):
            raise ConnectionError("the provider's answer is lost")


provider = Provider()


@app.get("/provider")
def list_provider_charges():
    return {"count": len(provider.charges)}


@app.before_request
def crash_before():
    return "" if request.headers.get("X-Crash") == "before" else None


@app.after_request
def crash_after(response):
    if request.headers.get("X-Crash") in ("before", "during", "after"):
        request.get_data()
        request.environ["werkzeug.socket"].shutdown(socket.SHUT_RDWR)
    return response


# RECIPE pay.py


@app.post("/<path:_>")
def anything_else(_):
    request.get_data()
    return {"id": str(uuid.uuid4()), "scheme": request.headers["X-Forwarded-Proto"]}, 201


# RECIPE ask.py


app.run("127.0.0.1", int(os.environ["PORT"]))
