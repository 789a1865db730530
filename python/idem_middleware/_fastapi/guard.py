"""Code shared by the two forms of FastAPI's guard: the decorator and the dependency.

The options that find the caller or the key are FastAPI dependencies.
"""

import functools
import inspect
from collections.abc import Callable, Mapping
from typing import Any, Final

from anyio import CapacityLimiter
from fastapi import Depends
from fastapi.requests import HTTPConnection

from .._http.guard import Guard
from .._starlette.request import TrackedAsgiRequest, call_anyhow

# the name of the session in request.state, where idem_transaction puts it
SESSION: Final = "idem_transaction"


def has_transaction(request: HTTPConnection) -> bool:
    return SESSION in request.scope.get("state", ())


class FastapiGuard:
    def __init__(self, core: Guard) -> None:
        self.core = core
        functions = {
            "caller": core.find_caller,
            "former_caller": core.find_former_caller,
            "key": core.find_key,
        }
        self._dependencies = {name: function for name, function in functions.items() if function}

    def declare_values(self, function: Callable[..., Any], **more: object) -> None:
        """Declares the options that find the caller and the key as dependencies of `function`.

        FastAPI then calls them, and passes their results to `function` in **values.
        """
        *parameters, _ = inspect.signature(function).parameters.values()
        defaults = {
            name: Depends(dependency) for name, dependency in self._dependencies.items()
        } | more
        for name, default in defaults.items():
            parameters.append(
                inspect.Parameter(
                    name, inspect.Parameter.KEYWORD_ONLY, default=default, annotation=str
                )
            )
        function.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]

    async def claim(
        self,
        tracked: TrackedAsgiRequest,
        request: HTTPConnection,
        values: Mapping[str, object],
        *,
        holds_thread: bool = False,
    ) -> None:
        if tracked.enter(self.core, has_transaction(request)):
            call = functools.partial(self._call_option, request, values, holds_thread)
            await tracked.claim(self.core, request, call)

    async def _call_option(
        self,
        request: HTTPConnection,
        values: Mapping[str, object],
        holds_thread: bool,
        function: Callable[..., Any],
    ) -> object:
        for name, dependency in self._dependencies.items():
            if function is dependency:
                return values[name]
        # If this request already holds a thread, bypass the shared thread pool. All of the pool's
        # threads may be waiting for claims.
        return await call_anyhow(function, request, CapacityLimiter(1) if holds_thread else None)
