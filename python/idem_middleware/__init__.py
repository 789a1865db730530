"""Runs each request or job once for its key, and replays its result to every retry.

The modules fastapi, starlette, django, flask and celery have the guards for those frameworks.
"""

from ._errors import IdemError, TryLater
from ._idem import Idem

__all__ = ["Idem", "IdemError", "TryLater"]
