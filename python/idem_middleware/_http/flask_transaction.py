"""The transaction of a view of Flask, which ends when the view's result has become a response."""

from types import FrameType
from typing import Any

from flask import Response, make_response, request
from werkzeug import Response as AnyResponse

from .._transaction._database import refuse_autocommit
from .._transaction.flask import _whole
from .._transactions import Commit
from .._wire import Reply
from .wrappers import read_module


def is_response(result: object) -> bool:
    body = result[0] if isinstance(result, tuple) and result else result
    return isinstance(body, AnyResponse)


def applies_schema(caller: FrameType) -> bool:
    """A transaction waits only for these callers.

    Others expect a commit, since they may commit or enqueue work of their own.
    """
    module = read_module(caller)
    if module == "apiflask.scaffold":
        return caller.f_code.co_name == "_response"
    if module == "flask_restful":
        return type(caller.f_locals.get("self")).__name__.startswith("marshal_with")
    return module in (
        "flask_smorest.response",
        "flask_smorest.pagination",
        "flask_restx.marshalling",
    )


class Transaction:
    def __init__(self, session: Any, verdict: Reply | None) -> None:
        self.session = session
        self._begin(verdict)

    def _begin(self, verdict: Reply | None) -> None:
        self.holds_key = verdict is not None
        self._commit = Commit(verdict)
        self._guard = self._commit.watch(self.session)
        try:
            if self._commit.claim:
                refuse_autocommit(self.session)
                self._guard.watch(self.session.connection())
        except BaseException:
            self.roll_back()
            raise

    def adopt(self, session: Any, verdict: Reply) -> None:
        """Takes the key that an inner guard has claimed, after the outer one began without one."""
        if session is not self.session:
            raise TypeError(
                "idem: a guard lies within one whose transaction has another session: "
                "give both the same"
            )
        self._guard.detach()
        self._begin(verdict)

    def conclude(self, result: Any) -> Response:
        response = make_response(result)
        body = _whole(response).get_data() if self.holds_key else b""
        headers = (
            response.get_wsgi_headers(request.environ) if self._commit.claim else response.headers
        )
        self._commit.conclude_response(
            self.session, self._guard, request.headers, response.status_code, headers, body
        )
        # The commit can add it, and the headers may be a copy.
        if "Idempotency-Outcome" in headers:
            response.headers["Idempotency-Outcome"] = headers["Idempotency-Outcome"]
        self._guard.detach()
        return response

    def roll_back(self) -> None:
        self._guard.detach()
        self.session.rollback()
