"""Lets "manage.py migrate" create Idem's schema."""

import shlex
import sys
from typing import TextIO
from urllib.parse import parse_qsl

from django.apps import AppConfig
from django.core.exceptions import ImproperlyConfigured
from django.core.management import CommandError
from django.db import connections
from django.db.models.signals import post_migrate

from .._admin import make_schema
from .._django.setting import read_setting
from .._errors import IdemError


def _create_schema(using: str, verbosity: int, stdout: TextIO | None = None, **_: object) -> None:
    """Creates Idem's schema after each "manage.py migrate".

    This is not a migration, because Django would mark a migration as applied even while another
    store is configured.
    """
    setting = read_setting()
    if setting.alias != using or setting.has_test_store():
        return
    try:
        report = make_schema(setting.find_uri(), role="", only_prints=False, upgrades=False)
    except ImproperlyConfigured as error:
        raise CommandError(f"{error}\nYour migrations are applied.") from error
    except IdemError as error:
        database = connections[using].settings_dict
        role = database["OPTIONS"].get("assume_role") or database["USER"] or "ROLE"
        schema = dict(parse_qsl(setting.uri_options)).get("schema")
        uri = f"'URI?schema={schema}'" if schema else "URI"
        reason = error.args[1].replace("run init ", "run manage.py idem init ")
        raise CommandError(
            f"idem: your migrations are applied, but Idem's schema is not ready: {reason}\n"
            "If the role lacks a right, run this once with an administrator's URI: "
            f"manage.py idem init --role {shlex.quote(role)} {uri}"
        ) from None
    if verbosity:
        summary = report.splitlines()[0].replace("run init ", "run manage.py idem init ")
        (stdout or sys.stdout).write(f"idem: {summary}\n")


class IdemConfig(AppConfig):
    name = "idem_middleware.django"
    label = "idem_middleware"
    verbose_name = "Idem"

    def ready(self) -> None:
        post_migrate.connect(_create_schema, sender=self)
