"""The option opentelemetry. Only that option imports this module, and with it OpenTelemetry."""

import functools
from collections.abc import Callable

from opentelemetry import trace

from ._monitoring import Result


def find_tracer(option: object) -> trace.Tracer:
    if option is True:
        # This tracer works even if the global provider is set later.
        return trace.get_tracer("idem")
    if not isinstance(option, trace.TracerProvider):
        raise TypeError("idem: the option opentelemetry must be True, False or a TracerProvider")
    return option.get_tracer("idem")


def add_to_span(tracer: trace.Tracer, result: Result) -> None:
    names = "result", "code", "id", "attempt"
    attributes = {f"idempotency.{name}": getattr(result, name) for name in names}
    span = trace.get_current_span()
    if span.is_recording():
        span.set_attributes(attributes)
    else:  # Flask ends its span before Idem has stored the response.
        tracer.start_span("idem", attributes=attributes).end()


def make_tracing_hook(option: object) -> Callable[[Result], None]:
    return functools.partial(add_to_span, find_tracer(option))
