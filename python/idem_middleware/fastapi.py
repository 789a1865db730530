"""Guards the routes of FastAPI."""

from collections.abc import Callable
from typing import Any, NoReturn, TypeVar, Unpack, cast

import fastapi
from fastapi import APIRouter, FastAPI, Request, params
from fastapi.routing import APIRoute

from ._fastapi.decorator import guard_endpoint, has_decorator
from ._fastapi.dependency import make_dependency
from ._fastapi.guard import SESSION, FastapiGuard, has_transaction
from ._fastapi.placement import can_read_routes, decorated, unused_route_classes
from ._fastapi.router import guard_router
from ._fastapi.transaction import make_transaction_route
from ._http.guard import Guard
from ._idem import Idem, get_store
from ._options import GuardOptions
from ._starlette.routes import READS, yields
from ._transaction._session import open_session
from .starlette import install

__all__ = ["exactly_once", "idempotent", "install", "open_session", "transaction"]

Endpoint = TypeVar("Endpoint", bound=Callable[..., Any])


class _Idempotent(params.Depends):
    """A guard, which serves as a decorator, as a dependency, or for a router."""

    _guard: FastapiGuard

    def __call__(self, endpoint: Endpoint, /, **route_options: NoReturn) -> Endpoint:
        if route_options:
            raise TypeError(
                "idem: idempotent() is no route class: write route_class=idempotent(...).routes()"
            )
        if isinstance(endpoint, type) or not callable(endpoint):
            raise TypeError("idem: idempotent() takes a function. In a class, decorate a method.")
        guarded = guard_endpoint(self._guard, endpoint)
        decorated[id(endpoint)] = endpoint
        return cast("Endpoint", guarded)

    def include_router(self, app: FastAPI | APIRouter, router: APIRouter, **options: Any) -> None:
        """Works like app.include_router(), and guards each route that writes.

        That includes the routes of nested routers. A route that has its own @idempotent() keeps
        only that guard. If the router is also included elsewhere, it stays unchanged there.
        """
        if not isinstance(app, FastAPI | APIRouter) or not isinstance(router, APIRouter):
            raise TypeError("idem: include_router() takes the application, and then an APIRouter")
        if not can_read_routes(fastapi):
            raise RuntimeError(
                "idem: this version of FastAPI hides a router's routes: "
                "put @idempotent() on each of them, or upgrade FastAPI and Idem"
            )
        guarded = guard_router(self._guard, router, options.get("dependencies") or ())
        app.include_router(guarded, **options)

    def routes(self, base: type[APIRoute] = APIRoute) -> type[APIRoute]:
        """Returns a route class that applies this guard to each of a router's routes that write.

        It leaves out the routes of included routers, and routes that have their own @idempotent().
        base: the route class to extend, such as exactly_once(idem, Session).
        """
        if not (isinstance(base, type) and issubclass(base, APIRoute)):
            raise TypeError(
                "idem: routes() takes a route class, such as exactly_once(idem, Session)"
            )

        class GuardedRoute(base):  # type: ignore[valid-type,misc]
            idem_guard = self._guard

            def __init__(self, path: str, endpoint: Any, **options: Any) -> None:
                writes = {method.upper() for method in options.get("methods") or ()} - READS
                if writes:
                    unused_route_classes.discard(GuardedRoute)
                has_dependency = any(
                    isinstance(each, _Idempotent) for each in options.get("dependencies") or ()
                )
                has_own_guard = has_dependency if yields(endpoint) else has_decorator(endpoint)
                if writes and not has_own_guard:
                    registered = endpoint
                    endpoint = guard_endpoint(GuardedRoute.idem_guard, endpoint)
                    endpoint.idem_registered = registered
                super().__init__(path, endpoint, **options)

        unused_route_classes.add(GuardedRoute)
        return GuardedRoute

    @property
    def __signature__(self) -> NoReturn:
        raise TypeError(
            "idem: idempotent() is a dependency already: "
            "write dependencies=[idempotent(...)], without Depends()"
        )


def idempotent(
    *,
    user: Callable[..., Any] | None = None,
    scope: Callable[..., Any] | None = None,
    key: Callable[..., Any] | None = None,
    ask: Callable[[Request], object] | None = None,
    **options: Unpack[GuardOptions],
) -> _Idempotent:
    """Runs a route's function once for each Idempotency-Key. Put it below @app.post().

    As a decorator, it claims the key after all dependencies and validation. You can also put it in
    a route's list of dependencies. It then claims the key at that position, and a replay skips the
    later dependencies. To guard a whole router, call idempotent(...).include_router().

    user: a dependency that returns the id that the login has checked. Each user has keys of their
        own.
    scope: replaces user, for a caller that no login has checked.
    key: a dependency that computes the key, in place of the header.
    ask: a function that gets the retry's request if its key is in doubt. It returns the earlier
        attempt's Response, "not-executed", or None if it cannot tell.
    """
    guard = FastapiGuard(Guard(options, user, scope, key, ask))
    result = _Idempotent(make_dependency(guard))
    result._guard = guard
    return result


def exactly_once(idem: Idem, sessions: Callable[[], Any]) -> type[APIRoute]:
    """Returns a route class that commits a route's work together with its record.

    Its routes also need idempotent().

    sessions is a sessionmaker or an async_sessionmaker of SQLAlchemy. A route gets its session by
    Depends(transaction), or from a get_db that uses open_session(). No other session is covered.
    """
    return make_transaction_route(get_store(idem), sessions)


async def transaction(request: Request) -> Any:
    """The dependency that gives a route of exactly_once() its session. Do not commit it."""
    if not has_transaction(request):
        raise TypeError(
            "idem: this route has no transaction: "
            "add it to an APIRouter(route_class=exactly_once(idem, Session))"
        )
    return getattr(request.state, SESSION)
