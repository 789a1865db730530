"""The options of a guarded route."""

import contextlib
import inspect
import sys
import weakref
from collections.abc import Callable, Iterable, Mapping
from typing import Any, ClassVar, NamedTuple, NoReturn

from .._options import GuardOptions, make_layer
from .._route import FOR_REQUESTS, Route
from .._store import Plan
from .._wire import Fields

type Option = Callable[..., Any] | None

# Decorators that check a login, as (module, name). Any other decorator that is defined in the same
# module as one of these also counts as a login check.
_LOGINS = (
    ("django.contrib.auth.decorators", "user_passes_test"),
    ("flask_login", "login_required"),
    ("flask_jwt_extended", "jwt_required"),
    ("starlette.authentication", "requires"),
)
NO_CALLER = (
    "idem: give idempotent() the option user, which returns the id that your login has checked. "
    "Without it, one caller could get the response of another. "
    "For callers without a login, use scope."
)


class Patience(NamedTuple):
    """The settings with which a guard's duplicates wait."""

    route: Route
    is_default: bool
    """Neither an option nor a contract has set the wait."""


class Guard:
    """A guard's options, which are checked when the guard is created.

    A guard has no store of its own. It uses the store of the application that serves each request.
    """

    # The largest max_body of any guard. Idem's middleware needs it before it knows a request's
    # route.
    largest_body: ClassVar[int] = 0

    def __init__(
        self,
        options: Mapping[str, Any],
        user: Option,
        scope: Option,
        key: Option,
        ask: Option,
        *,
        default_user: Option = None,
    ) -> None:
        self._options = options = dict(options)
        former_user = options.pop("former_user", None)
        former_scope = options.pop("former_scope", None)
        functions = {
            "user": user,
            "scope": scope,
            "key": key,
            "ask": ask,
            "former_user": former_user,
            "former_scope": former_scope,
        }
        for name, function in functions.items():
            if function is not None and not callable(function):
                raise TypeError(
                    f"idem: the option {name} must be a function, not {type(function).__name__}"
                )
        if user and scope:
            raise TypeError(
                "idem: give user or scope, not both. "
                "Either may return a tuple, such as (tenant, user)."
            )
        if former_user and former_scope:
            raise TypeError("idem: give former_user or former_scope, not both")
        self.find_former_caller: Option = former_user or former_scope
        self.was_verified = bool(former_user)
        self._layer = make_layer(options, GuardOptions) + [
            (name, b"on")
            for name, given in (
                (b"computed_key", key),
                (b"ask", ask),
                (b"former_scope", self.find_former_caller),
            )
            if given
        ]
        route = Route(FOR_REQUESTS, "", [self._layer])
        needs_scope, is_for_forms = (
            route.values[name] != "off" for name in ("needs_scope", "double_submit")
        )
        if not scope and (needs_scope or is_for_forms):
            user = user or default_user
        if user or scope:
            self._layer.append((b"scope", b"on"))
        elif needs_scope:
            raise TypeError(NO_CALLER)
        self.find_caller = user or scope
        self.is_verified = bool(user)
        self.find_key = key
        self.ask = ask
        self.reads_key_header = not key and not route.has_contract
        self._routes: dict[tuple[Plan, bool], Route] = {}
        self._patience: dict[tuple[Plan, bool], Patience] = {}
        Guard.largest_body = max(Guard.largest_body, route.max_body)

    def find_route(self, store: Plan, has_transaction: bool) -> Route:
        """Returns the settings for a request's first claim, which never waits.

        Raises TypeError for options that this store cannot serve.
        """
        route = self._routes.get((store, has_transaction))
        if not route:
            layer = list((dict(self._layer) | {b"wait": b"0"}).items())
            route = self._make_route(store, has_transaction, layer)
            self._routes[store, has_transaction] = route
        return route

    def find_patience(self, store: Plan, has_transaction: bool) -> Patience:
        patience = self._patience.get((store, has_transaction))
        if not patience:
            without_default = store.make_route(FOR_REQUESTS, self._layer, blocks=True)
            route = self._make_route(store, has_transaction, self._layer)
            patience = Patience(route, route.values["wait"] != without_default.values["wait"])
            self._patience[store, has_transaction] = patience
        return patience

    def _make_route(self, store: Plan, has_transaction: bool, layer: Fields) -> Route:
        route = store.make_route(FOR_REQUESTS, layer, has_transaction=has_transaction)
        route.adopt_functions([{}, store.options, self._options])
        return route


def refuse_inner_login(view: object) -> None:
    """Raises TypeError if a login decorator lies below the guard, where a replay would skip it."""
    logins = (getattr(sys.modules.get(module), name, None) for module, name in _LOGINS)
    modules = [login.__module__ for login in logins if inspect.isfunction(login)]
    while hasattr(view, "__wrapped__"):
        if getattr(view, "__globals__", {}).get("__name__") in modules:
            raise TypeError(
                "idem: put @idempotent() below the decorators that "
                "check the login or a permission, or a replay skips them"
            )
        view = view.__wrapped__


_bare_views: weakref.WeakSet[Callable[..., Any]] = weakref.WeakSet()


def note_bare_view(view: Callable[..., Any]) -> None:
    """Remembers the original view that a guard wraps, so that Idem can refuse a route to it."""
    with contextlib.suppress(TypeError):  # The view allows no weak references.
        _bare_views.add(view)


def refuse_bare_views(views: Iterable[Any]) -> None:
    for view in views:
        if any(view is each for each in _bare_views):
            refuse_bare_view(view)


def refuse_bare_view(view: object) -> NoReturn:
    raise TypeError(
        f"idem: a route calls {getattr(view, '__name__', 'a view')}() without its guard: "
        "put @idempotent() below the route's decorator. "
        "A route that should stay unguarded needs a function of its own."
    )
