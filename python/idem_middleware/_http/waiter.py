"""A duplicate that waits for the first response, outside the application's middleware.

Inside, it would hold its transaction, and afterwards save its old session over the first request's.
So the guard gives the middleware the error in-progress at once, and the recorder waits. It
then swaps in the replay. If the duplicate must run, it passes the middleware a second time.
"""

from collections.abc import MutableMapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from .._exchange import Exchange
from .._route import Route
from .._rules import encode_name
from .._uploads import Body
from .._wire import Fields, Kind, Reply
from .guard import Guard
from .places import Place


class Head(NamedTuple):
    """The names of the fields are in lower case."""

    target: bytes
    fields: Fields
    peer: bytes


class Claim(NamedTuple):
    """What a guard has found out about a request."""

    guard: Guard
    head: Head
    key: object
    caller: object
    body: Body


@dataclass
class Waiter:
    claim: Claim
    first_exchange: Exchange
    in_progress: Reply
    """The reply of first_exchange. The client gets it if the wait is cut short."""
    route: Route
    exchange: Exchange
    place: Place | None
    session_cookie: bytes
    verdict: Reply | None = None
    """The reply that has ended the wait."""
    fields: Fields = field(default_factory=list)
    """The headers that middleware has set before the wait, without outdated cookies."""

    def leave_place(self) -> None:
        if self.place:
            self.place.leave()

    def end(self, verdict: Reply, fields: Fields) -> None:
        self.leave_place()
        self.verdict = verdict
        self.fields = [each for each in fields if not self._may_undo_cookie(*each)]

    def _may_undo_cookie(self, name: bytes, value: bytes) -> bool:
        """Tells whether a header sets the session's cookie, or repeats a cookie of the request.

        The first response may have changed that cookie. Any other, such as a rotated token, stays.
        """
        if name.lower() != b"set-cookie":
            return False
        cookie = value.partition(b";")[0].strip()
        lines = (line for each, line in self.claim.head.fields if each == b"cookie")
        is_repeated = any(cookie == pair.strip() for line in lines for pair in line.split(b";"))
        return is_repeated or cookie.partition(b"=")[0] == self.session_cookie

    @property
    def has_lapsed(self) -> bool:
        """Whether the engine has stopped waiting for the handler or for ask()."""
        return bool(self.verdict and self.verdict.kind < Kind.PASS and self.exchange.has_ended)

    def still_fits(self, key: object, caller: object) -> bool:
        """Tells whether the claim covers the request, now that its middleware has run again.

        A key that is gone, as with an emptied cart, names nothing that needs another claim.
        """
        has_other_key = key is not None and _differ("the result of key()", key, self.claim.key)
        return not has_other_key and not _differ("the caller", caller, self.claim.caller)


def _differ(source: str, first: object, second: object) -> bool:
    return encode_name(source, first) != encode_name(source, second)


class Snapshot:
    """What a request's dicts held before any middleware, for a waiter's second pass."""

    def __init__(self, *dicts: MutableMapping[str, Any]) -> None:
        self._copies = [(each, dict(each)) for each in dicts]

    def restore(self) -> None:
        """Changes the dicts in place, because the server and outer layers refer to them."""
        for each, copy in self._copies:
            each.clear()
            each.update(copy)
