"""Django's guard around a view."""

import functools
from collections.abc import Callable
from typing import Any, TypeVar, cast

from asgiref.sync import async_to_sync, iscoroutinefunction, sync_to_async
from django.core.exceptions import ImproperlyConfigured
from django.db import DEFAULT_DB_ALIAS
from django.http import HttpRequest

from .._advice import advising
from .._http.answers import CLIENT_LEFT, make_placeholder
from .._http.guard import Guard
from .._rules import Name
from .._store import Plan, Store
from .._warnings import warn
from . import ninja
from .placement import check_view, describe_skipped_check, has_permission_mixin, list_inner_classes
from .recorder import (
    TRACKED,
    TrackedDjangoRequest,
    make_response,
    record_async_view,
    record_view,
)
from .transaction import wrap_transaction

View = TypeVar("View", bound=Callable[..., Any])
MIDDLEWARE = "idem_middleware.django.middleware"
NO_MIDDLEWARE = f'idem: put "{MIDDLEWARE}" first in the setting MIDDLEWARE'


def find_user(request: Any) -> Name:
    user = getattr(request, "user", None)
    if user is None or not user.is_authenticated:
        return None
    if getattr(user, "pk", None) is None:
        raise TypeError(
            f"idem: this {type(user).__name__} has no pk: "
            "give idempotent() the option user, which returns its id"
        )
    return cast("Name", user.pk)


def _check_test_store(store: Store) -> Store:
    """Returns a memory: store, and raises for any other.

    Only memory: may serve a request that has not passed Idem's middleware, as in a test.
    """
    if not store.is_memory:
        raise ImproperlyConfigured(
            f"{NO_MIDDLEWARE}. In a test, use the store 'memory:', "
            "or Django's Client instead of RequestFactory."
        )
    return store


def _find_request(args: tuple[Any, ...], kwargs: dict[str, Any]) -> tuple[Any, HttpRequest]:
    """Returns the view's request, and Django's own, which REST framework wraps."""
    for request in (*args[:2], kwargs.get("request")):
        plain = request if isinstance(request, HttpRequest) else getattr(request, "_request", None)
        if isinstance(plain, HttpRequest):
            return request, plain
    raise TypeError(
        "idem: idempotent() found no request among the arguments: "
        "decorate a view, or a method such as post() or create()"
    )


def make_decorator(
    guard: Guard, transaction: bool | str, plan: Plan, find_store: Callable[[], Store]
) -> Callable[[View], View]:
    has_transaction = bool(transaction)
    using = transaction if isinstance(transaction, str) else DEFAULT_DB_ALIAS
    route = guard.find_route(plan, has_transaction)

    def check_placement(view: View, args: tuple[Any, ...], request: Any) -> None:
        inner = list_inner_classes(view, args, request)
        with advising(route, "tell whether a replay skips a view's checks"):
            if message := describe_skipped_check(view, inner, request.method, guard.is_verified):
                # A guard before checks of state silences check-skipped, which must not hide this.
                code = "check-after-guard" if has_permission_mixin(inner) else "check-skipped"
                warn(route, code, message)

    def claim(request: Any, tracked: TrackedDjangoRequest) -> bool:
        """Tries to claim a key. Returns False if this guard does not handle the request."""
        if not tracked.is_open_to(guard, has_transaction):
            return False
        tracked.enter(guard, has_transaction)
        tracked.view_request = request
        if tracked.is_cancelled:
            tracked.answer = CLIENT_LEFT
        else:
            tracked.claim(
                guard,
                lambda function: (
                    async_to_sync(function) if iscoroutinefunction(function) else function
                )(request),
            )
        return True

    def decorate(view: View) -> View:
        check_view(view, has_transaction)

        def guarded(*args: Any, **kwargs: Any) -> Any:
            request, plain = _find_request(args, kwargs)
            tracked: TrackedDjangoRequest | None = getattr(plain, TRACKED, None)
            if not tracked:
                return record_view(
                    _check_test_store(find_store()),
                    plain,
                    functools.partial(guarded, *args),
                    kwargs,
                )
            check_placement(view, args, request)
            is_covered = tracked.is_covered(has_transaction)
            if claim(request, tracked):
                tracked.tell_handler()
            if tracked.answer:  # The answer can come from an earlier guard of this request.
                return make_response(make_placeholder(tracked.answer))
            call_view: Callable[..., Any] = view
            if has_transaction and not is_covered:
                call_view = wrap_transaction(
                    ninja.render_results(view, request, route),
                    using,
                    request,
                    tracked,
                )
            with tracked.watch() as note:
                return note(call_view(*args, **kwargs))

        async def guarded_async(*args: Any, **kwargs: Any) -> Any:
            request, plain = _find_request(args, kwargs)
            tracked: TrackedDjangoRequest | None = getattr(plain, TRACKED, None)
            if not tracked:
                return await record_async_view(
                    _check_test_store(find_store()),
                    plain,
                    functools.partial(guarded_async, *args),
                    kwargs,
                )
            check_placement(view, args, request)
            # claim() runs on a thread, because reading request.user may block.
            if tracked.is_open_to(guard, has_transaction) and await sync_to_async(claim)(
                request, tracked
            ):
                tracked.tell_handler()
            if tracked.answer:
                return make_response(make_placeholder(tracked.answer))
            with tracked.watch(may_overlap=True) as note:
                return note(await view(*args, **kwargs))

        wrapper = functools.wraps(view)(guarded_async if iscoroutinefunction(view) else guarded)
        ninja.resolve_annotations(wrapper)
        ninja.refuse_unused_guard(view, wrapper, route)
        return cast("View", wrapper)

    return decorate
