"""The messages to and from the engine, besides the driver's. wasm/engine.h describes them."""

from typing import Final


class In:
    COMPUTE: Final = 32
    OPEN: Final = 33
    INIT: Final = 34
    STOP: Final = 35
    READY: Final = 40
    FULL: Final = 41
    RECEIVED: Final = 42
    ENDED: Final = 43
    FOUND: Final = 44
    LOGIN: Final = 48
    NO_LOGIN: Final = 49
    ANSWER: Final = 50
    NOTICE: Final = 51
    NOTIFICATION: Final = 52
    LOST: Final = 53


class Out:
    DONE: Final = 32
    FAILED: Final = 33
    REPORT: Final = 34
    CONNECT: Final = 40
    TRUST: Final = 41
    SECURE: Final = 42
    SEND: Final = 43
    SHUT: Final = 44
    LOOKUP: Final = 45
    LOGIN: Final = 48
    SCRIPT: Final = 49
    STATEMENT: Final = 50
    CANCEL: Final = 51
    LOGOUT: Final = 52
