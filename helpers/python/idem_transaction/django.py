"""Exactly once for views of Django and Django REST framework."""
import asyncio
import functools
from collections.abc import Callable
from typing import Any

from django.db import DEFAULT_DB_ALIAS, connections, transaction
from django.http import HttpRequest, HttpResponse

from ._database import CLAIM_HEADER, STREAMED, UsageError, finish

View = Callable[..., Any]


def exactly_once(*, using: str = DEFAULT_DB_ALIAS, schema: str = "idem") -> Callable[[View], View]:
    """Commits a view's work together with its response. An exception or a 5xx rolls it back."""
    def decorate(view: View) -> View:
        if asyncio.iscoroutinefunction(view):
            raise UsageError("Django has no transactions in asynchronous views: use def instead of async def")

        @functools.wraps(view)
        def guarded(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponse:
            with transaction.atomic(using):
                response = view(request, *args, **kwargs)
                # REST framework turns exceptions into responses.
                if response.status_code >= 500 or getattr(response, "exception", False):
                    transaction.set_rollback(True, using)
                    return response
                if response.streaming:
                    raise UsageError(STREAMED)
                if hasattr(response, "render"):
                    response = response.render()
                cookies = [("Set-Cookie", cookie.OutputString()) for cookie in response.cookies.values()]
                finish(connections[using], request.headers.get(CLAIM_HEADER), response.status_code,
                       [*response.items(), *cookies], response.content, schema=schema)
            return response

        return guarded

    return decorate
