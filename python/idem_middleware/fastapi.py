"""Guards the routes of FastAPI."""

import inspect
import traceback
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NoReturn

from fastapi import BackgroundTasks, Depends, Header, Request, Response, params
from fastapi.exceptions import RequestValidationError
from fastapi.requests import HTTPConnection
from fastapi.routing import APIRoute
from starlette.background import BackgroundTask
from starlette.datastructures import UploadFile

from ._http.asgi import AnsweredError, AsgiVisit, call_anyhow, find_visit
from ._http.guard import Guard
from ._idem import Idem, get_store
from ._options import GuardOptions
from ._route import FOR_REQUESTS
from ._transactions import Commit, PlainGuard
from .starlette import install

if TYPE_CHECKING:
    from typing_extensions import Unpack

__all__ = ["exactly_once", "idempotent", "install", "transaction"]

_SESSION = "idem_transaction"  # in the request's state, where the helper puts it
_KEY_DESCRIPTION = "A new random value for each operation, such as a UUID. Repeat it in every retry."


class _GuardDependency(params.Depends):
    def __call__(self, *_: object, **__: object) -> NoReturn:
        raise TypeError("idem: idempotent() is no decorator in FastAPI: write @app.post(path, dependencies=[idempotent(...)])")

    @property
    def __signature__(self) -> NoReturn:
        raise TypeError("idem: idempotent() is a dependency already: write dependencies=[idempotent(...)], without Depends()")


def idempotent(
    *,
    user: Callable[..., Any] | None = None,
    scope: Callable[..., Any] | None = None,
    key: Callable[..., Any] | None = None,
    ask: Callable[[Request], object] | None = None,
    **options: "Unpack[GuardOptions]",
) -> params.Depends:
    """Returns the dependency that runs a route once for each Idempotency-Key. A replay skips the dependencies after it.

    user: a dependency that returns the id that the login has checked. Each user has keys of their own.
    scope: replaces user, for a caller that no login has checked.
    key: a dependency that computes the key, in place of the header.
    ask: gets the request, and settles a doubt. It returns the earlier attempt's Response, "not-executed", or None if it cannot tell.
    """
    guard = Guard(options, user, scope, key, ask, blocks=False)

    async def run_once(request: HTTPConnection, background: BackgroundTasks, **values: object) -> None:
        async def call(function: Callable[..., Any]) -> object:
            if function is guard.ask:
                return await call_anyhow(function, request)
            return values["key" if function is guard.find_key else "caller"]

        visit = find_visit(request) if request.scope["type"] == "http" else None
        if visit and _enter(visit, guard, has_transaction=hasattr(request.state, _SESSION)):
            try:
                await visit.claim(guard, request, call)
            except AnsweredError:
                if errors := _list_pending_errors():
                    visit.answer = None
                    raise RequestValidationError(errors) from None
                raise
            if visit.run:
                background.tasks.insert(0, BackgroundTask(_postpone, background, request, visit))

    # FastAPI reads from the signature what to call first, and what to show in OpenAPI.
    extra: dict[str, object] = {name: Depends(function) for name, function in (("caller", guard.find_caller), ("key", key)) if function}
    if guard.reads_key_header:
        extra["idempotency_key"] = Header(None, alias="Idempotency-Key", description=_KEY_DESCRIPTION)
    *fixed, _ = inspect.signature(run_once).parameters.values()
    named = [inspect.Parameter(name, inspect.Parameter.KEYWORD_ONLY, default=value, annotation=str) for name, value in extra.items()]
    run_once.__signature__ = inspect.Signature([*fixed, *named])  # type: ignore[attr-defined]
    return _GuardDependency(run_once)


def _enter(visit: AsgiVisit, guard: Guard, has_transaction: bool) -> bool:
    if visit.is_guarded:
        if visit.run:
            visit.run.errors_are_harmless = True  # The endpoint will not be called.
        raise TypeError("idem: this route has two guards, such as its router's and its own: remove one")
    return visit.enter(guard, has_transaction)


def _list_pending_errors() -> list[Any]:
    """Returns the faults that FastAPI has found in the parameters of earlier dependencies.

    It skips such a dependency, which may be a permission check, and answers 422 only after the last one. A replay must not
    come first. FastAPI has the list only in a local variable.
    """
    frames = (frame for frame, _ in traceback.walk_stack(inspect.currentframe()) if frame.f_code.co_name == "solve_dependencies")
    return [error for frame in frames for error in frame.f_locals.get("errors", ())]


async def _postpone(background: BackgroundTasks, request: HTTPConnection, visit: AsgiVisit) -> None:
    """Is the first background task. The others would delay the response, which waits until the dependencies have ended."""
    tasks = background.tasks[1:]
    background.tasks.clear()  # This ends the loop that has called us.
    if not tasks:
        return
    background.tasks = tasks  # A task may add others.
    visit.postpone(background)
    if form := getattr(request, "_form", None):  # FastAPI would close its files before them.
        for _, value in form.multi_items():
            if isinstance(value, UploadFile):
                visit.postpone(value.close)
                value.close = _stay_open  # type: ignore[method-assign]


async def _stay_open() -> None:
    pass


def exactly_once(idem: Idem, sessions: Callable[[], Any]) -> type[APIRoute]:
    """Returns a route class that commits a route's work together with its record. Its routes also need idempotent().

    sessions is a sessionmaker or an async_sessionmaker of SQLAlchemy. A route gets its session by Depends(transaction).
    """
    from ._transaction._guard import AlchemyGuard
    from ._transaction.fastapi import make_route_class

    store = get_store(idem)
    store.make_route(FOR_REQUESTS, [], has_transaction=True)

    def conclude(session: Any, guard: AlchemyGuard, request: Request, response: Response, body: bytes) -> None:
        visit = find_visit(request)
        if not visit.has_transaction and request.method not in ("GET", "HEAD", "OPTIONS"):
            raise TypeError("idem: this route has exactly_once() but no guard: add dependencies=[idempotent(...)] to its router")
        Commit(visit.verdict).conclude_response(session, guard, request.headers, response.status_code, response.headers, body)

    return make_route_class(sessions, PlainGuard if store.is_memory else AlchemyGuard, conclude)


async def transaction(request: Request) -> Any:
    """The dependency that gives a route of exactly_once() its session. Do not commit it."""
    if not hasattr(request.state, _SESSION):
        raise TypeError("idem: this route has no transaction: add it to an APIRouter(route_class=exactly_once(idem, Session))")
    return getattr(request.state, _SESSION)
