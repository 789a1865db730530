"""Runs an example of the manual."""

import pathlib
import runpy

find_recipe = runpy.run_path(str(pathlib.Path(__file__).resolve().parents[3] / "tests/e2e/harness/manual.py"))["find_recipe"]


def run_recipe(name, **names):
    """Takes the names that the example expects, and returns them with its own."""
    exec(find_recipe("python", name), names)
    return names


def describe(response):
    replayed = " replayed" if "Idempotent-Replayed" in response.headers else ""
    return f"{response.status_code}{replayed}"
