"""An Idem that chooses its store when it is used.

Django imports models, and with them jobs and views, for each command. At that time, it has not set
up its test environment, and a command such as collectstatic may have no store at all.
"""

import contextlib
import functools
import sys
import threading
from collections.abc import Iterator

from django.core.exceptions import ImproperlyConfigured
from django.db import DEFAULT_DB_ALIAS

from .._idem import Idem, get_store
from .._route import FOR_JOBS, Route
from .._store import Plan, Store
from .._wire import Fields
from .setting import APPLICATION, Setting, has_application

_COMMAND = "python -m idem_middleware"


@contextlib.contextmanager
def _blame_setting() -> Iterator[None]:
    try:
        yield
    except (TypeError, ValueError) as error:
        raise ImproperlyConfigured(f"{error} (in the setting IDEM)") from None


def name_django_commands(alias: str, message: str) -> str:
    """Rewrites a message, so that it names manage.py instead of the package's own command.

    The package's command needs a URI, and a project with IDEM = {"database": ...} has none.
    """
    migrate = "manage.py migrate" + ("" if alias == DEFAULT_DB_ALIAS else f" --database {alias}")
    if not has_application():
        migrate += f', after adding "{APPLICATION}" to INSTALLED_APPS'
    message = message.replace(f"{_COMMAND} init or postgres.sql", migrate)
    return message.replace(_COMMAND, "manage.py idem") if has_application() else message


class LatePlan(Plan):
    # A class attribute, because an instance that holds a lock could not be pickled.
    _lock = threading.Lock()

    def __init__(self, setting: Setting) -> None:
        super().__init__("postgres://" if setting.alias else setting.find_uri(), setting.options)
        self._setting = setting
        self._stores: dict[bool, Store] = {}

    def find_store(self) -> Store:
        is_test = self._setting.has_test_store()
        if is_test not in self._stores:
            with self._lock, _blame_setting():
                if is_test not in self._stores:
                    store = get_store(Idem(self._setting.find_uri(), **self.options))
                    if alias := self._setting.alias:
                        store.reword = functools.partial(name_django_commands, alias)
                    self._stores[is_test] = store
        return self._stores[is_test]

    def make_route(
        self, use: int, layer: Fields, *, blocks: bool = False, has_transaction: bool = False
    ) -> Route:
        if use == FOR_JOBS and (signals := sys.modules.get("celery.signals")):
            signals.worker_init.connect(self._check_worker)
        return super().make_route(use, layer, blocks=blocks, has_transaction=has_transaction)

    def _check_worker(self, **_: object) -> None:
        """Stops a worker of Celery that has no store, before it takes and fails its tasks."""
        try:
            self.find_store()
        except (ImproperlyConfigured, ImportError) as error:
            sys.exit(str(error))  # Celery would only log an exception.


class LateIdem(Idem):
    def __init__(self, setting: Setting) -> None:
        self._setting = setting
        self._late_plan = LatePlan(setting)

    def start(self) -> None:
        if not self._setting.awaits_test_store():
            super().start()

    def ready(self) -> None:
        if not self._setting.awaits_test_store():
            super().ready()

    @property
    def _plan(self) -> Plan:
        return self._late_plan

    @property
    def _store(self) -> Store:  # type: ignore[override]
        return self._late_plan.find_store()


# Caches one Idem object for each IDEM setting that names a database. A job keeps using the Idem
# that it was declared with. After override_settings(), get_idem() must return that same object, so
# that get_idem().close() closes the job's store.
_for_databases: list[tuple[Setting, Idem]] = []


def _is_checked_late(setting: Setting) -> bool:
    if setting.store:
        # Delay the check of a "memory:" store, because whether it is allowed depends on the Django
        # command that runs.
        return str(setting.store).startswith("memory:")
    # If Idem is not in INSTALLED_APPS, do not delay the check. Such a project relies on an error at
    # import time to stop a worker that lacks the store's URI.
    return setting.alias is not None or has_application()


def make_idem(setting: Setting) -> Idem:
    for earlier, idem in _for_databases:
        if earlier == setting:
            return idem
    with _blame_setting():
        if not _is_checked_late(setting):
            return Idem(setting.store, **setting.options)
        idem = LateIdem(setting)
    if setting.alias:
        _for_databases.append((setting, idem))
    return idem
