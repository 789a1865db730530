"""Finishes a guarded request of Flask when all decorators of its view have returned."""

from collections.abc import Callable
from typing import Any

from flask import Response, current_app, make_response, request

from .._warnings import warn
from .placeholder import is_about_placeholder, make_placeholder_response, restore_head
from .placement import check_replacements
from .request import TRACKED, TrackedFlaskRequest

_EXPECTS_RESPONSE = (
    "A decorator above the guard treats the view's return value as a Response. "
    "Make that decorator call make_response() on the value first."
)


def dispatch(dispatch_request: Callable[..., Any], *args: Any) -> Any:
    """Calls dispatch_request(), and then ends the transaction or restores Idem's answer.

    By then all of the view's decorators have returned, including those above the guard.
    """
    check_replacements(current_app)
    tracked = request.environ.get(TRACKED)
    if not isinstance(tracked, TrackedFlaskRequest) or tracked.is_dispatching:
        return dispatch_request(*args)
    tracked.is_dispatching = True
    try:
        result = dispatch_request(*args)
        if tracked.transaction:
            with tracked.watch() as note:
                result = note(tracked.conclude(result))
        return restore_head(make_response(result), tracked.answer) if tracked.answer else result
    except Exception as error:
        if tracked.answer and is_about_placeholder(error):
            return make_placeholder_response(tracked.answer)
        if (
            tracked.run
            and tracked.run.has_succeeded
            and isinstance(error, AttributeError)
            and hasattr(Response(), error.name or "")
        ):
            warn(tracked.route, "wrong-form", _EXPECTS_RESPONSE)
        raise
    finally:
        tracked.is_dispatching = False
        tracked.roll_back()
