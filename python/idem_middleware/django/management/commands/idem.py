"""The command "manage.py idem"."""

import argparse
import contextlib
import sys
from typing import Any

from django.core.management.base import BaseCommand

from ....__main__ import execute, make_parser
from ...._django.setting import read_setting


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
        # Django obeys these two options wherever they stand.
        obeyed = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
        obeyed.add_argument("--settings")
        obeyed.add_argument("--pythonpath")
        parser = make_parser("manage.py idem", "that of the setting IDEM")
        with (
            contextlib.redirect_stdout(options.get("stdout") or sys.stdout),
            contextlib.redirect_stderr(options.get("stderr") or sys.stderr),
        ):
            given = parser.parse_args(obeyed.parse_known_args(words)[1])
            given.store = given.store or getattr(given, "uri", None) or read_setting().find_uri()
            if code := execute(given):
                sys.exit(code)
