"""Refuses a guard of Flask that would not run, or whose replays would skip the login."""

import weakref
from typing import Any

from flask import Flask

from .._http.guard import note_bare_view, refuse_bare_view, refuse_bare_views, refuse_inner_login
from .._store import Store

_TO_REPLACE = "idem.views_to_replace"  # in an application's extensions
_apps: weakref.WeakSet[Flask] = weakref.WeakSet()


def watch_routes(app: Flask, store: Store) -> None:
    """Checks the application's present and future views for misplaced or invalid guards."""
    if app in _apps:
        raise TypeError("idem: install() was called twice for this application")
    _apps.add(app)
    add_url_rule = app.add_url_rule

    def add_checked_rule(
        rule: str, endpoint: str | None = None, view_func: Any = None, *args: Any, **kwargs: Any
    ) -> None:
        _check_views([view_func], store)
        add_url_rule(rule, endpoint, view_func, *args, **kwargs)

    _check_views(list(app.view_functions.values()), store)
    app.add_url_rule = add_checked_rule  # type: ignore[method-assign]


def _check_views(views: list[Any], store: Store) -> None:
    refuse_bare_views(views)
    for view in views:
        if check := getattr(view, "_idem_check", None):
            check(store)


def check_view(view: Any) -> None:
    if isinstance(view, type) or not callable(view):
        raise TypeError(
            "idem: idempotent() takes a function. In a class, decorate a method such as post()."
        )
    refuse_inner_login(view)
    places = [
        (app.view_functions, endpoint)
        for app in _apps
        for endpoint, each in app.view_functions.items()
        if each is view
    ]
    if not places:
        note_bare_view(view)
    for app in _apps:
        if any(views is app.view_functions for views, _ in places):
            app.extensions.setdefault(_TO_REPLACE, []).append((view, places))


def check_replacements(app: Flask) -> None:
    """Raises if a view was guarded after its registration, but no route calls the guarded version.

    This check runs for each request, so all requests fail until the mistake is fixed.
    """
    for view, places in app.extensions.get(_TO_REPLACE, ()):
        if all(views.get(endpoint) is view for views, endpoint in places):
            refuse_bare_view(view)
    app.extensions.pop(_TO_REPLACE, None)
