"""An issuer of bearer tokens. PyJWT signs them, which shares only OpenSSL with the module."""
import base64
import functools
import json
import os
import time
import uuid

import jwt
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from .client import request

ISSUER = "https://login.example.com/"
CURVES = {"ES256": ec.SECP256R1, "ES384": ec.SECP384R1, "ES512": ec.SECP521R1}
EDWARDS = {"Ed25519": ed25519.Ed25519PrivateKey, "Ed448": ed448.Ed448PrivateKey}


def b64(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


@functools.cache
def rsa_key(bits=2048):
    return rsa.generate_private_key(65537, bits)


class Signer:
    """One key. All RSA signers of one size have the same, because it takes long to make."""

    def __init__(self, alg="ES256", kid="one", bits=2048):
        self.alg, self.kid = alg, kid
        if alg.startswith("HS"):
            self.key = os.urandom(64)
            self.jwk = {"kty": "oct", "k": b64(self.key)}
        elif alg in EDWARDS:
            self.alg, self.key = "EdDSA", EDWARDS[alg].generate()
            self.jwk = {"kty": "OKP", "crv": alg, "x": b64(self.key.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw))}
        elif alg in CURVES:
            self.key = ec.generate_private_key(CURVES[alg]())
            point, size = self.key.public_key().public_numbers(), (self.key.key_size + 7) // 8
            self.jwk = {"kty": "EC", "crv": f"P-{self.key.key_size}", "x": b64(point.x.to_bytes(size, "big")),
                        "y": b64(point.y.to_bytes(size, "big"))}
        else:
            self.key = rsa_key(bits)
            self.jwk = json.loads(jwt.algorithms.RSAAlgorithm.to_jwk(self.key.public_key()))
        if kid:
            self.jwk["kid"] = kid

    def pem(self, form=PublicFormat.SubjectPublicKeyInfo):
        return self.key.public_key().public_bytes(Encoding.PEM, form).decode()

    def sign(self, payload, header=None):
        return jwt.api_jws.encode(payload, self.key, self.alg, {**({"kid": self.kid} if self.kid else {}), **(header or {})})

    def token(self, header=None, **claims):
        """A new one at each call. A claim that is None is left out."""
        claims = {"iss": ISSUER, "sub": "alice", "aud": "payments", "exp": int(time.time()) + 600, "jti": str(uuid.uuid4()),
                  **claims}
        return self.sign(json.dumps({name: value for name, value in claims.items() if value is not None}).encode(), header)


def publish(path, *jwks):
    """Replaces the file in one step."""
    new = path.with_suffix(".new")
    new.write_text(json.dumps({"keys": jwks}), encoding="utf-8")
    new.rename(path)
    return path


def pay(gateway, key, token, target="/a", **more):
    return request(gateway, target, key, headers=bearer(token), **more)


def refusal(response):
    """The reason that a 401 gives."""
    assert response.status == 401, response.body
    assert response.all("WWW-Authenticate") == ['Bearer error="invalid_token"']
    problem = json.loads(response.body)
    assert problem["code"] == "token-invalid"
    return problem["detail"]


def bearer(token):
    return [("Authorization", f"Bearer {token}")]
