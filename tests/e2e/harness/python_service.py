"""Services behind the Python package. Their programs are in tests/python/app."""

import contextlib
import os
import pathlib
import signal

from .application import Application
from .gateway import ROOT
from .python_package import find_package, find_python

APP = pathlib.Path(ROOT, "tests/python/app")
# The framework and the server of each form. With the suffix "-oldest", a form has the oldest versions that we claim.
SETUPS = {
    "fastapi": ("fastapi", "uvicorn"),
    "fastapi-decorator": ("fastapi", "uvicorn"),
    "starlette": ("starlette", "uvicorn"),
    "flask": ("flask", "gunicorn"),
    "django": ("django", "gunicorn"),
    "django-asgi": ("django", "uvicorn"),
    "django-asgi-blocking": ("django", "uvicorn"),
}
FORMS = (*SETUPS, *(f"{form}-oldest" for form in SETUPS))
# These forms need the list "extensions", and only their own tests use them.
RARE_SETUPS = {"django-daphne": ("django", "daphne"), "ninja": ("django", "uvicorn")}
BLOCKING_FORMS = tuple(form for form in FORMS if form.startswith(("flask", "django")))


class PythonService(Application):
    """config: see script.py."""

    def __init__(self, directory, form, uri, **config):
        framework, server = (SETUPS | RARE_SETUPS)[form.removesuffix("-oldest")]
        super().__init__(directory, form, uri, framework=framework, server=server, **config)

    def prepare(self):
        versions = "oldest" if self.config["form"].endswith("-oldest") else "newest"
        python = find_python("extensions" if self.config["form"] in RARE_SETUPS else versions)
        return [python, APP / "service.py"], {**os.environ, "PYTHONPATH": find_package(), "HOME": str(self.directory)}

    def list_workers(self):
        if self.process.poll() is not None:
            return []
        return [int(pid) for pid in pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split()]

    def stop(self):
        self.process.send_signal(signal.SIGSTOP)  # gunicorn would replace its workers.
        for pid in self.list_workers():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        super().stop()
