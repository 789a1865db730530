"""The command "manage.py idem"."""

import argparse
import contextlib
import functools
import sys
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError

from ....__main__ import USAGE, execute, make_parser
from ...._django.late_store import name_django_commands
from ...._django.setting import read_setting


def _execute_with_setting(given: argparse.Namespace) -> int:
    try:
        setting = read_setting()
        given.store = setting.find_uri()
    except ImproperlyConfigured as error:
        raise CommandError(str(error), returncode=USAGE) from error
    reword = functools.partial(name_django_commands, setting.alias) if setting.alias else None
    return execute(given, reword)


class Command(BaseCommand):
    help = "Prepares the store of the setting IDEM, and shows and resolves its keys."
    requires_system_checks = ()

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument(
            "args",
            nargs=argparse.REMAINDER,
            metavar="COMMAND",
            help="init, list, get or resolve. Each has its own --help.",
        )

    def handle(self, *words: str, **options: Any) -> None:
        # Remove these two options from the arguments. Django has already applied them, even if they
        # follow the subcommand.
        obeyed = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
        obeyed.add_argument("--settings")
        obeyed.add_argument("--pythonpath")
        parser = make_parser("manage.py idem", "that of the setting IDEM")
        with (
            contextlib.redirect_stdout(options.get("stdout") or sys.stdout),
            contextlib.redirect_stderr(options.get("stderr") or sys.stderr),
        ):
            given = parser.parse_args(obeyed.parse_known_args(words)[1])
            has_uri = given.store or getattr(given, "uri", None)
            code = execute(given) if has_uri else _execute_with_setting(given)
            if code:
                sys.exit(code)
