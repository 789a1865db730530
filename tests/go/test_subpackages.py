"""The subpackages in a user's project, whose go.mod alone names their libraries."""
import base64
import contextlib
import http.client
import pathlib
import re
import shutil
import subprocess
import uuid

import pytest

from go_project import IDEM, GoProject
from harness.gateway import ROOT
from harness.go_service import HALTING, MODULE, SOURCES
from harness.ports import free_port
from harness.postgres import postgres
from harness.prometheus import Prometheus
from harness.wait import wait_until

pytestmark = pytest.mark.release

OLDEST = {
    "gin": ("github.com/gin-gonic/gin", "v1.8.2"),
    "echo4": ("github.com/labstack/echo/v4", "v4.11.0"),
    "echo5": ("github.com/labstack/echo/v5", "v5.0.0"),
    "grpc": ("google.golang.org/grpc", "v1.64.0"),
    "prometheus": ("github.com/prometheus/client_golang", "v1.17.0"),
}


@pytest.fixture
def go(tmp_path):
    project = GoProject(tmp_path)
    project.require_idem()
    return project.go


def list_vendored(go):
    """Fails if vendor/ lacks an import."""
    go("mod", "vendor")
    return go("list", "-mod=vendor", "-deps", "-test", "./...", GOPROXY="off").split()


def test_a_project_that_imports_none_gets_none_of_their_libraries(go, tmp_path):
    shutil.copy(SOURCES / "first/main.go", tmp_path)
    go("mod", "tidy")
    assert IDEM in list_vendored(go)
    named = go("mod", "graph") + (tmp_path / "go.sum").read_text()
    assert not [library for library, _ in OLDEST.values() if library in named]


def test_each_has_an_example_and_is_ignored_within_the_module(go):
    assert {path.parent.name for path in MODULE.glob("*/example_test.go")} == {f"idem{name}" for name in OLDEST}
    assert f"{IDEM}/idem" not in go("list", "-C", MODULE.resolve(), "-deps", "./...")
    go("mod", "tidy", "-C", MODULE.resolve(), "-diff")


def test_grpc_knows_the_same_phrases_as_the_gateway():
    def read(name):
        return re.findall(r'"(.+?)"', re.search(r"hrases\S* = \S*\{(.*?)\}", pathlib.Path(ROOT, name).read_text("utf-8"), re.S)[1])

    assert read("go/idemgrpc/response.go") == read("src/engine/rpc.c")


@pytest.mark.parametrize("age", ["oldest", "newest"])
@pytest.mark.parametrize("name", OLDEST)
def test_it_works_with_the_projects_version_of_its_library(go, tmp_path, name, age):
    library, oldest = OLDEST[name]
    shutil.copy(MODULE / f"idem{name}/example_test.go", tmp_path)
    if (SOURCES / "recipes" / name).exists():
        for file in "recipes/checks/checks.go", f"recipes/{name}/guard_test.go":
            (tmp_path / file).parent.mkdir(parents=True)
            shutil.copy(SOURCES / file, tmp_path / file)
    if age == "oldest":
        go("mod", "edit", f"-require={library}@{oldest}")
    go("mod", "tidy")
    assert (go("list", "-m", library).split()[1] == oldest) == (age == "oldest")
    assert "--- PASS: Example" in go("test", "-race", "-vet=off", "-v", "./...")
    assert f"{IDEM}/idem{name}" in list_vendored(go)


@contextlib.contextmanager
def start_shop(directory, uri):
    """Yields its process, a function that sends a charge, and the port of its metrics."""
    port, metrics = free_port(), free_port()

    def connect():
        client = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
        with contextlib.suppress(ConnectionRefusedError):
            client.connect()
        return client if client.sock else None

    def send(target, key):
        client = wait_until(connect, 60)
        client.request("POST", target, headers={"Idempotency-Key": key, "Authorization": b"Basic " + base64.b64encode(b"alice:secret")})
        return client

    variables = {**HALTING, "IDEM_STORE_URI": uri, "SHOP": f"127.0.0.1:{port}", "METRICS": f"127.0.0.1:{metrics}"}
    with subprocess.Popen(["setpriv", "--pdeathsig", "KILL", directory / "shop"], cwd=directory, env=variables) as process:
        try:
            yield process, send, metrics
        finally:
            process.kill()


def test_prometheus_reports_the_key_of_a_killed_worker_of_gin(go, tmp_path):
    shutil.copytree(SOURCES / "libraries/ginshop", tmp_path, dirs_exist_ok=True)
    source = (tmp_path / "main.go").read_text()
    for old, new in {
        '":8000"': 'os.Getenv("SHOP")',
        '"127.0.0.1:8001"': 'os.Getenv("METRICS")',
        "idemgin.User(userID)": "idemgin.User(userID), idem.Lease(5*time.Second)",
        "c.JSON(": 'if c.Query("hang") != "" { os.WriteFile("hangs", nil, 0o600); select {} }; c.JSON(',
    }.items():
        assert old in source
        source = source.replace(old, new)
    (tmp_path / "main.go").write_text(source)
    go("mod", "tidy")
    assert "--- PASS" in go("test", "-race", "-vet=off", "-v")
    go("build", "-race", "-o", "shop")

    uri = postgres().uri(f"shop_{uuid.uuid4().hex}", "owner")
    with start_shop(tmp_path, uri) as (victim, to_victim, _), start_shop(tmp_path, uri) as (survivor, to_survivor, metrics), Prometheus(metrics) as prometheus:
        first, retry = (send("/charges", "order-1").getresponse() for send in (to_victim, to_survivor))
        assert first.status == 201 and first.read() == retry.read()
        prometheus.wait_for('idempotency_requests_total{result="replayed"} == 1')
        assert "IdempotencyKeysInDoubt" not in prometheus.alerts()
        with contextlib.closing(to_victim("/charges?hang=1", "order-2")):
            wait_until((tmp_path / "hangs").exists)
            victim.kill()
        prometheus.wait_for_alert("IdempotencyKeysInDoubt", 180)
        survivor.terminate()
        assert survivor.wait(60) == 0
