"""Calls the C engine's functions that need no open store."""

import datetime
import enum
import uuid
from typing import Final

from ._engine.module import compute
from ._wire import Function, Reader, number, sized

type Part = str | int | uuid.UUID | bytes | datetime.date | enum.Enum | None
type Name = Part | tuple[Part, ...]
"""A user, a scope or a key. None means that it is missing, as does a tuple that contains None."""

PYTHON: Final = 1
NO_NAME, TEXT, BYTES, LIST = map(number, range(4))


def ask(function: int, *values: bytes) -> bytes:
    return compute(b"".join((number(function), number(PYTHON), *values)))


def _encode_part(what: str, part: object) -> bytes:
    """Stored ids depend on these spellings, and on their order: an enum can also be a str."""
    if isinstance(part, str):
        return TEXT + sized(str.encode(part))
    if isinstance(part, bytes):
        return BYTES + sized(part)
    if part is None:
        return TEXT + sized(b"")
    if isinstance(part, uuid.UUID):
        return TEXT + sized(str(part).encode())
    if isinstance(part, int) and not isinstance(part, bool):
        return TEXT + sized(b"%d" % part)
    if isinstance(part, datetime.datetime) and part.utcoffset() is not None:
        # One instant is one key, in whichever zone a broker delivers it.
        part = part.astimezone(datetime.UTC)
    if isinstance(part, datetime.date):
        return _encode_part(what, part.isoformat())
    if isinstance(part, enum.Enum):
        return _encode_part(f"the enum's value in {what}", part.value)
    raise TypeError(
        f"idem: {what} must be a str, an int, a UUID, a date, an enum or a tuple of those, "
        f"not {type(part).__name__}. For an object, use its id."
    )


def encode_name(what: str, name: object) -> bytes:
    if isinstance(name, (tuple, list)):
        return b"".join(
            (LIST, number(len(name)), *(_encode_part(f"a part of {what}", part) for part in name))
        )
    return _encode_part(what, name)


def join_name(what: str, name: Name, is_scope: bool) -> bytes:
    """Returns the C engine's encoding of a scope or a key."""
    result = Reader(
        ask(Function.NAME, number(is_scope), sized(what.encode()), encode_name(what, name))
    )
    if fault := result.read_text():
        raise ValueError(f"idem: {fault}")
    return result.read_bytes()


def describe_record(is_bytes: bool) -> tuple[int, list[tuple[str, str]]]:
    """Returns the status and the headers of a job's record."""
    result = Reader(ask(Function.RECORD, number(is_bytes)))
    return result.read_number(), [
        (name.decode(), value.decode()) for name, value in result.read_fields()
    ]


def word_warning(row: str, subject: str = "", detail: str = "") -> tuple[str, str]:
    """Returns the code and the message of a row of warnings.def."""
    result = Reader(
        ask(Function.WARNING, *(sized(text.encode()) for text in (row, subject, detail)))
    )
    return result.read_text(), result.read_text()


def word_report(sentence: bytes) -> str:
    """Turns a log message of the store into a warning's text. Returns "" if it reports no fault."""
    return Reader(ask(Function.REPORT, sized(sentence))).read_text()


def skip_events(last_event: bytes, stream: bytes) -> bytes:
    """Returns the events after the one with that id."""
    return stream[Reader(ask(Function.EVENTS, sized(last_event), sized(stream))).read_number() :]
