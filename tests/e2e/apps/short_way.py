"""A payment API in Flask that is its own OAuth issuer, and answers Idem's questions with the recipe of docs/doubts.md.

"X-Crash: before", "during" or "after" closes the connection at that point of a charge.
"""
import json
import os
import socket
import sqlite3
import time
import uuid

import jwt
from cryptography.hazmat.primitives.asymmetric import rsa
from flask import Flask, request

ISSUER = f"http://127.0.0.1:{os.environ['PORT']}/"
KEY = rsa.generate_private_key(65537, 2048)
app = Flask(__name__)
db = sqlite3.connect("shop.db", isolation_level=None, check_same_thread=False)
db.row_factory = sqlite3.Row
db.executescript("""
CREATE TABLE charges (id integer PRIMARY KEY, user_id text, amount integer, pending boolean);
-- RECIPE charges.sql
""")


@app.get("/.well-known/openid-configuration")
def discovery():
    return {"issuer": ISSUER, "jwks_uri": ISSUER + "jwks"}


@app.get("/jwks")
def jwks():
    return {"keys": [json.loads(jwt.algorithms.RSAAlgorithm.to_jwk(KEY.public_key())) | {"kid": "one"}]}


@app.post("/token/<user>")
def token(user):
    claims = {"iss": ISSUER, "aud": "payments", "sub": user, "exp": int(time.time()) + 300, "jti": str(uuid.uuid4())}
    return jwt.encode(claims, KEY, "RS256", {"kid": "one"})


def current_user_id():
    return jwt.decode(request.headers["Authorization"].removeprefix("Bearer "), KEY.public_key(), ["RS256"], audience="payments")["sub"]


def hang_up():
    request.environ["werkzeug.socket"].shutdown(socket.SHUT_RDWR)
    return ""


@app.post("/charges")
def charge():
    crash, amount = request.headers.get("X-Crash"), request.get_json(force=True)["amount"]
    if crash == "before":
        return hang_up()
    row = db.execute("INSERT INTO charges VALUES (NULL, ?, ?, ?, ?)",
                     (current_user_id(), amount, crash == "during", request.headers.get("Idempotency-Key")))
    return hang_up() if crash else ({"id": row.lastrowid, "amount": amount}, 201)


@app.post("/<path:_>")
def anything_else(_):
    request.get_data()
    return hang_up() if "X-Crash" in request.headers else ({"id": str(uuid.uuid4()), "scheme": request.headers["X-Forwarded-Proto"]}, 201)


# RECIPE ask.py


app.run("127.0.0.1", int(os.environ["PORT"]))
