"""Exactly once for routes of FastAPI."""
import functools
import pathlib
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

from anyio import CancelScope, CapacityLimiter, to_thread
from fastapi import Request, Response
from fastapi.responses import FileResponse
from fastapi.routing import APIRoute
from sqlalchemy.orm import Session

from ._admission import admitted
from ._database import CLAIM_HEADER, STREAMED, UsageError, conclude, require
from ._guard import AlchemyGuard
from ._outcome import rolls_back
from ._session import SharedSession, open_session

__all__ = ["exactly_once", "open_session", "transaction"]


def exactly_once(sessions: Callable[[], Any], *, schema: str = "idem") -> type[APIRoute]:
    """A route class that commits a route's work together with its response.

    An exception or a 5xx rolls the work back, and so does a response that Idem's route counts as not executed.
    sessions makes a Session or an AsyncSession of SQLAlchemy. The route gets it by Depends(transaction), or by open_session().
    """
    return make_route_class(sessions, AlchemyGuard, functools.partial(_conclude, schema=schema))


def make_route_class(sessions: Callable[[], Any], make_guard: Callable[[Any], AlchemyGuard], end: Callable[..., None],
                     read_ahead: Callable[[Request], Awaitable[None]] | None = None) -> type[APIRoute]:
    """Builds the route class of exactly_once(). Only Idem's own packages may call this.

    end() ends the transaction. It takes the arguments of _conclude(), except schema. read_ahead() is called if the
    route declares no body. Its job is to wait for the request's body before the transaction begins.
    """
    require("sessions", sessions, Callable, "a sessionmaker")

    class Route(APIRoute):
        def get_route_handler(self) -> Callable[[Request], Coroutine[Any, Any, Response]]:
            handler = super().get_route_handler()

            async def guarded(request: Request) -> Response:
                declares_body = self.body_field is not None
                if read_ahead and not declares_body:
                    await read_ahead(request)
                db = request.state.idem_transaction = sessions()
                shared = request.state.idem_shared_session = SharedSession(db)
                session = getattr(db, "sync_session", db)
                require("the result of sessions()", session, Session, "a Session or an AsyncSession")
                async with admitted(session, request, declares_body):
                    guard = make_guard(session)
                    shared.users += 1
                    try:
                        if session.in_transaction():
                            await _call(db, lambda _: guard.watch_begun())
                        response = await handler(request)
                        await _call(db, end, guard, request, response, await _body(response))
                        return response
                    finally:
                        guard.detach()
                        shared.users -= 1
                        # If a dependency still holds the session, only roll back. Background tasks can use the session
                        # until that dependency exits and closes it.
                        release = session.rollback if shared.users else session.close
                        with CancelScope(shield=True):
                            await _call(db, lambda _: release())

            return guarded

    return Route


async def transaction(request: Request) -> Any:
    """The dependency that gives a route its session."""
    if not hasattr(request.state, "idem_transaction"):
        raise UsageError("this route has no transaction: add it to an APIRouter(route_class=exactly_once(...))")
    return request.state.idem_transaction


async def _body(response: Response) -> bytes:
    if isinstance(response, FileResponse):
        return await to_thread.run_sync(pathlib.Path(response.path).read_bytes, limiter=CapacityLimiter(1))
    if not hasattr(response, "body"):
        raise UsageError(STREAMED)
    return bytes(response.body)


def _conclude(session: Any, guard: AlchemyGuard, request: Request, response: Response, body: bytes, schema: str) -> None:
    status = response.status_code
    undone = rolls_back(request.headers, status, response.headers, body, guard.has_written)
    unseen = status < 500 and guard.close(succeeded=status < 400 and not undone)
    conclude(session, request.headers.get(CLAIM_HEADER), status, response.headers.items(), body, schema, unseen=unseen, undone=undone)


async def _call(db: Any, function: Callable[..., None], *args: Any) -> None:
    if hasattr(db, "run_sync"):
        await db.run_sync(function, *args)
    else:
        # Use a new limiter, because all threads of AnyIO's default limiter may be waiting for the connection that this
        # call releases.
        await to_thread.run_sync(function, db, *args, limiter=CapacityLimiter(1))
