"""The option answers, which changes Idem's error responses like a gateway's line "answer"."""

import json
import re
from collections.abc import Mapping
from typing import Final, TypedDict

from ._wire import Fields, Reply

CODES: Final = (
    "key-missing",
    "key-invalid",
    "scope-missing",
    "key-reused",
    "caller-changed",
    "in-progress",
    "outcome-unknown",
    "response-not-kept",
    "store-unavailable",
)
_FIELD_NAME: Final = re.compile(r"[\w!#$%&'*+.^`|~-]+", re.ASCII)
_FIELD_VALUE: Final = re.compile(r"[\t -~\x80-\xff]*")


class OwnAnswer(TypedDict, total=False):
    status: int
    headers: Mapping[str, str]
    body: object
    """Text, bytes or a value for JSON.

    Or a function that gets Idem's error as a dict, and returns one of those.
    """


def _is_field(name: object, value: object) -> bool:
    return (
        isinstance(name, str)
        and isinstance(value, str)
        and bool(_FIELD_NAME.fullmatch(name) and _FIELD_VALUE.fullmatch(value))
    )


def check_answers(answers: object) -> None:
    if not isinstance(answers, Mapping) or answers.keys() - {"default", *CODES}:
        raise TypeError(
            f"idem: the option answers must be a dict for some of default, {', '.join(CODES)}"
        )
    for code, answer in answers.items():
        if not isinstance(answer, Mapping) or answer.keys() - OwnAnswer.__annotations__.keys():
            raise TypeError(
                f"idem: the answer for {code} must be a dict with status, headers or body"
            )
        status, headers = answer.get("status", 400), answer.get("headers", {})
        if not isinstance(status, int) or not 200 <= status <= 599:
            raise TypeError(
                f"idem: the status of the answer for {code} must be a number from 200 to 599"
            )
        if not isinstance(headers, Mapping) or not all(
            _is_field(name, value) for name, value in headers.items()
        ):
            raise TypeError(
                f"idem: the headers of the answer for {code} "
                "must be a dict of valid names and texts"
            )
        if not callable(answer.get("body")):
            try:
                _encode_body(answer.get("body"))
            except TypeError as error:
                raise TypeError(
                    f"idem: the body of the answer for {code} cannot be sent: {error}"
                ) from None


def _encode_body(body: object) -> tuple[bytes, bytes]:
    """Returns its type and its bytes."""
    if isinstance(body, bytes):
        return b"application/octet-stream", body
    if isinstance(body, str):
        return b"text/plain; charset=utf-8", body.encode()
    return b"application/json", json.dumps(body).encode()


def change_answer(answers: Mapping[str, OwnAnswer], reply: Reply) -> tuple[int, Fields, bytes]:
    """Returns the status, the fields and the body for an error of Idem.

    Raises what the program's function does.
    """
    answer: OwnAnswer = {**answers.get("default", {}), **answers.get(reply.code.decode(), {})}
    status = int(answer.get("status", reply.status))
    problem = {**json.loads(reply.body), "status": status}
    own_body = answer.get("body")
    if callable(own_body):
        own_body = own_body(problem)
    media_type, body = _encode_body(problem if own_body is None else own_body)
    fields = reply.fields
    if own_body is not None:
        fields = [
            (b"Content-Type", media_type),
            *(field for field in fields if not field[0].lower().startswith(b"content-")),
        ]
    added = [
        (name.encode(), value.encode("latin-1"))
        for name, value in answer.get("headers", {}).items()
    ]
    replaced = {name.lower() for name, _ in added}
    return status, [field for field in fields if field[0].lower() not in replaced] + added, body
