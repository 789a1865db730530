"""Starts and kills the workers of Celery."""

import contextlib
import os
import signal
import subprocess
import sys


@contextlib.contextmanager
def run_worker(module, pool):
    """It is killed at the end, together with its pool."""
    words = f"-m celery -A {module} worker --pool {pool} --concurrency 3 --without-mingle --without-gossip --without-heartbeat".split()
    with subprocess.Popen([sys.executable, *words], stderr=subprocess.STDOUT, start_new_session=True) as worker:
        try:
            yield worker
        finally:
            os.killpg(worker.pid, signal.SIGKILL)
