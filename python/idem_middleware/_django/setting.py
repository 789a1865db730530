"""Reads the setting IDEM, and finds its store's URI."""

import os
import re
import sys
from typing import Any, NamedTuple
from urllib.parse import quote, urlencode

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import connections

from .._store import is_django_test, is_unit_test

APPLICATION = "idem_middleware.django"
_TEST_RUNNERS = "pytest_django", "django.core.management.commands.test"
_LIBPQ_NAMES = {
    "NAME": "dbname",
    "USER": "user",
    "PASSWORD": "password",
    "HOST": "host",
    "PORT": "port",
}


class Setting(NamedTuple):
    options: dict[str, Any]
    store: Any = None
    alias: str | None = None
    uri_options: str = ""
    """What follows the alias, as in "default?timeout=5s"."""

    def has_test_store(self) -> bool:
        """Tells whether memory: replaces the database, as it does in Django's tests.

        TestCase never commits, so a store in its database would not see a transaction's record.
        """
        return self.alias is not None and is_django_test()

    def awaits_test_store(self) -> bool:
        """Tells whether a test runner is running, but has not set up Django's tests yet.

        A test runner can import the project's modules before that setup.
        """
        has_runner = is_unit_test() and any(name in sys.modules for name in _TEST_RUNNERS)
        return self.alias is not None and has_runner and not is_django_test()

    def find_uri(self) -> str:
        if self.alias is None:
            return self.store or ""
        if self.has_test_store():
            return "memory:"
        query = urlencode(_read_database(self.alias), quote_via=quote)
        return "postgres://?" + "&".join(filter(None, (query, self.uri_options)))


def has_application() -> bool:
    """Tells whether Idem is in INSTALLED_APPS.

    It reads the setting, because a job may be declared before Django has loaded its app registry.
    """
    return any(str(entry).startswith(APPLICATION) for entry in settings.INSTALLED_APPS)


def read_setting() -> Setting:
    given = getattr(settings, "IDEM", None)
    if not isinstance(given, dict) or not given.keys() & {"store", "database"}:
        raise ImproperlyConfigured(
            'idem: add IDEM = {"store": "redis://localhost"} to the settings, '
            'with the URI of your store, or IDEM = {"database": "default"} for your PostgreSQL'
        )
    options = {name: value for name, value in given.items() if name not in ("store", "database")}
    if "database" not in given:
        return Setting(options, store=given["store"])
    if "store" in given:
        raise ImproperlyConfigured('idem: give the setting IDEM "database" or "store", not both')
    alias, _, uri_options = str(given["database"]).partition("?")
    if alias not in connections:
        raise ImproperlyConfigured(
            'idem: "database" in the setting IDEM must be an alias from the setting DATABASES: '
            f'{", ".join(connections)}. Give a URI as "store".'
        )
    return Setting(options, alias=alias, uri_options=uri_options)


def _read_database(alias: str) -> dict[str, object]:
    """Returns libpq's parameters. Other OPTIONS, such as pool, concern only Django."""
    if connections[alias].vendor != "postgresql":
        raise ImproperlyConfigured(
            f'idem: the database "{alias}" is not PostgreSQL, so it cannot hold the keys. '
            'Set IDEM = {"store": URI}, with "redis://HOST", or with "memory:" in development. '
            'On one machine, "sqlite:/var/lib/myapp/idem" needs no server.'
        )
    try:
        from psycopg import pq
    except ImportError as error:
        raise ImproperlyConfigured(
            "idem: PostgreSQL needs psycopg 3: run \"pip install 'psycopg[binary]'\". Django then "
            "switches to it too, which can break raw SQL. To prevent that, first follow "
            "docs/packages/django.md#keep-psycopg2."
        ) from error
    database = connections[alias].settings_dict
    known = {option.keyword.decode() for option in pq.Conninfo.get_defaults()}
    values = {
        name: value
        for name, value in database["OPTIONS"].items()
        if name in known and value is not None
    }
    values |= {name: database[key] for key, name in _LIBPQ_NAMES.items() if database[key]}
    if role := database["OPTIONS"].get("assume_role"):
        others = values.get("options", os.environ.get("PGOPTIONS", ""))
        values["options"] = others + " -c role=" + re.sub(r"[\s\\]", r"\\\g<0>", role)
    return values
