"""Supports programs written for Idem 0.7.0, in which a decorator commits after the view.

From the outside in, such a view has the committing decorator, a schema decorator, and a guard with
a transaction. In 0.7.0, the guard committed first, and recorded the view's data without applying
the schema. Now the transaction stays open until all decorators have returned, so that it can record
the schema's output.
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
    """Makes session.commit() only flush, and session.close() do nothing.

    Closing the ExitStack `until` restores both methods.
    """

    def commit() -> None:
        warn(route, "wrong-form", _POSTPONED)
        session.flush()

    for name, replacement in (("commit", commit), ("close", lambda: None)):
        if name in vars(session):
            until.callback(setattr, session, name, getattr(session, name))
        else:
            until.callback(delattr, session, name)
        setattr(session, name, replacement)
