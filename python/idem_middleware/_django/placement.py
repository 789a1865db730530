"""Finds Django guards that would not run, or whose replays would skip a permission check."""

import inspect
import sys
from typing import Any

from asgiref.sync import iscoroutinefunction
from django.http import HttpRequest
from django.views import View

from .._http.guard import refuse_inner_login
from . import ninja

_ABOVE_LOGIN = (
    "idem: REST framework logs the user in after this guard: "
    "put @idempotent() below @api_view, or on a method such as post()"
)


def _is_api_view(view_class: object) -> bool:
    base = getattr(sys.modules.get("rest_framework.views"), "APIView", ())
    return isinstance(view_class, type) and issubclass(view_class, base)


def _find_class(view: object) -> Any:
    """Takes the result of as_view()."""
    return getattr(view, "view_class", None) or getattr(view, "cls", None)


def check_view(view: Any, has_transaction: bool) -> None:
    if isinstance(view, type) or not callable(view):
        raise TypeError(
            "idem: idempotent() takes a function. In a class, decorate a method such as post()."
        )
    refuse_inner_login(view)
    if _is_api_view(_find_class(view)):
        raise TypeError(_ABOVE_LOGIN)
    if inspect.isasyncgenfunction(view):
        raise TypeError(
            "idem: idempotent() cannot guard an asynchronous generator: "
            "return it in a StreamingHttpResponse"
        )
    if has_transaction and iscoroutinefunction(view):
        raise TypeError(
            "idem: Django has no transactions in asynchronous views: use def instead of async def"
        )


def list_inner_classes(view: Any, args: tuple[Any, ...], request: Any) -> tuple[type, ...]:
    """Returns the view classes whose dispatch() runs inside the guard.

    Raises TypeError if the dispatch() of REST framework would run inside it.
    """
    owner = args[0] if args and isinstance(args[0], View) else None
    if isinstance(request, HttpRequest) and _is_api_view(type(owner)):
        raise TypeError(_ABOVE_LOGIN)
    if getattr(view, "__name__", "") != "dispatch":
        return getattr(_find_class(view), "__mro__", ())
    # method_decorator() hides the view's instance in a partial. If there is no instance, take the
    # class from the matched URL.
    owner = owner or getattr(getattr(view, "func", None), "__self__", None)
    view_class = (
        type(owner) if owner else _find_class(getattr(request.resolver_match, "func", None))
    )
    if _is_api_view(view_class):
        raise TypeError(_ABOVE_LOGIN)
    classes: tuple[type, ...] = getattr(view_class, "__mro__", ())
    for position, each in enumerate(classes):
        own = vars(each)
        if "dispatch" in own and inspect.unwrap(own["dispatch"]) is inspect.unwrap(view):
            return classes[position:]
    return classes


def describe_skipped_check(
    view: Any, inner_classes: tuple[type, ...], method: str, has_user: bool
) -> str:
    """Returns a warning if a replay may skip a login or permission check, and otherwise ""."""
    owner = getattr(inspect.unwrap(view), "__self__", None)
    if "ninja" in sys.modules and ninja.is_operation(owner):
        return (
            "A replay skips django-ninja's authentication. "
            "Put @idempotent() below @api.post(), without decorate_view()."
        )
    if not inner_classes:
        return ""
    harmless = [View.dispatch]
    # If keys belong to logged-in users, it is harmless that a replay skips LoginRequiredMixin,
    # because an anonymous visitor cannot get a user's replay anyway.
    if has_user and (mixins := sys.modules.get("django.contrib.auth.mixins")):
        harmless.append(mixins.LoginRequiredMixin.dispatch)
    dispatchers = [vars(each)["dispatch"] for each in inner_classes if "dispatch" in vars(each)]
    if dispatchers and getattr(view, "__name__", "") == "dispatch":
        dispatchers[0] = inspect.unwrap(dispatchers[0])  # This wrapper is the guard.
    is_decorated = hasattr(getattr(inner_classes[0], method.lower(), None), "__wrapped__")
    if not is_decorated and all(each in harmless for each in dispatchers):
        return ""
    return (
        f"A replay of {inner_classes[0].__name__} skips any check in its dispatch() or "
        "its decorators, so a user who has lost access may still get the response. "
        "Put the guard after the checks of the user: list their mixins first, or guard post(). "
        'If only checks of state follow it, as for an empty basket, silence "check-skipped".'
    )


def has_permission_mixin(inner_classes: tuple[type, ...]) -> bool:
    """Tells whether one of Django's own checks of a permission follows the guard."""
    mixins = sys.modules.get("django.contrib.auth.mixins")
    checks = (mixins.PermissionRequiredMixin, mixins.UserPassesTestMixin) if mixins else ()
    return any(each in inner_classes for each in checks)
