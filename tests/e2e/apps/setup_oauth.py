"""A Flask application that issues JWTs of five minutes, with OpenID Connect's discovery, and demands them."""
import json
import os
import time
import uuid

import jwt
from cryptography.hazmat.primitives.asymmetric import rsa
from flask import Flask, request

ISSUER = f"http://127.0.0.1:{os.environ['PORT']}/"
KEY = rsa.generate_private_key(65537, 2048)
app, refunds = Flask(__name__), []


@app.get("/.well-known/openid-configuration")
def discovery():
    return {"issuer": ISSUER, "jwks_uri": ISSUER + "jwks"}


@app.get("/jwks")
def jwks():
    return {"keys": [json.loads(jwt.algorithms.RSAAlgorithm.to_jwk(KEY.public_key())) | {"kid": "one"}]}


@app.post("/token")
def token():
    claims = {"iss": ISSUER, "aud": "payments", "sub": request.authorization.username, "exp": int(time.time()) + 300, "jti": str(uuid.uuid4())}
    return {"token_type": "Bearer", "access_token": jwt.encode(claims, KEY, "RS256", {"kid": "one"})}


@app.post("/orders/<int:order>/refunds")
def refund(order):
    try:
        jwt.decode(request.headers.get("Authorization", "").removeprefix("Bearer "), KEY.public_key(), ["RS256"], audience="payments", issuer=ISSUER)
    except jwt.InvalidTokenError:
        return {}, 401
    refunds.append(request.json["amount"])
    time.sleep(0.4)  # "idem check" needs time in which to race, and to hang up.
    return {"id": str(uuid.uuid4()), "order": order}, 201


@app.get("/count")
def count():
    return str(len(refunds))


app.run("127.0.0.1", int(os.environ["PORT"]))
