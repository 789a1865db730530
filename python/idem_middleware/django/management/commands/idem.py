"""The command "manage.py idem"."""

import argparse
import contextlib
import functools
import sys
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.core.management.base import BaseCommand, CommandError

from ....__main__ import USAGE, Reword, execute, write_utf8
from ...._django.late_store import name_django_commands
from ...._django.setting import read_setting


def _find_store() -> tuple[str, Reword]:
    try:
        setting = read_setting()
        uri = setting.find_uri()
    except ImproperlyConfigured as error:
        raise CommandError(str(error), returncode=USAGE) from error
    return uri, functools.partial(name_django_commands, setting.alias) if setting.alias else str


class Command(BaseCommand):
    help = "Prepares the store of the setting IDEM, and shows and resolves its keys."
    requires_system_checks = ()

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument(
            "args",
            nargs=argparse.REMAINDER,
            metavar="COMMAND",
            help='init, list, get or resolve. The command "help" explains them.',
        )

    def run_from_argv(self, argv: list[str]) -> None:
        write_utf8()  # Not in handle(), because the streams of call_command() are its caller's.
        super().run_from_argv(argv)

    def handle(self, *words: str, **options: Any) -> None:
        # Remove these two options from the arguments. Django has already applied them, even if they
        # follow the subcommand.
        obeyed = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
        obeyed.add_argument("--settings")
        obeyed.add_argument("--pythonpath")
        others = obeyed.parse_known_args(words)[1]
        with (
            contextlib.redirect_stdout(options.get("stdout") or sys.stdout),
            contextlib.redirect_stderr(options.get("stderr") or sys.stderr),
        ):
            if code := execute(others, "that of the setting IDEM", _find_store):
                sys.exit(code)
