"""An issuer of bearer tokens. PyJWT signs them, which shares no code with the module's library."""
import base64
import functools
import json
import os
import time
import uuid

import jwt
from cryptography.hazmat.primitives.asymmetric import ec, rsa

ISSUER = "https://login.example.com/"
CURVES = {"ES256": ec.SECP256R1, "ES384": ec.SECP384R1, "ES512": ec.SECP521R1}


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


def bearer(token):
    return [("Authorization", f"Bearer {token}")]
