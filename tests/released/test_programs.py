"""The recipes and examples of the last release work with today's build, except for what breaks.toml lists.

The release's own tests run them, in a copy of its tree whose build directory has today's products.
"""
import dataclasses
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterator, Sequence
from xml.etree import ElementTree

import pytest

from harness.python_package import pack
from releases import BUILD, LAST, ROOT, TODAY, run

pytestmark = pytest.mark.release

HERE = pathlib.Path(__file__).resolve().parent
BREAKS = tomllib.loads((HERE / "breaks.toml").read_text("utf-8")).get("break", [])


@dataclasses.dataclass(frozen=True)
class Selection:
    """Tests of one file below the release's tests/. Without names, all of them."""
    file: str
    names: Sequence[str] = ()
    store: str = "memory"
    # These tests install the library, which needs a real build directory.
    installs: bool = False


SELECTIONS = [
    Selection("installed/test_docs_examples.py", ["test_a_configuration_is_taken_without_a_warning", "test_commands_print_what_the_page_says",
                                                  "test_lines_of_the_config_file_are_taken_without_a_warning"]),
    Selection("installed/test_reference_cases.py"),
    Selection("installed/test_docs_transaction.py", ["test_the_service_in_python_charges_once", "test_the_statements_charge_once",
                                                     "test_the_program_in_c_charges_once"]),
    Selection("installed/test_example_libevent.py", ["test_a_retry_gets_the_answer_of_the_first"]),
    Selection("installed/test_example_payments.py", ["test_it_pays_once"]),
    Selection("installed/test_example_queue.py", ["test_a_message_that_is_delivered_again_is_acknowledged_and_not_done_again"]),
    Selection("installed/test_library_shop.py", ["test_writes_run_once_and_the_rest_of_the_shop_works_as_before"], installs=True),
    Selection("installed/test_library_web.py", ["test_a_charge_runs_once_for_each_user_and_key"], installs=True),
    Selection("e2e/serve/test_guide.py", store="lmdb"),
    Selection("e2e/serve/test_guide_files.py"),
    Selection("e2e/contracts/test_contract_recipes.py"),
    Selection("node/test_manual.py"),
    Selection("node/test_framework_recipes.py"),
    Selection("node/test_job_recipes.py"),
    Selection("python/test_manual.py"),
    Selection("python/test_webhook_recipes.py"),
    Selection("go/test_package.py", ["test_the_recipes_work", "test_the_first_example_replays_and_stops_at_a_signal"]),
    Selection("packages/test_guide_steps.py"),
]
MARKS = "not (release or retold or sweep or root)"
# The release has built these. They load today's libraries, without a rebuild.
EXAMPLES = "examples/payments", "examples/consumer", "examples/payments-libevent", "examples/demo/payments"


# ---- the release's tree ----


def link(place: pathlib.Path, target: pathlib.Path) -> None:
    assert target.exists(), f'{target} is missing: run "make all npm wheel go" first'
    place.parent.mkdir(parents=True, exist_ok=True)
    place.unlink(missing_ok=True)
    place.symlink_to(target)


def add_products(tree: pathlib.Path) -> None:
    products = {name: BUILD / name for name in ("src", "microhttpd", "meson-uninstalled")} | {
        "cli/idem": TODAY.idem, "nginx/ngx_http_idempotency_module.so": TODAY.module,
        "node/package": TODAY.npm_package, "python/package": TODAY.python_package, "go": TODAY.go_module}
    for name, target in products.items():
        link(tree / "build" / name, target)
    # The tests ask this script for the source distribution and the wheel.
    (tree / "python/pack").write_text(f"#!/bin/sh\nprintf '%s\\n' {shlex.join(str(path.resolve()) for path in pack())}\n", "utf-8")
    for name in EXAMPLES:
        (tree / "build" / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(LAST.build(name), tree / "build" / name)


@pytest.fixture(scope="module")
def tree() -> pathlib.Path:
    """The frameworks that the tests install stay in its build directory for the next run."""
    directory = BUILD / "released" / f"{LAST.version}-programs"
    LAST.unpack(directory)
    add_products(directory)
    shutil.copy(HERE / "reference_cases.py", directory / "tests/installed/test_reference_cases.py")
    return directory


# ---- its tests ----


def run_tests(tree: pathlib.Path, selection: Selection, scratch: pathlib.Path) -> dict[str, str | None]:
    """Returns the failure of each test, or None if it has passed."""
    environment = {name: value for name, value in os.environ.items() if name not in ("IDEM_MODULE", "IDEM_SERVICE")}
    environment.update(IDEM_BUILD=str(BUILD if selection.installs else tree / "build"), IDEM_STORE=selection.store)
    file, report = f"tests/{selection.file}", scratch / "report.xml"
    # A socket's path must be short, so the tests do not get a directory below the scratch one.
    with tempfile.TemporaryDirectory(prefix="idem-test-") as short:
        done = subprocess.run([sys.executable, "-m", "pytest", "-q", "--tb=short", "-m", MARKS, f"--junitxml={report}", f"--basetemp={short}/tests",
                               *([f"{file}::{name}" for name in selection.names] or [file])],
                              cwd=tree, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert done.returncode in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED), done.stdout + done.stderr
    results: dict[str, str | None] = {}
    for case in ElementTree.parse(report).iter("testcase"):
        name = f"{selection.file}::{case.get('name')}"
        # A skipped test counts as a failed one. A test whose teardown fails can have two cases.
        failures = [f"{each.get('message')}\n{each.text}" for each in case if each.tag in ("failure", "error", "skipped")]
        results[name] = "\n".join(filter(None, [results.get(name), *failures])) or None
    return results


def is_named(pattern: str, name: str) -> bool:
    return re.fullmatch(".*".join(map(re.escape, pattern.split("*"))), name) is not None


def list_surprises(file: str, results: dict[str, str | None]) -> Iterator[str]:
    listed = [(pattern, entry["error"]) for entry in BREAKS for pattern in entry["tests"] if pattern.startswith(f"{file}::")]
    for name, failure in results.items():
        if failure and not any(is_named(pattern, name) and error in failure for pattern, error in listed):
            yield f"Not listed in breaks.toml: {name}\n{failure}"
    for pattern, _ in listed:
        named = [failure for name, failure in results.items() if is_named(pattern, name)]
        if not named or not all(named):
            yield f"Listed in breaks.toml, but no longer occurs: {pattern}"


@pytest.mark.parametrize("selection", SELECTIONS, ids=lambda selection: selection.file)
def test_the_programs_work(tree: pathlib.Path, selection: Selection, tmp_path: pathlib.Path) -> None:
    if surprises := list(list_surprises(selection.file, run_tests(tree, selection, tmp_path))):
        pytest.fail("\n\n".join(surprises), pytrace=False)


def test_the_examples_load_todays_library(tree: pathlib.Path) -> None:
    loaded = re.search(r"libidem\.so\.0 => (\S+)", run("ldd", tree / "build/examples/consumer").decode())
    assert loaded and pathlib.Path(loaded[1]).resolve().parent == BUILD / "src"


def test_each_break_is_in_the_changelog_and_names_tests_that_run() -> None:
    news = " ".join((ROOT / "CHANGELOG.md").read_text("utf-8").partition(f"\n## {LAST.version} ")[0].split())
    files = {selection.file for selection in SELECTIONS}
    for entry in BREAKS:
        assert set(entry) == {"changelog", "error", "tests"} and all(entry.values()), entry
        assert {pattern.partition("::")[0] for pattern in entry["tests"]} <= files, entry
    assert [entry["changelog"] for entry in BREAKS if entry["changelog"] not in news] == []
