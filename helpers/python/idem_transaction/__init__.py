"""Records an HTTP response for Idem in the PostgreSQL transaction of the work.

The modules flask, django and fastapi each have exactly_once(), which runs the whole transaction. finish() is for other frameworks.
"""
from ._database import CLAIM_HEADER, UsageError, finish

__all__ = ["CLAIM_HEADER", "UsageError", "finish"]
