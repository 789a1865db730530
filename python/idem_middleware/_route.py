"""A route's settings, which the C engine merges from the defaults and the given options.

A route also encodes the messages that announce a request or job to the engine.
"""

import itertools
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from . import _rules
from ._options import Judge
from ._own_answers import OwnAnswer
from ._rules import NO_NAME
from ._uploads import LAST_PIECE, MORE_PIECES
from ._wire import Command, Fields, Function, Reader, encode_fields, frame, number, sized

FOR_REQUESTS, FOR_JOBS = range(2)
ANY_TRUST, VERIFIED = map(number, range(2))
_NO_STEP_LABEL_OR_USER: Final = NO_NAME + sized(None) + sized(b"")
NO_FORMER_SCOPE: Final = NO_NAME + ANY_TRUST

_numbers = itertools.count()


class Method(NamedTuple):
    needs_exchange: bool
    is_optional: bool


class Identity(NamedTuple):
    """Describes a request or job for the C engine. `key` and `scope` come from encode_name()."""

    line: bytes
    key: bytes
    scope: bytes
    is_verified: bool
    peer: bytes
    fields: Fields
    former_scope: bytes = NO_FORMER_SCOPE
    """The encoded result of former_user() or former_scope(), followed by VERIFIED or ANY_TRUST."""
    arrived_ms: int = 0
    """When the request reached the application, in Unix time."""


class Route:
    def __init__(self, use: int, uri: str, layers: Sequence[Fields]) -> None:
        """Raises TypeError for a wrong option."""
        result = Reader(
            _rules.ask(
                Function.CHECK,
                number(use),
                sized(uri.encode()),
                number(len(layers)),
                *map(encode_fields, layers),
            )
        )
        if fault := result.read_text():
            raise TypeError(f"idem: {fault}")
        self.encoded = number(next(_numbers) & 0xFFFF_FFFF) + sized(result.read_bytes())
        self.values = values = {
            name.decode(): value.decode() for name, value in result.read_fields()
        }
        self.methods = {
            result.read_text(): Method(result.read_number() != 0, result.read_number() != 0)
            for _ in range(result.read_number())
        }
        self._counting = [
            (result.read_bytes(), result.read_number()) for _ in range(result.read_number())
        ]
        silences = (
            dict(layers[layer])[name] for name, layer in self._counting if name == b"silence"
        )
        self.silenced = frozenset(b" ".join(silences).decode().split())
        self.idle_options = [result.read_text() for _ in range(result.read_number())]

        # Ready-made replies for when the C engine cannot be asked: the store is not open, the
        # engine was lost before or after the handler started, or the body is too large.
        self.unopened = result.read_reply()
        self.lost_before = result.read_reply()
        self.lost_after = result.read_reply()
        self.too_large = result.read_reply()

        self.key_header = values["key_header"].lower().encode()
        self.has_contract = values["has_contract"] == "on"
        self.judges_bodies = values["judges_bodies"] == "on"
        self.always_streams = values["stream"] == "on"
        self.max_body, self.max_response = int(values["max_body"]), int(values["max_response"])
        self.timeout_s = int(values["timeout"]) / 1000
        self.answers: dict[str, OwnAnswer] = {}
        self.judge: Judge | None = None

    def adopt_functions(self, layers: Sequence[Mapping[str, Any]]) -> None:
        """Sets self.answers and self.judge from the options `answers` and `outcome`.

        `layers` holds the sets of options that the C engine has merged. The engine has reported
        which of those sets supply the two options.
        """
        for name, layer in self._counting:
            if name == b"answers":
                self.answers.update(layers[layer]["answers"])
            elif name == b"outcome":
                self.judge = layers[layer]["outcome"]

    def refuse_fault(self, name: str) -> None:
        if self.values[name]:
            raise TypeError(f"idem: {self.values[name]}")

    def make_beginning(
        self, which: int, identity: Identity, body: bytes | None, unpacked: bytes | None
    ) -> bytes:
        """Without a body, its pieces must follow."""
        line, key, scope, is_verified, peer, fields, former_scope, arrived_ms = identity
        trust = VERIFIED if is_verified else ANY_TRUST
        head = b"".join(
            (
                sized(line),
                key,
                _NO_STEP_LABEL_OR_USER,
                scope,
                trust,
                former_scope,
                sized(peer),
                encode_fields(fields),
                arrived_ms.to_bytes(8, "little"),
            )
        )
        piece = MORE_PIECES + sized(None) if body is None else LAST_PIECE + sized(unpacked) + body
        return frame(Command.BEGIN, which, self.encoded + sized(head) + piece)
