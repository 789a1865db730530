"""Exactly once for views of Flask."""
import functools
from collections.abc import Callable
from typing import Any

from flask import Response, current_app, make_response, request

from ._database import CLAIM_HEADER, STREAMED, UsageError, conclude, is_session, refuse_autocommit, require
from ._guard import AlchemyGuard, PsycopgGuard

View = Callable[..., Any]


def exactly_once(get_db: Callable[[], Any], *, schema: str = "idem", guard: bool = False) -> Callable[[View], View]:
    """Commits a view's work together with its response. An exception or a 5xx rolls it back.

    get_db returns the DB-API connection or the Session that the view uses in this request, as a scoped_session does.
    A commit in the view fails. With psycopg2's cursor(cursor_factory=...), that needs guard=True, which takes the transaction's
    snapshot before the view runs.
    """
    require("get_db", get_db, Callable, "a function that returns the connection")

    def decorate(view: View) -> View:
        @functools.wraps(view)
        def guarded(*args: Any, **kwargs: Any) -> Response:
            db = get_db()
            refuse_autocommit(db)

            def respond() -> Response:
                return _whole(make_response(current_app.ensure_sync(view)(*args, **kwargs)))

            try:
                response, unseen = _run_with_driver(db, respond, guard) if hasattr(db, "cursor") else _run_with_alchemy(db, respond)
                conclude(db, request.headers.get(CLAIM_HEADER), response.status_code,
                         response.get_wsgi_headers(request.environ).to_wsgi_list(), response.get_data(), schema, unseen)
            except BaseException:
                db.rollback()
                raise
            return response

        return guarded

    return decorate


def _whole(response: Response) -> Response:
    """Werkzeug also calls files and returned exceptions streamed."""
    if response.is_streamed and not response.direct_passthrough and response.content_length is None:
        raise UsageError(STREAMED)
    response.direct_passthrough = False
    response.make_sequence()
    return response


def _run_with_alchemy(db: Any, view: Callable[[], Response]) -> tuple[Response, bool]:
    guard = AlchemyGuard(db)
    try:
        guard.watch(db.connection() if is_session(db) else db)
        response = view()
        return response, response.status_code < 500 and guard.close(succeeded=response.status_code < 400)
    finally:
        guard.detach()


def _run_with_driver(db: Any, view: Callable[[], Response], at_once: bool) -> tuple[Response, bool]:
    guard = PsycopgGuard(db)
    try:
        if at_once:
            guard.before(None)
        response = view()
        return response, response.status_code < 500 and guard.close(succeeded=response.status_code < 400)
    finally:
        guard.detach()
