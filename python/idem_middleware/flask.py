"""Guards the views of Flask."""

import functools
from collections.abc import Callable
from typing import Any, Unpack

from flask import Flask

from ._flask.dispatch import dispatch
from ._flask.guard import View, make_decorator
from ._flask.placement import watch_routes
from ._flask.recorder import record
from ._http.guard import Guard
from ._idem import Idem, get_store
from ._options import GuardOptions
from ._rules import Name

__all__ = ["idempotent", "install"]


def install(app: Flask, idem: Idem) -> None:
    """Lets the views of this application use @idempotent().

    Call it once, before or after they are added.
    """
    store = get_store(idem)
    if not isinstance(app, Flask):
        raise TypeError(f"idem: install() takes the Flask application, not a {type(app).__name__}")
    watch_routes(app, store)
    app.dispatch_request = functools.partial(dispatch, app.dispatch_request)  # type: ignore[method-assign]
    app.wsgi_app = functools.partial(record, app.wsgi_app, store)  # type: ignore[method-assign]


def idempotent(
    *,
    user: Callable[[], Name] | None = None,
    scope: Callable[[], Name] | None = None,
    key: Callable[[], Name] | None = None,
    ask: Callable[[], object] | None = None,
    transaction: Any = None,
    **options: Unpack[GuardOptions],
) -> Callable[[View], View]:
    """Runs a view once for each Idempotency-Key.

    It goes below the decorators of the route and the login.

    user: returns the id that the login has checked. Each user has keys of their own.
    scope: replaces user, for a caller that no login has checked.
    key: computes the key, in place of the header.
    ask: settles a doubt. It returns the response of the earlier attempt, "not-executed", or None if
        it cannot tell.
    transaction: a scoped session, such as db.session. The view's work in it is committed together
        with the record.
    """
    guard = Guard(options, user, scope, key, ask)
    return make_decorator(guard, transaction)
