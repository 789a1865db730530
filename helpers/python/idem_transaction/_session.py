"""Shares the session of a route's transaction with FastAPI's dependencies. It does not import SQLAlchemy, which is optional."""
from collections.abc import Callable
from typing import Any, Generic, TypeVar, cast

from anyio import CancelScope
from fastapi.requests import HTTPConnection

from ._database import require

AnySession = TypeVar("AnySession")


class SharedSession(Generic[AnySession]):
    """A context manager that can be entered several times. The last user to leave closes the session."""

    def __init__(self, db: AnySession) -> None:
        self.db: Any = db
        self.users = 0

    def __enter__(self) -> AnySession:
        return self._enter(is_async=False)

    def __exit__(self, *_: object) -> None:
        self.users -= 1
        if not self.users:
            self.db.close()

    async def __aenter__(self) -> AnySession:
        return self._enter(is_async=True)

    async def __aexit__(self, *_: object) -> None:
        self.users -= 1
        if not self.users:
            with CancelScope(shield=True):
                await self.db.close()

    def _enter(self, is_async: bool) -> AnySession:
        if hasattr(self.db, "sync_session") != is_async:
            raise TypeError('idem: write "with open_session()" for a Session, and "async with" for an AsyncSession. '
                            "Use the form that fits the kind of session that exactly_once() creates.")
        self.users += 1
        return cast(AnySession, self.db)


def open_session(request: HTTPConnection, sessions: Callable[[], AnySession]) -> SharedSession[AnySession]:
    """Returns a context manager for your session dependency, such as get_db(). Use it in "with" or "async with".

    In a route of exactly_once(), it gives the route's session, which you must not commit. Elsewhere it gives a new
    session from sessions(), and commits nothing. Raises TypeError if sessions() and the route's session use different
    engines.
    """
    require("request", request, HTTPConnection, "a Request")
    require("sessions", sessions, Callable, "a sessionmaker")
    shared: SharedSession[AnySession] | None = getattr(request.state, "idem_shared_session", None)
    db = sessions()  # It takes no connection yet.
    if not shared:
        return SharedSession(db)
    if getattr(db, "bind", None) is not getattr(shared.db, "bind", None):
        raise TypeError("idem: open_session() got another engine than exactly_once(). Give both the same sessionmaker, "
                        "or open another database's session without open_session().")
    return shared
