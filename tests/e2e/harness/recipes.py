"""Gateways that are configured by lines of the manual or a file of examples/."""
import pathlib
import re

from .gateway import ROOT
from .status import LOCATION
from .stores import store_line

EXAMPLES = {path.name: path.read_text("utf-8") for folder in ("callers", "contracts") for path in pathlib.Path(ROOT, "examples", folder).iterdir()}


def serve_lines(serve, directory, lines):
    """Starts a gateway whose idem.conf has these lines, with the fixture serve."""
    (directory / "idem.conf").write_text(lines)
    return serve("--config", str(directory / "idem.conf"), scope=None).ready()


def start_recipe(nginx, name, backend, changes=None, server="", **parts):
    """Starts a gateway with the named recipe. `changes` maps parts of the recipe to their replacements."""
    text = EXAMPLES[name]
    for old, new in {":9000": f":{backend.port}", **(changes or {})}.items():
        assert old in text, f"{name} does not contain: {old}"
        text = text.replace(old, new)
    http, inside = re.fullmatch(r"(.*)server \{\s*listen 8080;(.*)\}\n", text, re.S).groups()
    return nginx(inside + server + LOCATION, http=store_line() + http, **parts)
