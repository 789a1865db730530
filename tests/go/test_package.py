"""Runs the Go tests of go/ and of this folder under the race detector, except in CI, and the guide's first program."""
import os
import re
import subprocess
import uuid

import pytest

from harness.gateway import ROOT
from harness.go_service import GO, MODULE, RACE, SOURCES, find_environment
from harness.manual import find_recipe
from harness.ports import free_port
from harness.postgres import Pooler, postgres
from harness.redis import redis
from harness.wait import wait_until


def run_go_tests(directory, *arguments, **variables):
    done = subprocess.run([GO, "test", *RACE, "-count=1", "-vet=off", "-v", *arguments], cwd=directory, env={**find_environment(), **variables},
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    assert done.returncode == 0 and "--- PASS" in done.stdout and "--- SKIP" not in done.stdout, re.sub(r"(?m)^ *(=== RUN|--- PASS).*\n", "", done.stdout)


@pytest.mark.release  # `make test-packages` runs them without the race detector.
def test_the_quick_tests_find_no_race():
    subprocess.run([f"{ROOT}/go/pack.py", "--in-place"], check=True)
    # The tests build these programs. With an empty cache on a busy machine, that would take most of Go's ten minutes for all tests.
    for program in "replica", "sqlite":
        subprocess.run([GO, "build", "-o", os.devnull], cwd=f"{ROOT}/go/testdata/{program}", env={**find_environment(), "GOWORK": "off"}, check=True)
    run_go_tests(f"{ROOT}/go", "-skip=TheAdapters", ".", GOWORK="off")


def prepare_postgres():
    """Returns the variables that name the store and the application's database."""
    postgres().need("idem")
    postgres().sql("GRANT CREATE ON SCHEMA public TO service")
    database = f"127.0.0.1:{postgres().port}/postgres"
    return {"IDEM_TEST_POSTGRES": f"postgres://gateway@{database}?timeout=10s", "IDEM_TEST_DATABASE": f"postgres://service@{database}"}


@pytest.mark.ci
def test_the_guard_works_in_chi_and_with_sessions():
    text = "".join((SOURCES / name).read_text("utf-8") for name in ("chi_test.go", "sessions_test.go"))
    names = re.findall(r"^func (Test\w+)", text, re.M)
    run_go_tests(SOURCES, f"-run=^({'|'.join(names)})$", ".")


@pytest.mark.release
def test_servers_transactions_and_chi():
    variables, pooler = prepare_postgres(), Pooler(postgres(), user="service")
    try:
        run_go_tests(SOURCES, "-skip=UnderLoad", ".", **variables, IDEM_TEST_POOLER=f"postgres://service@127.0.0.1:{pooler.port}/postgres",
                     IDEM_TEST_REDIS=f"redis://127.0.0.1:{redis().port}?prefix={uuid.uuid4()}:&timeout=10s")
    finally:
        pooler.stop()


@pytest.mark.release
def test_the_recipes_work():
    run_go_tests(SOURCES, "-skip=UnderLoad", "./recipes/...")


@pytest.mark.parametrize("everything", ["", pytest.param("all", marks=pytest.mark.sweep)])
@pytest.mark.parametrize("package, shop", [
    (".", "Chi"),
    (".", "NetHTTP"),
    *((f"./recipes/{name}", "") for name in ("gin", "echo4", "echo5")),
])
@pytest.mark.release
def test_under_load_a_shop_answers_as_without_idem(package, shop, everything):
    """recipes/checks/load.go has the clients, and the table of what may differ."""
    run_go_tests(SOURCES, f"-run={shop}UnderLoad", package, **prepare_postgres(), IDEM_TEST_ALL=everything)


@pytest.mark.release
def test_the_recipes_for_large_libraries_work(tmp_path):
    """Fiber, Huma, gRPC, Connect, Prometheus and OpenTelemetry take minutes to compile."""
    workspace = tmp_path / "go.work"
    workspace.write_text(f'go 1.27.0\nuse "{SOURCES}/libraries"\nreplace idem.invalid/middleware/idem => "{MODULE.resolve()}"\n')
    run_go_tests(SOURCES / "libraries", "-vet=all", "./...", **prepare_postgres(), GOWORK=str(workspace))


@pytest.mark.sweep
def test_many_generated_handlers():
    run_go_tests(SOURCES, "-run=Generated", ".", IDEM_TEST_SEED="200-2999")


@pytest.mark.release
def test_the_first_example_replays_and_stops_at_a_signal(tmp_path):
    port = free_port()
    (tmp_path / "main.go").write_text(find_recipe("go", "tests/go/recipes/first/main.go").replace(":8000", f"127.0.0.1:{port}"))
    subprocess.run([GO, "build", "-race", "-o", tmp_path / "main", tmp_path / "main.go"], cwd=SOURCES, env=find_environment(), check=True)
    command = find_recipe("sh", "go-request")
    with subprocess.Popen([tmp_path / "main"], env={"IDEM_STORE_URI": "memory:"}) as program:
        try:
            first, retry = (wait_until(lambda: subprocess.run(command.replace("8000", str(port)), shell=True, capture_output=True, text=True, check=False).stdout)
                            for _ in range(2))
        finally:
            program.terminate()
    assert "Idempotent-Replayed: true" in retry and first.split()[-2:] == retry.split()[-2:] and program.returncode == 0


@pytest.mark.release  # They are among the quick tests too.
def test_the_examples_of_the_documentation_print_what_they_say():
    find_environment()
    run_go_tests(MODULE, ".", GOWORK="off")


@pytest.mark.release
def test_the_module_passes_gofmt_and_marks_its_generated_files():
    root = subprocess.check_output([GO, "env", "GOROOT"], env=find_environment(), text=True).strip()
    assert subprocess.check_output([f"{root}/bin/gofmt", "-l", "."], cwd=MODULE, text=True) == ""
    marked = {path for path in MODULE.glob("**/*.go") if re.match(r"// Code generated .* DO NOT EDIT\.\n\n", path.read_text("utf-8"))}
    assert marked == {MODULE / "internal/translated/engine.go", MODULE / "internal/wire/protocol.go", *MODULE.glob("helper_*.go")}
