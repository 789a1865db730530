"""Reads FastAPI's routes and their dependencies.

It does not import FastAPI, which Starlette's users lack.
"""

import inspect
import sys
from collections.abc import Callable, Iterator
from typing import Any, Final

from starlette.applications import Starlette
from starlette.routing import Router
from starlette.types import Scope

from .._http.guard import Guard

READS: Final = frozenset(("GET", "HEAD", "OPTIONS"))


def get_name(endpoint: object) -> str:
    return getattr(endpoint, "__name__", type(endpoint).__name__)


def list_layers(function: Callable[..., Any]) -> list[object]:
    """Returns the objects that FastAPI inspects to decide how to call the function."""
    return [function, inspect.unwrap(function), type(function).__call__]


def yields(function: Callable[..., Any]) -> bool:
    return any(
        inspect.isgeneratorfunction(each) or inspect.isasyncgenfunction(each)
        for each in list_layers(function)
    )


def find_flattener() -> Callable[[Any], Iterator[Any]] | None:
    """Returns FastAPI's function that lists the routes of included routers too.

    An older FastAPI has no such function, because it copies included routes into one list.
    """
    return getattr(sys.modules.get("fastapi.routing"), "iter_route_contexts", None)


def list_routes(app: Any) -> Iterator[Any]:
    """Lists the routes of an application and of its included routers."""
    flatten = find_flattener()
    return flatten(app.routes) if flatten else iter(app.routes)


def find_mounted(route: Any) -> Starlette | Router | None:
    """Returns what a route mounts, unless that belongs to another framework."""
    app = getattr(route, "app", None)
    return app if isinstance(app, Starlette | Router) else None


def list_declared(router: Any) -> Iterator[Any]:
    """Lists routes as they were declared.

    In a newer FastAPI, the list also has an entry for each included router.
    """
    for route in router.routes:
        yield route
        if hasattr(route, "original_router"):
            yield from list_declared(route.original_router)


def list_apps(app: Any) -> Iterator[Any]:
    """Lists an application and those that it mounts, once each, since it may mount itself."""
    pending, seen = [app], {id(app)}
    while pending:
        app = pending.pop()
        yield app
        for mounted in map(find_mounted, list_declared(app)):
            if mounted and id(mounted) not in seen:
                seen.add(id(mounted))
                pending.append(mounted)


def list_dependencies(dependant: Any) -> Iterator[Any]:
    for each in dependant.dependencies:
        yield each
        yield from list_dependencies(each)


def list_guards(dependant: Any) -> list[Guard]:
    """Returns the guards that decorate a function.

    Each @idempotent() adds a dependency to the function, and stores the guard in that dependency.
    """
    marks = (getattr(each.call, "idem_guard", None) for each in dependant.dependencies)
    return [mark for mark in marks if isinstance(mark, Guard)]


def is_of_fastapi(route: Any) -> bool:
    """Tells whether this is an HTTP route of FastAPI.

    It checks the original route, because some FastAPI versions give an included WebSocket route the
    attributes of an HTTP route.
    """
    return hasattr(getattr(route, "original_route", route), "response_model")


def list_lifetimes(scope: Scope) -> set[str]:
    """Returns the scopes, "function" or "request", of the request's dependencies that yield.

    It searches all routes, so call it rarely.
    """
    # scope["route"] lacks the dependencies that include_router() has added, so also search the
    # included versions of that route.
    own: Any = scope.get("route")
    routes = (
        [
            route
            for route in list_routes(scope["app"])
            if getattr(route, "original_route", None) is own
        ]
        if own
        else []
    )
    dependencies = (
        each
        for route in filter(is_of_fastapi, [own, *routes])
        for each in list_dependencies(route.dependant)
    )
    return {
        getattr(each, "scope", None) or "request" for each in dependencies if yields(each.call)
    } - {"lifespan"}
