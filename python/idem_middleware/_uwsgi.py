"""What start() and ready() must know about uWSGI, which forks its workers from C.

By default, it runs none of Python's fork hooks, and does not hold the GIL while it forks. So a
worker can inherit any lock that a thread of the master holds, even the GIL.
"""

import os
import sys
from collections.abc import Callable
from typing import Any


def is_master() -> bool:
    """Tells whether uWSGI forks its workers from this process."""
    uwsgi: Any = sys.modules.get("uwsgi")
    if not hasattr(uwsgi, "worker_id"):  # An application can have a module of that name, too.
        return False
    # A mule or spooler also has the worker id 0. Without the option master, masterpid() is 0.
    return uwsgi.worker_id() == 0 and uwsgi.masterpid() in (0, os.getpid())


def has_gevent() -> bool:
    return any(name.startswith("gevent") for name in sys.modules["uwsgi"].opt)


def call_in_each_worker(function: Callable[[], object]) -> None:
    """Calls the function after each fork of a worker, and after the application's own hook."""
    uwsgi: Any = sys.modules["uwsgi"]
    earlier_hook = getattr(uwsgi, "post_fork_hook", None)

    def hook() -> None:
        if earlier_hook:
            earlier_hook()
        if uwsgi.worker_id() > 0:
            function()

    uwsgi.post_fork_hook = hook
