"""The state of one Flask request, which the guard shares with Idem's WSGI middleware."""

import re
import urllib.parse
from collections.abc import Iterable
from typing import Any

from flask import current_app, make_response
from werkzeug import Response as AnyResponse
from werkzeug.exceptions import HTTPException

from .._http.answers import (
    Answer,
)
from .._http.blocking import (
    Tap,
    TrackedBlockingRequest,
    encode,
    list_request_fields,
)
from .._http.waiter import Head, Snapshot
from .._store import Store
from .._uploads import Body
from .._wire import Fields
from .transaction import Transaction

TRACKED = "idem.tracked"


class TrackedFlaskRequest(TrackedBlockingRequest):
    tap: Tap

    def __init__(self, store: Store, environ: dict[str, Any]) -> None:
        super().__init__(store, environ)
        self.is_dispatching = False
        self.transaction: Transaction | None = None
        self._own_environ, self._snapshot = environ, Snapshot(environ)
        length = environ.get("CONTENT_LENGTH") or ""
        # Use Werkzeug's rule for whether a body may come without a length. Exclude GET, because
        # under gevent, a WebSocket needs the server's own wsgi.input.
        is_open_ended = "wsgi.input_terminated" in environ and self.method != "GET"
        known = int(length) if length.isdecimal() else None if is_open_ended else 0
        self.tap = Tap(environ["wsgi.input"], known, self)
        if known != 0:
            environ["wsgi.input"] = self.tap

    def read_head(self) -> Head:
        environ = self.environ
        target = environ.get("RAW_URI") or environ.get("REQUEST_URI")
        if not target:
            query = environ.get("QUERY_STRING")
            target = urllib.parse.quote(
                encode(environ.get("SCRIPT_NAME", "") + environ.get("PATH_INFO", ""))
            ) + (f"?{query}" if query else "")
        fields = list_request_fields(environ, self.store.route.key_header)
        return Head(
            encode(target),
            fields,
            encode(environ.get("REMOTE_ADDR") or ""),
        )

    def read_body(self, limit: int) -> Body:
        return self.tap.read_whole(limit)

    def name_session_cookie(self) -> str:
        return current_app.session_interface.get_cookie_name(current_app)

    def rewind(self, body: Body) -> None:
        self._snapshot.restore()
        self.tap.rewind(body)
        self.environ = self._own_environ
        self.environ.update({TRACKED: self, "wsgi.input": self.tap})

    def describe_response(self, response: Any) -> Answer:
        made = make_response(response)
        return Answer(
            made.status_code, encode_headers(made.headers.to_wsgi_list()), made.get_data()
        )

    def is_success(self, result: Any) -> bool:
        # The work has not succeeded until its transaction has committed.
        if self.transaction and self.transaction.holds_key:
            return False
        body, status = (
            result[:2] if isinstance(result, tuple) and len(result) > 1 else (result, None)
        )
        if isinstance(status, str):
            return not re.match(r"[45]\d\d\b", status)
        if isinstance(status, int):
            return not 400 <= status < 600
        if isinstance(body, HTTPException):
            body = body.get_response()
        return not isinstance(body, AnyResponse) or body.status_code < 400

    def conclude(self, result: Any) -> Any:
        if self.transaction:
            result = self.transaction.conclude(result)
            self.note_commit(self.transaction.has_committed)
            self.transaction = None
        return result

    def roll_back(self) -> None:
        transaction, self.transaction = self.transaction, None
        if transaction:
            transaction.roll_back()


def encode_headers(headers: Iterable[tuple[str, str]]) -> Fields:
    return [(encode(name), encode(value)) for name, value in headers]
