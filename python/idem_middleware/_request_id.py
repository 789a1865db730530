"""The id of the running request, which serves as the key of its jobs."""

import contextvars
import secrets
import threading

_lock = threading.Lock()


class RequestId:
    """The id of one request. The request's threads and tasks share it, even after the request."""

    __slots__ = ("has_passed_guard", "text")

    def __init__(self) -> None:
        self.has_passed_guard = False
        self.text = ""


current_id: contextvars.ContextVar[RequestId] = contextvars.ContextVar("idem.request_id")


def request_id() -> str:
    """Returns the id of the running request, as a key for its jobs.

    The id is equal in all retries of one caller's key, and differs between callers. A request
    without a key gets a random id. Raises RuntimeError if it is called before the guard has run, or
    in an unguarded route.
    """
    found = current_id.get(None)
    if not found or not found.has_passed_guard:
        raise RuntimeError(
            "idem: request_id() was called outside a guard: call it in a function that has "
            "@idempotent(). If a thread, a stream or a queue's task needs the id, "
            "pass it as an argument."
        )
    if not found.text:
        drawn = secrets.token_hex(16)
        with _lock:
            found.text = found.text or drawn
    return found.text
