"""Runs the examples of the documentation. What kinds there are stands in harness/manual.py."""
import os
import re
import subprocess
import sys
import time

import pytest

from harness.manual import KINDS, ROOT, all_fences, fences, find_recipes, list_recipes, pages, read
from machine import BUILD, Gateway, local, nginx_test, serve_check
from sources import log_lines


def examples(kind, condition=lambda fence: True):
    return pytest.mark.parametrize("fence", [f for f in all_fences(kind) if condition(f)], ids=str)


@pytest.mark.parametrize("page", pages())
def test_every_example_says_what_it_is(page):
    for fence in fences(page):
        assert KINDS.fullmatch(fence.info), f"{fence}: what is ```{fence.info}? See tests/e2e/harness/manual.py"


def test_each_recipe_has_one_text_and_a_test_that_names_it():
    files = [*ROOT.glob("tests/**/*.py"), *ROOT.glob("tests/e2e/apps/*_app.*"), *ROOT.glob("python/tests/*.py")]
    tests = [text for path in files if re.search("recipe|RECIPE|EXAMPLES", text := path.read_text("utf-8"))]
    named = set(re.findall(r"""(?:["']|%\(|RECIPE )([\w.-]+)(?=["')\n])""", "".join(tests)))
    languages = sorted({language for language, _, _ in list_recipes()})
    assert [f"{language} {name}" for language in languages for name in find_recipes(language) if name not in named] == []


def unindent(text):
    return "\n".join(line.strip() for line in text.strip().splitlines())


@pytest.mark.parametrize("file, text", [pytest.param(name, text, id=name) for _, name, text in list_recipes() if "/" in name])
def test_a_quotation_is_part_of_its_file(file, text):
    source = unindent(read(file))
    pieces = [text] if file.endswith(".go") else re.split(r"^\s*(?:\.\.\.)?\n", text, flags=re.M)
    assert [piece for piece in pieces if unindent(piece) not in source] == []


@examples("nginx", lambda fence: fence.words[1] != "recipe")
def test_a_configuration_is_taken_without_a_warning(fence, tmp_path):
    code, said = nginx_test(fence.words[1], fence.text, tmp_path)
    assert code == 0, said
    assert "[warn]" not in said, said


@examples("text idem.conf")
@pytest.mark.release
def test_lines_of_the_config_file_are_taken_without_a_warning(fence, tmp_path):
    code, said = serve_check(fence.text, tmp_path)
    assert code == 0 and not re.search(r"warning:|\[warn\]", said), said


@examples("sh by-hand")
def test_a_command_for_hands_is_proper_shell(fence):
    subprocess.run(["bash", "-n"], input=fence.text, text=True, check=True)


@examples("python scenario")
def test_a_scenario_passes(fence, tmp_path):
    (tmp_path / "test_scenario.py").write_text(fence.text, "utf-8")
    (tmp_path / "conftest.py").symlink_to(ROOT / "tests/e2e/conftest.py")
    run = subprocess.run([sys.executable, "-m", "pytest", "-c", ROOT / "tests/pytest.ini", "--rootdir=.", "--confcutdir=.", "--basetemp=scratch"],
                         cwd=tmp_path, capture_output=True, text=True, check=False)
    assert run.returncode == 0, run.stdout + run.stderr


@examples("log")
def test_a_log_line_is_one_that_the_module_writes(fence):
    patterns = [".*?".join(re.escape(part) for part in text.split("…")) for text in log_lines()]
    for line in fence.text.splitlines():
        assert any(re.fullmatch(pattern, line) for pattern in patterns), f"{fence}: nothing writes: {line}"


def told_by_console(page):
    return [fence for fence in fences(page) if fence.info == "console"]


@pytest.mark.parametrize("page", [page for page in pages() if told_by_console(page)])
def test_commands_print_what_the_page_says(page, tmp_path):
    """The commands of a page, from its top to its end, against the page's own gateway."""
    environment = dict(os.environ, PKG_CONFIG_PATH=str(BUILD / "meson-uninstalled"), CFLAGS="",
                       LD_LIBRARY_PATH=f"{BUILD / 'src'}:{BUILD / 'microhttpd'}",
                       PATH=f"{BUILD / 'cli'}:{os.environ['PATH']}")
    (tmp_path / "examples").symlink_to(ROOT / "examples")
    (tmp_path / "build").mkdir()
    gateway = None
    if "localhost:8080" in read(page):
        (start,) = [fence for fence in fences(page) if fence.words[-1] == "gateway"] or all_fences("sh gateway")
        gateway = Gateway(start, tmp_path)

    def placed(text):
        return local(text.replace("localhost:8080", f"127.0.0.1:{gateway.port}"), tmp_path) if gateway else text

    definitions = ""  # Each command has a new shell, so variables and functions are defined again.
    try:
        for fence in fences(page):
            if fence.info.startswith("python file "):
                (tmp_path / fence.words[2]).write_text(placed(fence.text), "utf-8")
            for command, expected in commands_of(fence) if fence.info == "console" else []:
                printed, matches = run_command(definitions + placed(command), as_pattern(expected), tmp_path, environment)
                assert matches, f"{fence}: {command} printed\n{printed}"
                if re.match(r"(export )?\w+(=|\(\))", command):
                    definitions += placed(command) + "\n"
    finally:
        if gateway is not None:
            gateway.stop()


def commands_of(fence):
    """Each command, and what it should print. A backslash continues a command on the next line."""
    before, *parts = re.split(r"^\$ ", fence.text, flags=re.M)
    assert before == "", f"{fence} does not begin with a command"
    return [re.split(r"(?<!\\)\n", part, maxsplit=1) for part in parts]


def run_command(command, pattern, directory, environment):
    """What it printed, and whether that is what was expected. A log may be written a moment after the answer came."""
    deadline = time.monotonic() + (10 if command.startswith("cat ") else 0)
    while True:
        run = subprocess.run(["bash", "-c", command], capture_output=True, text=True, env=environment, timeout=60,
                             cwd=directory, check=False)
        printed = run.stdout.replace("\r", "").rstrip("\n")
        matches = run.returncode == 0 and re.fullmatch(pattern, printed) is not None
        if matches or time.monotonic() >= deadline:
            return printed + run.stderr, matches
        time.sleep(0.05)


def as_pattern(expected):
    """A line of "…" alone is any lines; elsewhere "…" is anything within its line."""
    pattern = []
    for line in expected.rstrip("\n").split("\n"):
        if line == "…":
            pattern.append(r"(?:.*\n)*?")
        else:
            pattern.append(".*?".join(re.escape(piece) for piece in line.split("…")) + "\n")
    return "".join(pattern)[:-1] if pattern and pattern[-1].endswith("\n") else "".join(pattern) + ".*"
