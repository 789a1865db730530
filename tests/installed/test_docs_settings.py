"""The lines and route options that the reference shows are those that "idem serve" takes."""
import re
import subprocess

import pytest

import sources
from harness.manual import ROOT, anchors, read
from harness.settings_page import ENTRIES, read_defaults, spellings
from machine import IDEM, serve_check

LISTED = re.findall(r"\[`([\w-]+)`\]\(([^)]+)\)", re.search(r"generated: all lines(.*?)<!--", read("docs/gateway/settings.md"), re.S)[1])


def complaint(line, directory):
    """The line has no upstream beside it, so the command only reads the file."""
    (directory / "idem.conf").write_text(line + "\n")
    return subprocess.run([IDEM, "serve", "--check"], cwd=directory, capture_output=True, text=True, check=False).stderr


@pytest.mark.release
def test_the_list_has_every_line_that_the_file_takes_and_no_other(tmp_path):
    source = "".join(path.read_text("utf-8") for path in [*ROOT.glob("cli/serve/*.c"), ROOT / "cli/commands/serve.c"])
    words = {*re.findall(r'"([a-z][a-z\d_-]+)"', source), *(name.removeprefix("idempotency_") for name in sources.directives())}
    names = {word.replace("_", "-") for word in words} | set(dict(LISTED))
    assert [name for name, _ in LISTED] == sorted(name for name in names if "unknown option" not in complaint(name, tmp_path))


def test_each_line_leads_to_a_place_that_shows_it():
    for name, link in LISTED:
        page, anchor = "docs/gateway/settings.md", link.removeprefix("#")
        assert anchor in anchors(page), name
        section = re.search(rf"^#+ {anchor.replace('-', '.')}\n(.*?)(?=^##|\Z)", read(page), re.M | re.S | re.I)[1]
        assert re.search(rf"(`|^){name}[ `]", section, re.M), name


@pytest.mark.release
def test_a_route_takes_the_options_that_are_shown_and_no_other(tmp_path):
    shown = {option.partition("=")[0] for entry in ENTRIES.values() for option in spellings(entry)[1]}
    refusal = re.compile("no option of a route|use caller= instead|write the methods before")
    assert shown == {name for name, _ in LISTED if not refusal.search(complaint(f"route POST /a {name}=1", tmp_path))}


def list_choices():
    """Returns each line that has a choice of words, with those words."""
    found = (re.fullmatch(r"([\w-]+) ([a-z\d.-]+(?:\|[a-z\d.-]+)+)", line) for entry in ENTRIES.values() for line in spellings(entry)[0])
    return {choice[1]: choice[2].split("|") for choice in found if choice}


def test_each_entry_lists_its_words_or_has_an_example_with_its_line():
    """test_docs_examples.py gives each example to "idem serve --check"."""
    for name, entry in ENTRIES.items():
        lines = [line.split()[0] for line in spellings(entry)[0]]
        examples = "".join(re.findall(r"```text idem.conf\n(.*?)```", entry, re.S))
        assert lines[0] in list_choices() or any(re.search(rf"^{line} | {line}=", examples, re.M) for line in lines), name


@pytest.mark.parametrize("place", range(3))
def test_each_word_of_a_choice_is_taken_as_a_line_and_on_a_route(place, tmp_path):
    chosen = {name: words[place % len(words)] for name, words in list_choices().items()}
    assert len(chosen) >= 20
    lines = [f"{name} {word}\nroute POST /{name} {name}={word}\n" for name, word in chosen.items()]
    code, said = serve_check("".join(lines), tmp_path)
    assert code == 0, said


def test_each_default_is_taken_as_a_line_and_on_a_route(tmp_path):
    lines = []
    for name, default in read_defaults().items():
        line, entry = name.removeprefix("idempotency_").replace("_", "-"), ENTRIES[name]
        if name not in ("idempotency", "idempotency_scope", "idempotency_token", "idempotency_whoami"):  # "caller" sets these.
            lines += [f"{line} {default}\n"]
            lines += [f"route POST /{line} {line}='{default}'\n"] * any(each.startswith(f"{line}=") for each in spellings(entry)[1])
    assert len(lines) > 90
    code, said = serve_check("".join(lines), tmp_path)
    assert code == 0, said
