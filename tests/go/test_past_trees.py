"""The shop of tree/ answers as before when Idem joins the libraries of a year ago, or today's.

Go selects the oldest versions that fit, so the versions below fix each whole tree. Idem raises pgx and the line "go" of
go.mod, so the shop is built before and after that.
"""
import concurrent.futures
import contextlib
import gzip
import http.client
import itertools
import json
import socket
import subprocess
import uuid

import pytest

from go_project import GoProject
from harness.go_service import HALTING, SOURCES
from harness.ports import free_port
from harness.postgres import postgres
from harness.redis import redis
from harness.wait import wait_until

pytestmark = pytest.mark.release

PGX = "github.com/jackc/pgx/v5"
LIBRARIES = ["github.com/gin-gonic/gin", "github.com/gin-contrib/gzip", "github.com/labstack/echo/v4", PGX, "gorm.io/gorm", "gorm.io/driver/postgres"]
TREES = {
    #           Go        Gin       gzip     Echo      pgx      GORM      its driver
    "2026-01": ("1.25.0", "1.11.0", "1.2.5", "4.14.0", "5.8.0", "1.31.1", "1.6.0"),
    "2027-01": ("1.27.0", "1.13.0", "1.2.12", "5.5.0", "5.14.1", "1.31.2", "1.6.3"),
}
FOR_ECHO_5 = {"echo/v4": "echo/v5", "idemecho4": "idemecho5", "echo.Context": "*echo.Context"}
# The libraries compile sooner without optimization. The engine keeps its flags, and so comes from the cache.
QUICKLY = [*(f"-gcflags={host}/...=-N -l -dwarf=false" for host in ("github.com", "gorm.io", "golang.org", "google.golang.org")), "-ldflags=-s -w"]

JSON = "application/json"
UPLOAD = '--part\r\nContent-Disposition: form-data; name="file"; filename="a.txt"\r\n\r\nhello\r\n--part--\r\n'


def build_shops(directory, date):
    """Makes the programs "plain" and "guarded"."""
    language, *versions = TREES[date]

    def adapt(text):
        if versions[2].startswith("5."):
            for old, new in FOR_ECHO_5.items():
                text = text.replace(old, new)
        return text

    def build(program, files):
        for name in files:
            (directory / name).write_text(adapt((SOURCES / "tree" / name).read_text()))
        project.go("mod", "tidy")
        assert dict(line.split() for line in project.go("list", "-m", *pinned).splitlines()) == pinned
        project.go("build", "-race", *QUICKLY, "-o", program)

    project = GoProject(directory)
    pinned = {adapt(library): f"v{version}" for library, version in zip(LIBRARIES, versions)}
    project.go("mod", "edit", f"-go={language}", *(f"-require={library}@{version}" for library, version in pinned.items()))
    build("plain", ["main.go", "shop.go", "gin.go", "echo.go"])
    project.require_idem()
    del pinned[PGX]
    build("guarded", ["idem.go"])


@contextlib.contextmanager
def start_shop(program, store=None):
    """Yields its port. It gets a new database, which by default is the store too."""
    name, port = f"shop_{uuid.uuid4().hex}", free_port()
    database = f"postgres://owner@127.0.0.1:{postgres().port}/{name}"
    variables = {**HALTING, "ADDRESS": f"127.0.0.1:{port}", "DATABASE": database, "IDEM_STORE_URI": store or f"{database}?timeout=10s"}

    def is_listening():
        assert process.poll() is None, "the shop has ended"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    postgres().sql(f"CREATE DATABASE {name}")
    with subprocess.Popen(["setpriv", "--pdeathsig", "KILL", program], cwd=program.parent, env=variables) as process:
        try:
            wait_until(is_listening, 60)
            yield port
        finally:
            process.kill()
    postgres().sql(f"DROP DATABASE {name} WITH (FORCE)")


def list_requests(framework, library):
    """Yields the expected status or None, the method, the path, and perhaps the body and its type."""
    group, item = f"/{framework}/{library}", uuid.uuid4().hex
    order = json.dumps({"item": item, "price": 9.5, "tags": ["café"], "due": "2030-01-02T03:04:05Z"})
    yield 201, "POST", f"{group}/orders", order
    yield 409, "POST", f"{group}/orders", order
    yield 402, "POST", f"{group}/orders", json.dumps({"item": "gold", "price": 500})
    yield 400, "POST", f"{group}/orders", "{"
    yield 201, "POST", f"{group}/orders", f"item=second+{item}", "application/x-www-form-urlencoded"
    yield 200, "POST", f"{group}/upload", UPLOAD, "multipart/form-data; boundary=part"
    yield 200, "GET", f"{group}/orders"  # A second run of an order would show in the ids.
    for method in "GET", "POST", "DELETE":
        yield 200, method, f"/{framework}/page"
        yield None, method, f"{group}/unknown"  # Some versions of gin-contrib/gzip make it a 200, also without Idem.
        for page, status in {"empty": 204, "silent": 200, "forbidden": 403, "redirect": 303, "file": 200}.items():
            yield status, method, f"{group}/{page}"


def ask(port, key, method, path, body=None, kind=JSON):
    """Returns what a client sees."""
    headers = {"X-User": "alice", "Accept-Encoding": "gzip", "Content-Type": kind, **({"Idempotency-Key": key} if key else {})}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as client:
        client.request(method, path, body, headers)
        response = client.getresponse()
        content = response.read()
    if response.getheader("Content-Encoding") == "gzip":
        content = gzip.decompress(content)
    return response.status, content, *map(response.getheader, ["Content-Type", "Content-Disposition", "Location"])


@pytest.mark.parametrize("date", TREES)
def test_a_shop_answers_as_without_idem(tmp_path, date):
    """Each request goes once without a key, and then three times at once with one."""
    build_shops(tmp_path, date)
    differences = []
    with (start_shop(tmp_path / "plain") as plain,
          start_shop(tmp_path / "guarded") as on_postgres,
          start_shop(tmp_path / "guarded", f"unix:{redis().socket}?prefix={uuid.uuid4()}:&timeout=10s") as on_redis,
          concurrent.futures.ThreadPoolExecutor(3) as clients):
        for framework, library, has_key in itertools.product(["gin", "echo"], ["pgx", "gorm"], [False, True]):
            for status, *request in list_requests(framework, library):
                key = str(uuid.uuid4()) if has_key else None
                wanted = ask(plain, key, *request)
                assert status in (wanted[0], None), (request, wanted)
                for guard, port in {"GuardTx": on_postgres, "Guard": on_redis}.items():
                    answers = [clients.submit(ask, port, key, *request) for _ in range(3 if has_key else 1)]
                    for seen in {answer.result() for answer in answers} - {wanted}:
                        differences.append(f"{guard}, {has_key=}, {request}: {seen} instead of {wanted}")
    assert not differences, "\n".join(differences)
