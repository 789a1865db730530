"""Exactly once for views of Flask."""
import functools
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from flask import Response, current_app, make_response, request

from ._database import CLAIM_HEADER, STREAMED, UsageError, conclude, is_session, refuse_autocommit, refuse_unsupported, require
from ._guard import AlchemyGuard, PsycopgGuard
from ._outcome import rolls_back

View = Callable[..., Any]


def exactly_once(get_db: Callable[[], Any], *, schema: str = "idem", guard: bool = False) -> Callable[[View], View]:
    """Commits a view's work together with its response.

    An exception or a 5xx rolls the work back, and so does a response that Idem's route counts as not executed.
    get_db returns the DB-API connection or the Session that the view uses in this request, as a scoped_session does.
    A commit inside the view fails. To keep that protection with psycopg2's cursor(cursor_factory=...), pass guard=True.
    The transaction then takes its snapshot before the view runs.
    """
    require("get_db", get_db, Callable, "a function that returns the connection")

    def decorate(view: View) -> View:
        @functools.wraps(view)
        def guarded(*args: Any, **kwargs: Any) -> Response:
            db = get_db()
            refuse_unsupported(db)
            if not is_session(db):  # A session is checked when it takes its connection.
                refuse_autocommit(db)
            try:
                with _watch(db, guard) as watcher:
                    response = _whole(make_response(current_app.ensure_sync(view)(*args, **kwargs)))
                    status, body = response.status_code, response.get_data()
                    undone = rolls_back(request.headers, status, response.headers, body, watcher.has_written)
                    unseen = status < 500 and watcher.close(succeeded=status < 400 and not undone)
                conclude(db, request.headers.get(CLAIM_HEADER), status, response.get_wsgi_headers(request.environ).to_wsgi_list(), body,
                         schema, unseen=unseen, undone=undone)
            except BaseException:
                db.rollback()
                raise
            return response

        return guarded

    return decorate


def _whole(response: Response) -> Response:
    """Reads the response's body into memory, or raises UsageError for a real stream.

    is_streamed alone does not show a real stream, because Werkzeug also sets it for files and for returned exceptions.
    """
    if response.is_streamed and not response.direct_passthrough and response.content_length is None:
        raise UsageError(STREAMED)
    response.direct_passthrough = False
    response.make_sequence()
    return response


@contextmanager
def _watch(db: Any, at_once: bool) -> Iterator[AlchemyGuard | PsycopgGuard]:
    guard: AlchemyGuard | PsycopgGuard = PsycopgGuard(db) if hasattr(db, "cursor") else AlchemyGuard(db)
    try:
        if isinstance(guard, AlchemyGuard):
            guard.watch_begun()
        elif at_once:
            guard.before(None)
        yield guard
    finally:
        guard.detach()
