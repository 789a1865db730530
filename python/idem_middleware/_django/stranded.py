"""Finishes the requests that are still running when a server stops its event loop.

Daphne stops its loop as soon as one cancelled request has ended. But a guarded request keeps
running after its cancellation. The thread of blocking middleware would then wait for the stopped
loop for ever, and Python would wait for that thread at exit.
"""

import asyncio
import functools
import threading
from typing import Any, Final

_GRACE_SECONDS: Final = 10

_tasks: set[asyncio.Task[Any]] = set()


def finish_at_exit() -> None:
    """Lets the current task end before the process does."""
    _register()
    if task := asyncio.current_task():
        _tasks.add(task)
        task.add_done_callback(_tasks.discard)


@functools.cache
def _register() -> None:
    # The functions of atexit come too late: they run after Python has joined all threads.
    threading._register_atexit(_run_stopped_loops)  # type: ignore[attr-defined]


def _run_stopped_loops() -> None:
    tasks = list(_tasks)
    for loop in {task.get_loop() for task in tasks}:
        if not loop.is_running() and not loop.is_closed():
            loop.run_until_complete(_finish([task for task in tasks if task.get_loop() is loop]))


async def _finish(tasks: list[asyncio.Task[Any]]) -> None:
    while unfinished := (await asyncio.wait(tasks, timeout=_GRACE_SECONDS))[1]:
        for task in unfinished:
            task.cancel()
