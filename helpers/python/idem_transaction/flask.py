"""Exactly once for views of Flask."""
import functools
import io
from collections.abc import Callable
from typing import Any

from flask import Response, current_app, make_response, request

from ._database import (CLAIM_HEADER, IDLE, STREAMED, UsageError, conclude, is_session, log, refuse_autocommit, require,
                        transaction_status)
from ._guard import AlchemyGuard, came_too_late, execute, guarded_at_once

View = Callable[..., Any]


def exactly_once(get_db: Callable[[], Any], *, schema: str = "idem") -> Callable[[View], View]:
    """Commits a view's work together with its response. An exception or a 5xx rolls it back.

    get_db returns the DB-API connection or the Session that the view uses in this request, as a scoped_session does.
    """
    require("get_db", get_db, Callable, "a function that returns the connection")

    def decorate(view: View) -> View:
        @functools.wraps(view)
        def guarded(*args: Any, **kwargs: Any) -> Response:
            db = get_db()
            refuse_autocommit(db)
            run = _run_with_driver if hasattr(db, "cursor") else _run_with_alchemy
            try:
                response = run(db, lambda: _whole(make_response(current_app.ensure_sync(view)(*args, **kwargs))))
                conclude(db, request.headers.get(CLAIM_HEADER), response.status_code,
                         response.get_wsgi_headers(request.environ).to_wsgi_list(), response.get_data(), schema)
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


def _run_with_alchemy(db: Any, view: Callable[[], Response]) -> Response:
    guard = AlchemyGuard(db)
    try:
        guard.watch(db.connection() if is_session(db) else db)
        response = view()
        if response.status_code < 500:
            guard.close()
        return response
    finally:
        guard.detach()


def _run_with_driver(db: Any, view: Callable[[], Response]) -> Response:
    was_idle = transaction_status(db) == IDLE
    try:
        with guarded_at_once(db):
            return view()
    except Exception as error:
        if not (was_idle and came_too_late(error) and _rewind_request()):
            raise
    log.warning("idem: the view sets the isolation level, so it runs again without the guard against commits: set it in get_db")
    db.rollback()
    if hasattr(db, "pgconn"):  # psycopg's "with db.transaction()" commits, unless a statement has begun the transaction.
        execute(db, "SHOW transaction_isolation")
    return view()


def _rewind_request() -> bool:
    """False if the view has consumed a part of the body that is not kept."""
    data = request.get_data()
    if len(data) < (request.content_length or 0) and not request.form and not request.files:
        return False
    request.stream = io.BytesIO(data)
    for _, file in request.files.items(multi=True):
        file.seek(0)
    return True
