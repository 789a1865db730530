"""Refuses or reports misplaced guards of FastAPI when the application starts."""

import functools
import inspect
import sys
import weakref
from collections.abc import Iterator
from typing import Any

from .._advice import advising
from .._route import Route
from .._starlette.routes import (
    READS,
    find_flattener,
    get_name,
    is_of_fastapi,
    list_apps,
    list_declared,
    list_dependencies,
    list_guards,
    list_routes,
)
from .._warnings import warn

decorated: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()
"""Each function that @idempotent() has wrapped, by its id. No route should call it directly."""
unused_route_classes: set[type] = set()

_TASK = "check all routes for misplaced guards"
_NOT_INHERITED = (
    "FastAPI does not pass a route class on to included routers. "
    "Guard them all with idempotent(...).include_router(app, router)."
)
_UNREADABLE = (
    "Idem cannot inspect the routes or their dependencies in this version of FastAPI. "
    "So a misplaced guard can go unnoticed, the OpenAPI schema can lack the key's header, "
    "and too many duplicates can wait at once. Upgrade FastAPI and Idem."
)


def can_read_routes(fastapi: Any) -> bool:
    """Tells whether Idem can read the internals of this FastAPI version.

    It tests them on a sample router. Looking for attributes would not be enough, because an older
    FastAPI lacks some too.
    """
    outer, inner = fastapi.APIRouter(), fastapi.APIRouter()
    inner.post("/")(lambda: None)
    outer.include_router(inner)
    route = next(filter(is_of_fastapi, list_routes(outer)), None)
    original = next(_list_routes_below_class(outer, has_class=True), None)
    has_scopes = "scope" in inspect.signature(fastapi.Depends).parameters
    return (
        route is not None
        and getattr(route, "original_route", route) is original
        and (route is original or hasattr(outer.routes[0], "include_context"))
        and (hasattr(route.dependant, "scope") or not has_scopes)
    )


def check_placement(app: Any, settings: Route) -> None:
    """Raises TypeError if a misplaced guard would let a handler run twice.

    Other mistakes cause warnings.
    """
    with advising(settings, _TASK):
        if (fastapi := sys.modules.get("fastapi")) and not can_read_routes(fastapi):
            warn(settings, "wrong-form", _UNREADABLE)
    for each in list_apps(app):
        if mistakes := _list_mistakes(each, settings):
            raise TypeError(mistakes[0])
        with advising(settings, _TASK):
            _warn_of_routes(each, settings)
    # With an older FastAPI, Idem cannot find the unguarded routes of included routers, because
    # FastAPI forgets which router has included a route. So warn instead if a route class from
    # routes() is unused.
    if unused_route_classes and not find_flattener():
        warn(
            settings, "wrong-form", f"A route class from routes() guards no write. {_NOT_INHERITED}"
        )
    unused_route_classes.clear()


def _list_routes_below_class(router: Any, has_class: bool) -> Iterator[Any]:
    has_class |= hasattr(getattr(router, "route_class", None), "idem_guard")
    for route in router.routes:
        if hasattr(route, "original_router"):
            yield from _list_routes_below_class(route.original_router, has_class)
        elif has_class:
            yield route


def has_guard_dependency(route: Any) -> bool:
    return any(hasattr(each.call, "idem_claims") for each in list_dependencies(route.dependant))


def _is_unguarded_write(route: Any) -> bool:
    is_guarded = has_guard_dependency(route) or list_guards(route.dependant)
    return bool(route.methods - READS) and not is_guarded


def _get_registered(route: Any) -> Any:
    """Returns the application's own function, even if a router's guard has wrapped it."""
    return getattr(route.endpoint, "idem_registered", route.endpoint)


def _list_mistakes(app: Any, settings: Route) -> list[str]:
    """Returns a message for each misplaced guard.

    FastAPI's own list of routes is checked first, because it has full paths. That list differs
    among versions, so reading it may fail. The declared routes are therefore checked too, and show
    the same mistakes.
    """
    mistakes: list[str] = []
    with advising(settings, _TASK):
        for route in filter(is_of_fastapi, list_routes(app)):
            mistakes += _find_mistakes(route)
    for route in list_declared(app):
        if is_of_fastapi(route):
            mistakes += _find_mistakes(route)
        elif hasattr(route, "include_context"):
            # Check the included router's dependencies on a dummy route. If FastAPI cannot build the
            # dummy, a warning is enough, because FastAPI then cannot run the real handlers either.
            with advising(settings, _TASK):
                mistakes += _find_mistakes(_make_sample(route.include_context.dependencies))
    return mistakes


def _make_sample(dependencies: list[Any]) -> Any:
    return sys.modules["fastapi.routing"].APIRoute("/", lambda: None, dependencies=dependencies)


def _find_mistakes(route: Any) -> Iterator[str]:
    registered = _get_registered(route)
    if id(registered) in decorated:
        yield (
            f"idem: the route {route.path} calls {get_name(registered)}() without its guard: "
            "put @idempotent() below the route's decorator. "
            "A route that should stay unguarded needs a function of its own."
        )
    for each in filter(list_guards, list_dependencies(route.dependant)):
        yield (
            f"idem: {get_name(each.call)}() is a dependency, so its @idempotent() cannot stop "
            "the route's function: put dependencies=[idempotent(...)] on the route instead"
        )


def _warn_of_routes(app: Any, settings: Route) -> None:
    expected = set(map(id, _list_routes_below_class(getattr(app, "router", app), has_class=False)))
    for route in filter(is_of_fastapi, list_routes(app)):
        _warn_of_decorators(route, settings)
        if id(getattr(route, "original_route", route)) in expected and _is_unguarded_write(route):
            warn(
                settings,
                "wrong-form",
                f"The route {route.path} is unguarded, although an outer router has a guard. "
                f"{_NOT_INHERITED}",
            )


def _warn_of_decorators(route: Any, settings: Route) -> None:
    registered = _get_registered(route)
    # A library for class-based controllers can bind a method with functools.partial.
    function = registered.func if isinstance(registered, functools.partial) else registered
    is_decorated = hasattr(registered, "__wrapped__") or hasattr(function, "__wrapped__")
    if registered is not route.endpoint and is_decorated:
        warn(
            settings,
            "check-skipped",
            f"A replay of {route.path} skips the decorators of {get_name(function)}(), "
            "because its router puts the guard around them. Give that function "
            "its own @idempotent(), below any decorator that checks a permission.",
        )
