"""Puts today's wording into those tests of the last release that wording.py cannot help. quotes.toml lists them."""
import pathlib
import shutil
import tomllib

QUOTES = tomllib.loads(pathlib.Path(__file__).with_suffix(".toml").read_text("utf-8"))


def replace_quotes(tree, quotes=QUOTES):
    """Starts from the release's own files, so that a quote which has left the list is no longer replaced."""
    originals = tree / "original/quoting"
    if originals.exists():
        shutil.copytree(originals, tree, copy_function=shutil.copy, dirs_exist_ok=True)
    for file, replacements in quotes.items():
        (originals / file).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(tree / file, originals / file)
        text = (tree / file).read_text("utf-8")
        for old, new in replacements.items():
            assert old in text, f"quotes.toml lists {old!r}, but the last release's {file} does not contain it."
            text = text.replace(old, new)
        (tree / file).write_text(text, "utf-8")
