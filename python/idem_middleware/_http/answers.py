"""Whole responses that Idem sends in place of a handler's."""

import zlib
from typing import Final, NamedTuple

from .._route import Route
from .._warnings import warn_by_row
from .._wire import Fields, Reply, find_field

DECODED_MAX: Final = 32 * 1024 * 1024  # as IDEM_HTTP_DECODED_MAX
UNPACKED_MAX: Final = 1024 * 1024  # as IDEM_ROUTE_JSON_MAX
GZIP_OR_ZLIB: Final = 32 + zlib.MAX_WBITS


def has_body(status: int) -> bool:
    return status not in (204, 304)


class Answer(NamedTuple):
    status: int
    fields: Fields
    body: bytes
    phrase: bytes = b""


def _make_plain(status: int, text: bytes) -> Answer:
    return Answer(status, [(b"content-type", b"text/plain; charset=utf-8"), (b"content-length", b"%d" % len(text))], text)


SERVER_ERROR: Final = _make_plain(500, b"Internal Server Error")
BODY_CUT_OFF: Final = _make_plain(400, b"The request's body has ended early. Nothing was executed.")
CLIENT_LEFT: Final = _make_plain(400, b"The client has left. Nothing was executed.")


def decompress(data: bytes, limit: int) -> bytes | None:
    """Returns None unless it is one whole stream of gzip or zlib, with up to so many bytes."""
    decoder = zlib.decompressobj(GZIP_OR_ZLIB)
    try:
        result = decoder.decompress(data, limit + 1)
    except zlib.error:
        return None
    return result if decoder.eof and not decoder.unused_data and len(result) <= limit else None


def read_answer(route: Route, reply: Reply) -> Answer:
    fields, body = [field for field in reply.fields if field[0].lower() != b"content-length"], reply.body
    if reply.coding:
        decoded = decompress(body, DECODED_MAX)
        if decoded is None:
            warn_by_row(route, "NOT_DECODED")
            fields.append((b"Content-Encoding", reply.coding))
        else:
            body = decoded
    if has_body(reply.status):
        fields.append((b"Content-Length", b"%d" % len(body)))
    return Answer(reply.status, fields, body, reply.reason.partition(b" ")[2])


def _is_about_body(name: bytes) -> bool:
    if name.startswith(b"content-"):
        return not name.startswith(b"content-security")
    return name in (b"etag", b"last-modified", b"location", b"transfer-encoding")


def _protects_body(name: bytes, value: bytes) -> bool:
    """A handler can set such a policy for its own body. A default of middleware must not loosen it."""
    if name == b"cache-control":
        return any(word in value.lower() for word in (b"no-store", b"no-cache", b"private"))
    return name.startswith(b"content-security-policy") or name == b"x-frame-options"


def make_placeholder(answer: Answer) -> Answer:
    """Returns what passes through the application's middleware in place of an answer."""
    shown = [b"content-type", b"location", b"idempotent-replayed"]
    # Middleware that lies within the compression expects a plain body.
    if find_field(answer.fields, b"content-encoding") and (plain := decompress(answer.body, DECODED_MAX)) is not None:
        answer = answer._replace(body=plain)
    else:
        shown.append(b"content-encoding")
    return answer._replace(fields=[field for field in answer.fields if field[0].lower() in shown])


def complete_answer(answer: Answer, status: int, fields: Fields) -> Answer | None:
    """Takes the head that middleware has made of the placeholder. Returns None if that denies a replay.

    Fresh headers, such as those of CORS, replace the record's. Its body stays, since it has passed that middleware
    before. Its policies stay, and its cookies too, since a second click must get the session of the first.
    """
    if answer.status < 400 <= status < 500:
        return None
    cookies = {value.partition(b"=")[0] for name, value in answer.fields if name.lower() == b"set-cookie"}
    policies = {name.lower() for name, value in answer.fields if _protects_body(name.lower(), value)}

    def is_fresh(name: bytes, value: bytes) -> bool:
        if name == b"set-cookie":
            return value.partition(b"=")[0] not in cookies
        return name not in policies and not _is_about_body(name)

    fresh = [(name, value) for name, value in fields if is_fresh(name.lower(), value)]
    replaced = {name.lower() for name, _ in fresh} - {b"set-cookie"}
    return answer._replace(fields=[field for field in answer.fields if field[0].lower() not in replaced] + fresh)
