"""Supports programs written for 0.7.0, in which a decorator commits after the view.

That decorator stands above both a schema decorator and a guard with a transaction. In 0.7.0, the
guard committed before that decorator did, and skipped the schema. Now the transaction waits for the
schema's response, which Idem gets only after the last decorator has returned.
"""

import contextlib
from typing import Any, Final

from .._route import Route
from .._warnings import warn

_POSTPONED: Final = (
    "A decorator's commit() takes effect only when all decorators have returned, because the "
    "transaction stays open until a schema has formatted the view's result. "
    "Put @idempotent() above the schema's decorator."
)


def postpone_commit(session: Any, until: contextlib.ExitStack, route: Route) -> None:
    """Makes commit() a flush, and lets close() keep the work, until the stack is closed."""

    def commit() -> None:
        warn(route, "wrong-form", _POSTPONED)
        session.flush()

    for name, replacement in (("commit", commit), ("close", lambda: None)):
        if name in vars(session):
            until.callback(setattr, session, name, getattr(session, name))
        else:
            until.callback(delattr, session, name)
        setattr(session, name, replacement)
