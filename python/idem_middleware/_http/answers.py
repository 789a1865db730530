"""Whole responses that Idem sends in place of a handler's."""

import functools
import re
from typing import Final, NamedTuple

from .._own_answers import CODES, change_answer
from .._route import Route
from .._rules import skip_events
from .._warnings import warn_by_row
from .._wire import Fields, Reply, find_field
from .coding import DECODED_MAX, decompress

# Headers that describe a body, but do not depend on its bytes.
_LABELS: Final = b"content-language", b"content-disposition"
# Headers that middleware sets again for each request. The placeholder omits them, because some
# middleware would keep an existing value.
_PER_REQUEST: Final = re.compile(
    rb"^access-control-|^set-cookie$|request-?id|correlation|trace|timing|rate-?limit"
)


def has_body(status: int) -> bool:
    return status not in (204, 304)


class Answer(NamedTuple):
    status: int
    fields: Fields
    body: bytes
    phrase: bytes = b""


def _make_plain(status: int, text: bytes) -> Answer:
    return Answer(
        status,
        [(b"content-type", b"text/plain; charset=utf-8"), (b"content-length", b"%d" % len(text))],
        text,
    )


SERVER_ERROR: Final = _make_plain(500, b"Internal Server Error")
BODY_CUT_OFF: Final = _make_plain(400, b"The request's body has ended early. Nothing was executed.")
CLIENT_LEFT: Final = _make_plain(400, b"The client has left. Nothing was executed.")


def read_answer(route: Route, reply: Reply) -> Answer:
    status, fields, body = reply.status, reply.fields, reply.body
    if route.answers and reply.code.decode() in CODES:
        try:
            status, fields, body = change_answer(route.answers, reply)
        except Exception as error:
            warn_by_row(route, "ANSWER_FAILED", reply.code.decode(), error)
    fields = [field for field in fields if field[0].lower() != b"content-length"]
    if reply.coding:
        decoded = decompress(body, DECODED_MAX)
        if decoded is None:
            warn_by_row(route, "NOT_DECODED")
            fields.append((b"Content-Encoding", reply.coding))
        else:
            body = skip_events(reply.last_event, decoded) if reply.last_event else decoded
    if has_body(status):
        fields.append((b"Content-Length", b"%d" % len(body)))
    return Answer(
        status, fields, body if has_body(status) else b"", reply.reason.partition(b" ")[2]
    )


def _is_about_body(name: bytes) -> bool:
    if name.startswith(b"content-"):
        return not name.startswith(b"content-security")
    return name in (b"etag", b"last-modified", b"location", b"transfer-encoding")


def _protects_body(name: bytes, value: bytes) -> bool:
    """Tells whether this header is a caching or security policy for the body.

    A replay keeps the recorded value of such a header. Otherwise a default from middleware could
    replace the handler's stricter policy.
    """
    if name == b"cache-control":
        return any(word in value.lower() for word in (b"no-store", b"no-cache", b"private"))
    return name.startswith(b"content-security-policy") or name == b"x-frame-options"


@functools.lru_cache(maxsize=256)
def _is_shown(name: bytes) -> bool:
    if _is_about_body(name):
        return name in (b"content-type", b"content-encoding", b"location")
    return not _PER_REQUEST.search(name)


def make_placeholder(answer: Answer) -> Answer:
    """Returns the response that passes through the application's middleware in place of an answer.

    The placeholder has the recorded headers. So middleware that only adds missing headers leaves
    them alone, as it did for the handler's response.
    """
    fields = [field for field in answer.fields if _is_shown(field[0].lower())]
    body = answer.body
    # Decompress the body, because middleware that runs before compression expects a plain body.
    if (
        find_field(fields, b"content-encoding")
        and (plain := decompress(body, DECODED_MAX)) is not None
    ):
        fields = [field for field in fields if field[0].lower() != b"content-encoding"]
        body = plain
    return Answer(answer.status, fields, body, answer.phrase)


def _group_values(fields: Fields) -> dict[bytes, list[bytes]]:
    """Returns the values of each header, by its name in lower case."""
    groups: dict[bytes, list[bytes]] = {}
    for name, value in fields:
        groups.setdefault(name.lower(), []).append(value)
    return groups


def _split_items(values: list[bytes]) -> set[bytes]:
    return {item.strip() for value in values for item in value.split(b",")}


def _select_fresh(name: bytes, values: list[bytes], recorded: list[bytes]) -> set[bytes]:
    """Returns the values of a header from middleware that go into Idem's answer.

    They then replace the recorded values of that header, except for Set-Cookie.
    """
    if _is_about_body(name):
        return set(values) if name in _LABELS and not recorded else set()
    if name == b"set-cookie":
        cookies = {line.partition(b"=")[0] for line in recorded}
        return {line for line in values if line.partition(b"=")[0] not in cookies}
    if not recorded or not _is_shown(name):
        return set(values)
    if any(_protects_body(name, each) for each in recorded):
        return set()
    # Compare the items as sets. Middleware may have appended an item that it had already appended
    # to the first response.
    if _split_items(values) == _split_items(recorded):
        return set()
    # Omit the values that are already in Idem's answer, which middleware has only passed on.
    return set(values) if name == b"vary" else set(values) - set(recorded)


def complete_answer(answer: Answer, status: int, fields: Fields) -> Answer | None:
    """Merges Idem's answer with the status and headers that the application's middleware has set.

    Returns None if middleware has refused the replay with a 4xx.

    Headers from middleware, such as those of CORS, replace the recorded ones. The recorded body
    stays, because it has already passed that middleware. The recorded caching and security policies
    stay too. The recorded cookies stay so that both requests of a double click get the same
    session.
    """
    if answer.status < 400 <= status < 500:
        return None
    return _merge(answer, fields)


def _merge(answer: Answer, fields: Fields) -> Answer:
    recorded = _group_values(answer.fields)
    selected = {
        name: _select_fresh(name, values, recorded.get(name, []))
        for name, values in _group_values(fields).items()
    }
    fresh = [(name, value) for name, value in fields if value in selected[name.lower()]]
    replaced = {name.lower() for name, _ in fresh} - {b"set-cookie"}
    return answer._replace(
        fields=[field for field in answer.fields if field[0].lower() not in replaced] + fresh
    )


def complete_after_wait(answer: Answer, fields: Fields) -> Answer:
    """Merges a waiter's answer with the headers that middleware has set before the wait.

    That middleware has seen an error without headers. So its defaults must not replace the answer's
    own, and a replay takes only what describes this request.
    """
    own = {name.lower() for name, _ in answer.fields}

    def is_taken(name: bytes) -> bool:
        is_missing = name not in own and (name == b"vary" or b"idempotent-replayed" not in own)
        return is_missing or bool(_PER_REQUEST.search(name))

    return _merge(answer, [field for field in fields if is_taken(field[0].lower())])


def read_replacement(route: Route, reply: Reply, fields: Fields) -> Answer:
    """Returns the response that the C engine has chosen to send instead of the handler's.

    `fields` are those of the handler's response. The replacement gets its CORS headers, without
    which a browser would not let scripts read the response.
    """
    answer = read_answer(route, reply)
    added = [field for field in fields if field[0].lower().startswith(b"access-control-")]
    replaced = {name.lower() for name, _ in added}
    return answer._replace(
        fields=[field for field in answer.fields if field[0].lower() not in replaced] + added
    )
