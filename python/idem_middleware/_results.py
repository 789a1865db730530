"""Converts the inputs, results and errors of jobs to and from the driver's messages."""

import dataclasses
import datetime
import decimal
import enum
import json
import uuid
from typing import Any, NamedTuple

from ._errors import IdemError, make_error
from ._route import Route
from ._wire import Reply, find_field, number, sized

OWN, JSON, BYTES, ERROR = range(1, 5)


def _make_plain(value: Any) -> object:
    """Stored fingerprints depend on these forms."""
    if isinstance(value, uuid.UUID | decimal.Decimal):
        return str(value)
    if isinstance(value, datetime.date | datetime.time):
        return value.isoformat()
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, bytes):
        raise TypeError("JSON cannot hold bytes: use their hex() or their hash")
    if hasattr(value, "model_dump"):
        return value.model_dump(mode="json")
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return dataclasses.asdict(value)
    raise TypeError(f"JSON cannot hold a {type(value).__name__}")


to_json = json.JSONEncoder(separators=(",", ":"), default=_make_plain, allow_nan=False).encode


class Value(NamedTuple):
    is_bytes: bool
    data: bytes

    def decode(self) -> Any:
        return self.data if self.is_bytes else json.loads(self.data or b"null")


def encode_value(route: Route, result: object) -> Value:
    value = Value(True, result) if isinstance(result, bytes) else Value(False, to_json(result).encode())
    if len(value.data) > route.max_response:
        raise ValueError("idem: the job's result exceeds max_response")
    return value


def encode_success(value: Value | None) -> bytes:
    return number(False) * 3 + number(bool(value and value.is_bytes)) + sized(value.data if value else None)


def encode_failure(error: BaseException, is_harmless: bool) -> bytes:
    """An error's message is never stored, because it can hold secrets."""
    return number(True) + number(False) + number(is_harmless) + number(False) + sized(None) + sized(type(error).__name__.encode())


def read_answer(route: Route, reply: Reply) -> Any:
    """Returns a recorded result, or raises the refusal."""
    if reply.answer == ERROR:
        code, message = (find_field(reply.fields, b"code") or b"").decode(), reply.body.decode(errors="replace")
        raise ValueError(f"idem: {message}") if code in ("name-invalid", "body-too-large") else make_error(code, message)
    try:
        return Value(reply.answer == BYTES, reply.body).decode()
    except ValueError:
        raise IdemError("response-not-kept", route.values["unreadable_result"]) from None
