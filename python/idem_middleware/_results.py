"""Converts the inputs, results and errors of jobs to and from the C engine's messages."""

import dataclasses
import datetime
import decimal
import enum
import json
import uuid
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from ._errors import IdemError, make_error
from ._route import Route
from ._wire import Reply, find_field, number, sized

OWN, JSON, BYTES, ERROR = range(1, 5)


def make_plain(value: Any) -> object:
    """Converts a value to a type of JSON. Stored fingerprints depend on these conversions."""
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


def _list_contents(value: Any) -> object:
    """Like make_plain(), but also accepts mappings, sets, and SDK objects such as Stripe's."""
    try:
        return make_plain(value)
    except TypeError:
        if isinstance(value, Mapping):
            return dict(value)
        if isinstance(value, set | frozenset):
            return list(value)
        if hasattr(type(value), "to_dict"):
            return value.to_dict()
        raise


def make_encoder(convert: Callable[[Any], object]) -> Callable[[object], str]:
    return json.JSONEncoder(separators=(",", ":"), default=convert, allow_nan=False).encode


to_json = make_encoder(make_plain)
_contents_to_json = make_encoder(_list_contents)


class Value(NamedTuple):
    is_bytes: bool
    data: bytes
    is_for_duplicates: bool = False
    """If true, the first call returns the job's original object, and only duplicates decode `data`.

    So the first caller can use the attributes of an SDK's object. A job with a transaction always
    returns the decoded data.
    """

    def decode(self) -> Any:
        return self.data if self.is_bytes else json.loads(self.data or b"null")


def make_value(result: object) -> Value:
    if isinstance(result, bytes):
        return Value(True, result)
    try:
        return Value(False, to_json(result).encode())
    except TypeError:
        return Value(False, _contents_to_json(result).encode(), is_for_duplicates=True)


def encode_value(route: Route, result: object) -> Value:
    value = make_value(result)
    if len(value.data) > route.max_response:
        raise ValueError("idem: the job's result exceeds max_response")
    return value


def encode_success(value: Value | None) -> bytes:
    return (
        number(False) * 3
        + number(bool(value and value.is_bytes))
        + sized(value.data if value else None)
    )


def encode_failure(error: BaseException, is_harmless: bool) -> bytes:
    """An error's message is never stored, because it can hold secrets."""
    return (
        number(True)
        + number(False)
        + number(is_harmless)
        + number(False)
        + sized(None)
        + sized(type(error).__name__.encode())
    )


def is_key_reused(reply: Reply) -> bool:
    return reply.answer == ERROR and find_field(reply.fields, b"code") == b"key-reused"


def read_answer(route: Route, reply: Reply, decode: Callable[[Value], Any] = Value.decode) -> Any:
    """Returns a recorded result, or raises the refusal."""
    if reply.answer == ERROR:
        code = (find_field(reply.fields, b"code") or b"").decode()
        message = reply.body.decode(errors="replace")
        raise (
            ValueError(f"idem: {message}")
            if code in ("name-invalid", "body-too-large")
            else make_error(code, message)
        )
    try:
        return decode(Value(reply.answer == BYTES, reply.body))
    except ValueError:
        raise IdemError("response-not-kept", route.values["unreadable_result"]) from None
