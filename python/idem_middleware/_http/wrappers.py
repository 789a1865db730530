"""Warns of a decorator above a transaction's guard.

Such a decorator gets a finished response instead of the view's data.
"""

from collections.abc import Iterable
from types import FrameType
from typing import Final

from .._route import Route
from .._warnings import warn

# Packages whose decorators can safely wrap a guard that has a transaction. Most of them do not
# filter the view's data. Their schema decorators do, but the transaction stays open until those
# have run.
_KNOWN_PACKAGES: Final = {
    "apifairy",
    "apiflask",
    "asgiref",
    "contextlib",
    "django",
    "flask",
    "flask_cors",
    "flask_httpauth",
    "flask_jwt_extended",
    "flask_limiter",
    "flask_login",
    "flask_pydantic",
    "flask_restful",
    "flask_restx",
    "flask_smorest",
    "idem_middleware",
    "opentelemetry",
    "sentry_sdk",
    "webargs",
}


def read_module(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__", ""))


def is_known(frame: FrameType) -> bool:
    return read_module(frame).partition(".")[0] in _KNOWN_PACKAGES


def warn_of_wrappers(route: Route, view: object, callers: Iterable[FrameType]) -> None:
    """Warns of unknown decorators that could change the view's data after it was recorded.

    `view` is the view's name. `callers` are the stack frames between the guard and the framework.
    """
    for frame in callers:
        if not is_known(frame):
            message = (
                f"A transaction has recorded the result of {view} before {frame.f_code.co_name}() "
                f"in line {frame.f_code.co_firstlineno} of {read_module(frame)} could change it. "
                "If that function filters or formats data, put @idempotent() above it. "
                'Otherwise give the guard silence=["check-skipped"].'
            )
            warn(route, "check-skipped", message)
