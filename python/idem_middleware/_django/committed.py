"""Notices changes to the data of a response that a transaction has already rendered.

Django renders only once, so a change by process_template_response() never shows in the body.
"""

import collections
from typing import Any

from .._http.committed import CommittedBody
from .._wire import Fields


def _count_values(data: object) -> collections.Counter[object]:
    """Counts what nested dicts and lists hold. It evaluates nothing lazy, such as a queryset."""
    counts: collections.Counter[object] = collections.Counter()
    pending: list[Any] = [data]
    visited = set()
    while pending:
        value = pending.pop()
        kind = type(value)
        if not issubclass(kind, dict | list | tuple):
            counts[value if kind in (str, int, float) else (kind, id(value))] += 1
        elif id(value) not in visited:
            visited.add(id(value))
            pending += value
            if issubclass(kind, dict):
                pending += value.values()
    return counts


class CommittedTemplate(CommittedBody):
    """Detects changes to a TemplateResponse, or to a Response of REST framework."""

    def __init__(self, response: Any) -> None:
        super().__init__(response.content)
        self._response = response
        self._context, self._data = self._count()

    def _count(self) -> tuple[collections.Counter[object], collections.Counter[object]]:
        response = self._response
        context = _count_values([response.template_name, response.context_data])
        return context, _count_values(getattr(response, "data", None))

    def differs_from(self, fields: Fields, body: bytes) -> bool:
        context, data = self._count()
        # Count removed data as a change, but not added data. REST framework's finalize_response()
        # runs twice, and may wrap the data in another object each time.
        has_lost_data = bool(self._data - data)
        return has_lost_data or context != self._context or super().differs_from(fields, body)
