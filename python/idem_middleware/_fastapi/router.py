"""Guards all writes of a router, and of the routers that it includes."""

import copy
import inspect
from collections.abc import Sequence
from typing import Any

from fastapi import APIRouter
from fastapi.routing import APIRoute

from .._starlette.routes import READS, find_flattener, find_mounted, yields
from .._warnings import log
from .decorator import guard_endpoint, has_decorator
from .guard import FastapiGuard
from .placement import has_guard_dependency


def guard_router(guard: FastapiGuard, router: APIRouter, dependencies: Sequence[Any]) -> Any:
    """Returns a proxy for the router, in which all routes that write are guarded.

    The router itself does not change. The argument `dependencies` lists what the router inherits
    from include_router() calls.
    """
    originals: list[Any] = []
    guarded: list[Any] = []

    def list_routes(_: object) -> list[Any]:
        if originals != router.routes:
            guarded[:] = [_guard_route(guard, route, dependencies) for route in router.routes]
            originals[:] = router.routes
        return guarded

    return _make_view(router, routes=property(list_routes))


def _make_view(original: object, **properties: property) -> Any:
    """Returns a proxy that has the given properties, and otherwise the original's attributes.

    A copy would miss changes made after include_router(), which a newer FastAPI still applies.
    """
    view: object = object.__new__(type(type(original).__name__, (type(original),), properties))
    view.__dict__ = vars(original)
    return view


def _guard_route(guard: FastapiGuard, route: Any, dependencies: Sequence[Any]) -> Any:
    if hasattr(route, "original_router"):
        context = route.include_context
        router = guard_router(guard, route.original_router, [*dependencies, *context.dependencies])
        return type(route)(original_router=router, include_context=context)
    is_write = set(getattr(route, "methods", None) or ()) - READS
    if not isinstance(route, APIRoute):
        if find_mounted(route) or (is_write and not hasattr(route.endpoint, "idem_claims")):
            log(
                "wrong-form",
                f"A router's guard does not cover {route}, which is not a FastAPI route. "
                "Put @idempotent() on that route's handlers that write, "
                "and add the route to the application instead of the router.",
            )
        return route
    if not is_write or _has_own_guard(route, dependencies):
        return route
    endpoint: Any = guard_endpoint(guard, route.endpoint)
    endpoint.idem_registered = route.endpoint
    # A route has an attribute for each argument of its class.
    arguments = {name: getattr(route, name) for name in inspect.signature(APIRoute).parameters}
    rebuilt = copy.copy(route)
    APIRoute.__init__(rebuilt, **arguments | {"endpoint": endpoint})
    # Only a newer FastAPI needs the proxy from _make_view(). An older FastAPI copies the route in
    # include_router(), and ignores later changes to it.
    if not find_flattener():
        return rebuilt
    own = {name: _forward(rebuilt, name) for name in ("endpoint", "dependant", "app")}
    return _make_view(route, **own)


def _forward(target: object, name: str) -> property:
    return property(lambda _: getattr(target, name), lambda _, value: setattr(target, name, value))


def _has_own_guard(route: APIRoute, dependencies: Sequence[Any]) -> bool:
    """Tells whether the route already has a guard.

    A guard among its dependencies counts only for a generator endpoint, which cannot use the
    decorator.
    """
    if not yields(route.endpoint):
        return has_decorator(route.endpoint)
    inherited = (getattr(each, "dependency", None) for each in dependencies)
    return has_guard_dependency(route) or any(hasattr(each, "idem_claims") for each in inherited)
