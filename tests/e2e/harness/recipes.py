"""Gateways that are configured by a recipe of docs/sessions.md or a file of examples/."""
import pathlib
import re

from .apps import RECIPES
from .gateway import ROOT
from .status import LOCATION
from .stores import store_line

EXAMPLES = {path.name: path.read_text("utf-8") for folder in ("callers", "contracts") for path in pathlib.Path(ROOT, "examples", folder).iterdir()}


def example_after(page, words):
    """The first directives for a location that follow these words."""
    return re.search(re.escape(words) + r".*?```nginx location\n(.*?)```", pathlib.Path(ROOT, page).read_text("utf-8"), re.S)[1]


def start_recipe(nginx, name, backend, changes=None, server="", **parts):
    """Starts a gateway with the named recipe. `changes` maps parts of the recipe to their replacements."""
    text = (RECIPES | EXAMPLES)[name]
    for old, new in {":9000": f":{backend.port}", **(changes or {})}.items():
        assert old in text, f"{name} does not contain: {old}"
        text = text.replace(old, new)
    http, inside = re.fullmatch(r"(.*)server \{\s*listen 8080;(.*)\}\n", text, re.S).groups()
    return nginx(inside + server + LOCATION, http=store_line() + http, **parts)
