"""The digests, files and encryption that the engine needs during a step.

runner.c passes the arguments.
"""

import errno
import hashlib
import hmac
import os
import stat
from typing import Any

from .._wire import number

SHA256, SHA1, HMAC, BEGIN, ADD, END, RANDOM, READ_FILE, AES_GCM = range(9)
KEY_END, NONCE_END = 32, 44


def read_file(path: bytes, limit: int) -> bytes:
    try:
        file = os.open(
            path.decode(errors="surrogateescape"),
            os.O_RDONLY | getattr(os, "O_NONBLOCK", 0) | getattr(os, "O_BINARY", 0),
        )
        try:
            data = b""
            while len(data) < limit and (more := os.read(file, limit - len(data))):
                data += more
            return number(os.fstat(file).st_mode or stat.S_IFREG) + data
        finally:
            os.close(file)
    except OSError as error:
        return number(0) + errno.errorcode.get(error.errno or 0, "").encode() + b"\0"


def run_aes_gcm(encrypts: int, secrets: bytes, associated: bytes, data: bytes) -> bytes:
    from cryptography.exceptions import InvalidTag
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM

    cipher, nonce, tag = AESGCM(secrets[:KEY_END]), secrets[KEY_END:NONCE_END], secrets[NONCE_END:]
    if encrypts:
        return cipher.encrypt(nonce, data, associated)
    try:
        return cipher.decrypt(nonce, data + tag, associated) + tag
    except InvalidTag:
        return b""


class Imports:
    def __init__(self) -> None:
        self._hashes: dict[int, Any] = {}

    def serve(self, service: int, value: int, first: bytes, second: bytes, third: bytes) -> bytes:
        if service == SHA256:
            return hashlib.sha256(first).digest()
        if service in (BEGIN, ADD, END):
            return self._continue_hash(service, value, first)
        if service == RANDOM:
            return os.urandom(value)
        if service == SHA1:
            return hashlib.sha1(first, usedforsecurity=False).digest()
        if service == HMAC:
            return hmac.digest(second, first, "sha256")
        if service == READ_FILE:
            return read_file(first, value)
        return run_aes_gcm(value, first, second, third)

    def _continue_hash(self, service: int, context: int, data: bytes) -> bytes:
        if service == END:
            return bytes(self._hashes.pop(context).digest())
        if service == BEGIN:
            self._hashes[context] = hashlib.sha256()
        self._hashes[context].update(data)
        return b""
