"""Guards the views of Django and of REST framework, under WSGI and ASGI.

In settings.py, set IDEM = {"database": ALIAS} or IDEM = {"store": URI}. That dict also takes any
option of Idem(). Put "idem_middleware.django.middleware" first in MIDDLEWARE.

If you add "idem_middleware.django" to INSTALLED_APPS, "manage.py migrate" creates Idem's schema in
the database ALIAS, and "manage.py idem" shows keys.
"""

import functools
from collections.abc import Callable
from typing import Any, Unpack

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.signals import setting_changed
from django.http import HttpRequest
from django.utils.decorators import sync_and_async_middleware

from .._django.guard import MIDDLEWARE, NO_MIDDLEWARE, View, find_user, make_decorator
from .._django.late_store import make_idem
from .._django.recorder import (
    make_recorder,
)
from .._django.setting import read_setting
from .._http.guard import Guard
from .._idem import Idem, get_plan, get_store
from .._options import GuardOptions
from .._store import Store, is_unit_test

__all__ = ["get_idem", "idempotent", "middleware"]


# This middleware must come after Idem's, so that its cookies are recorded for a second click.
_INNER_MIDDLEWARE = ".SessionMiddleware", ".MessageMiddleware", ".CsrfViewMiddleware"


@functools.cache
def get_idem() -> Idem:
    """Returns the Idem that the setting IDEM describes, for jobs."""
    return make_idem(read_setting())


def _find_store() -> Store:
    return get_store(get_idem())


def _forget_idem(setting: str, **_: object) -> None:
    if setting == "IDEM":
        get_idem.cache_clear()


setting_changed.connect(_forget_idem)


@sync_and_async_middleware
def middleware(get_response: Callable[[HttpRequest], Any]) -> Callable[[HttpRequest], Any]:
    """Records the responses of guarded views. Other requests pass."""
    names = list(settings.MIDDLEWARE)
    if MIDDLEWARE in names and any(
        name.endswith(_INNER_MIDDLEWARE) for name in names[: names.index(MIDDLEWARE)]
    ):
        raise ImproperlyConfigured(
            f"{NO_MIDDLEWARE}, or a replay would lack the cookies of the middleware before it"
        )
    # Check the store now, because a server must not start without it. In tests, skip the check if
    # the store is a Django database, because pytest may import asgi.py before it sets up the test
    # environment.
    if read_setting().alias is None or not is_unit_test():
        _find_store()
    return make_recorder(get_response, _find_store)


def idempotent(
    *,
    user: Callable[[Any], object] | None = None,
    scope: Callable[[Any], object] | None = None,
    key: Callable[[Any], object] | None = None,
    ask: Callable[[Any], object] | None = None,
    transaction: bool | str = False,
    **options: Unpack[GuardOptions],
) -> Callable[[View], View]:
    """Runs a view, or a method such as post(), once for each Idempotency-Key.

    It goes below the decorators of the login.

    user: returns the id that the login has checked. The default is request.user.pk. Each user has
        keys of their own.
    scope: replaces user, for a caller that no login has checked.
    key: computes the key, in place of the header.
    ask: settles a doubt. It returns the response of the earlier attempt, "not-executed", or None if
        it cannot tell.
    transaction: commits the view's work together with the record. It is True, or the alias of a
        database.

    The four functions get the request.
    """
    if not isinstance(transaction, bool | str) or (
        isinstance(transaction, str) and transaction not in settings.DATABASES
    ):
        raise TypeError(
            "idem: the option transaction must be True, or an alias from the setting DATABASES"
        )
    if MIDDLEWARE not in settings.MIDDLEWARE:
        raise ImproperlyConfigured(NO_MIDDLEWARE)
    guard = Guard(options, user, scope, key, ask, default_user=find_user)
    return make_decorator(guard, transaction, get_plan(get_idem()), _find_store)
