"""Flask's guard around a view."""

import functools
import inspect
import itertools
import traceback
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any, TypeVar, cast

from flask import current_app, make_response, request

from .._http.guard import Guard
from .._http.wrappers import warn_of_wrappers
from .._route import Route
from .._transaction._database import refuse_unsupported
from .dispatch import dispatch
from .json_fallback import allow_flask_json
from .placeholder import make_placeholder_response
from .placement import check_view
from .recorder import record
from .request import TRACKED, TrackedFlaskRequest
from .transaction import Transaction, applies_schema, is_response

View = TypeVar("View", bound=Callable[..., Any])


def make_decorator(guard: Guard, transaction: Any) -> Callable[[View], View]:
    has_transaction = transaction is not None
    if has_transaction:
        if not hasattr(transaction, "flush"):
            raise TypeError(
                "idem: the option transaction must be the scoped session that the view uses, "
                "such as db.session"
            )
        refuse_unsupported(transaction)

    def decorate(view: View) -> View:
        check_view(view)

        @functools.wraps(view)
        def guarded(*args: Any, **kwargs: Any) -> Any:
            tracked = request.environ.get(TRACKED)
            if not isinstance(tracked, TrackedFlaskRequest):
                raise TypeError(
                    "idem: this request has not passed Idem's recorder: call install(app, idem)"
                )
            call_view = functools.partial(current_app.ensure_sync(view), *args, **kwargs)
            is_covered = tracked.is_covered(has_transaction)
            if tracked.is_open_to(guard, has_transaction):
                tracked.enter(guard, has_transaction)
                # WSGI middleware may have replaced environ with a changed copy.
                tracked.environ = request.environ
                tracked.claim(guard, lambda function: current_app.ensure_sync(function)())
                tracked.tell_handler()
            if tracked.answer:  # The answer can come from an earlier guard of this request.
                return make_placeholder_response(tracked.answer)
            if tracked.run or has_transaction:
                allow_flask_json()
            with tracked.watch() as note:
                if has_transaction and not is_covered:
                    route = guard.find_route(tracked.store, has_transaction)
                    return note(_run_transaction(call_view, transaction, tracked, route))
                return note(call_view())

        guarded._idem_check = functools.partial(guard.find_route, has_transaction=has_transaction)  # type: ignore[attr-defined]
        return cast("View", guarded)

    return decorate


def _list_callers() -> Iterator[FrameType]:
    frames = (frame for frame, _ in traceback.walk_stack(inspect.currentframe()))
    return itertools.takewhile(
        lambda frame: frame.f_code not in (dispatch.__code__, record.__code__), frames
    )


def _run_transaction(
    call_view: Callable[[], Any], session: Any, tracked: TrackedFlaskRequest, route: Route
) -> Any:
    if tracked.transaction:  # An outer guard has begun the transaction, without a key.
        if tracked.verdict:
            tracked.transaction.adopt(session, tracked.verdict)
        return call_view()
    tracked.transaction = Transaction(session, tracked.verdict)
    try:
        result = call_view()
        if is_response(result):
            return tracked.conclude(result)
        if not any(applies_schema(caller, result) for caller in _list_callers()):
            try:
                response = make_response(result)
            # Flask cannot convert this result, such as a model object. A decorator above the guard
            # has to format it.
            except TypeError:
                pass
            else:
                warn_of_wrappers(route, request.endpoint, _list_callers())
                return tracked.conclude(response)
        if not tracked.is_dispatching:
            raise TypeError(
                "idem: this transaction would commit before a schema has formatted the view's "
                "result: call install() for this application too"
            )
        tracked.transaction.outlast_decorators()
        return result  # dispatch() concludes the transaction.
    except BaseException:
        tracked.roll_back()
        raise
