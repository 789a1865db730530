"""Exactly once for views of Flask."""
import functools
from collections.abc import Callable
from typing import Any

from flask import Response, current_app, make_response, request

from ._database import CLAIM_HEADER, STREAMED, UsageError, commit_refused, conclude, refuse_autocommit

View = Callable[..., Any]


def exactly_once(get_db: Callable[[], Any], *, schema: str = "idem") -> Callable[[View], View]:
    """Commits a view's work together with its response. An exception or a 5xx rolls it back.

    get_db returns the DB-API connection or the Session that the view uses in this request, as a scoped_session does.
    """
    def decorate(view: View) -> View:
        @functools.wraps(view)
        def guarded(*args: Any, **kwargs: Any) -> Response:
            db = get_db()
            try:
                refuse_autocommit(db)
                if hasattr(db, "pgconn"):
                    # psycopg's "with db.transaction()" commits, unless a statement has begun the transaction.
                    db.execute("SHOW transaction_isolation", prepare=False)
                with commit_refused(db):
                    response = make_response(current_app.ensure_sync(view)(*args, **kwargs))
                if response.is_streamed:
                    raise UsageError(STREAMED)
                conclude(db, request.headers.get(CLAIM_HEADER), response.status_code,
                         response.get_wsgi_headers(request.environ).to_wsgi_list(), response.get_data(), schema)
            except BaseException:
                db.rollback()
                raise
            return response

        return guarded

    return decorate
