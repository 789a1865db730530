"""FastAPI's guard as a dependency, which claims the key before the dependencies that follow it."""

import contextlib
import functools
import inspect
from collections.abc import Callable, Iterator
from typing import Any

from fastapi import BackgroundTasks, Header, HTTPException, routing
from fastapi.exceptions import RequestValidationError
from fastapi.requests import HTTPConnection
from starlette.background import BackgroundTask
from starlette.datastructures import FormData, UploadFile

from .._advice import advising
from .._starlette.request import AnsweredError, TrackedAsgiRequest, find_tracked
from .._warnings import warn
from .guard import FastapiGuard
from .openapi import KEY_DESCRIPTION


class _DependencyAnsweredError(AnsweredError, HTTPException):
    """Inherits FastAPI's HTTPException, so that other dependencies usually let it through."""


def make_dependency(guard: FastapiGuard) -> Callable[..., Any]:
    async def run_once(
        request: HTTPConnection, background: BackgroundTasks, **values: object
    ) -> None:
        if request.scope["type"] != "http":
            return
        tracked = find_tracked(request)
        if tracked.run:  # An earlier guard has claimed a key.
            return
        await guard.claim(tracked, request, values)
        if answer := tracked.answer:
            tracked.answer = None
            _raise_pending_errors()
            tracked.answer = answer
            raise _DependencyAnsweredError(answer)
        if tracked.run:
            background.tasks.insert(0, BackgroundTask(_postpone, background, request, tracked))

    shown = {}  # in OpenAPI
    if guard.core.reads_key_header:
        shown["idempotency_key"] = Header(
            None, alias="Idempotency-Key", description=KEY_DESCRIPTION
        )
    guard.declare_values(run_once, **shown)
    run_once.idem_claims = True  # type: ignore[attr-defined]
    return run_once


def _raise_pending_errors() -> None:
    """Raises the validation errors that FastAPI has found for earlier dependencies.

    FastAPI skips a dependency whose parameters are invalid, and answers 422 only after the last
    dependency. The skipped one may be a permission check, so Idem must not replay a response. The
    errors are read from the call stack, because FastAPI keeps them only in a local variable.
    """
    lists: list[Any] = []
    frame = inspect.currentframe()
    while frame:
        is_solver = frame.f_code.co_name == "solve_dependencies"
        if is_solver and frame.f_globals["__name__"].startswith("fastapi."):
            lists.append(frame.f_locals.get("errors"))
        frame = frame.f_back
    # Also check that run_endpoint_function() still exists, because the middleware OutcomeWatch
    # looks for that name in tracebacks.
    if not lists or None in lists or not hasattr(routing, "run_endpoint_function"):
        raise RuntimeError(
            "idem: cannot tell whether this version of FastAPI has skipped a permission check, "
            "so nothing is replayed: use @idempotent() as a decorator, or upgrade Idem"
        )
    if errors := [error for each in lists for error in each]:
        raise RequestValidationError(errors)


def postpones(background: BackgroundTasks) -> bool:
    """Tells whether the guard, as a dependency, has claimed the key and postponed these tasks.

    If so, they run after the ASGI application has returned.
    """
    return bool(background.tasks) and background.tasks[0].func is _postpone


async def _postpone(
    background: BackgroundTasks, request: HTTPConnection, tracked: TrackedAsgiRequest
) -> None:
    """Runs as the first background task, and postpones the others until after the response.

    Otherwise those tasks would delay the response, which Idem holds back until the dependencies
    have ended.
    """
    tasks = background.tasks[1:]
    # This ends Starlette's loop over the tasks, which has called this function.
    background.tasks.clear()
    if not tasks:
        return
    # Put the tasks back into `background`, because a running task may add more tasks to that
    # object.
    background.tasks = tasks
    tracked.postpone(background)
    _keep_uploads_open(request, tracked)
    with advising(tracked.route, "check whether a background task gets a database session"):
        _warn_of_sessions(tasks, tracked)


def _warn_of_sessions(tasks: list[BackgroundTask], tracked: TrackedAsgiRequest) -> None:
    for task in filter(_has_session, tasks):
        warn(
            tracked.route,
            "wrong-form",
            f"The background task {getattr(task.func, '__name__', type(task.func).__name__)}() "
            "gets a database session. With dependencies=[idempotent()], it runs after "
            "the dependencies have closed their sessions, so its changes can be lost. "
            "Use @idempotent() as a decorator, or open a session in the task.",
        )


def _has_session(task: BackgroundTask) -> bool:
    """Tells whether a task's arguments, or their attributes, include a database session."""
    for value in (*task.args, *task.kwargs.values(), *_list_bound_values(task.func)):
        attributes = vars(value).values() if type(value).__dictoffset__ else ()
        if any(
            hasattr(type(each), "commit") and hasattr(type(each), "rollback")
            for each in (value, *attributes)
        ):
            return True
    return False


def _list_bound_values(function: object) -> Iterator[object]:
    if isinstance(function, functools.partial):
        yield from (*function.args, *function.keywords.values())
    elif inspect.ismethod(function):
        yield function.__self__
    elif inspect.isfunction(function):
        for cell in function.__closure__ or ():
            with contextlib.suppress(ValueError):  # The variable has no value.
                yield cell.cell_contents


def _keep_uploads_open(request: HTTPConnection, tracked: TrackedAsgiRequest) -> None:
    """Keeps FastAPI from closing uploaded files before the postponed tasks have run.

    It avoids request.form(), which would parse a body that has not been parsed yet.
    """
    for form in (value for value in vars(request).values() if isinstance(value, FormData)):
        for _, value in form.multi_items():
            if isinstance(value, UploadFile):
                tracked.postpone(value.close)
                value.close = _stay_open  # type: ignore[method-assign]


async def _stay_open() -> None:
    pass
