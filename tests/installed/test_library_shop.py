"""A shop in C with the routes of docs/c.md, built with pkg-config: on each store, in each mode, and under the sanitizers."""
import contextlib
import functools
import itertools
import json
import re
import signal
import subprocess
import uuid

import pytest

from harness.client import Http1, request
from harness.embedded import MODES, Service
from harness.manual import find_recipes, read
from harness.outcomes import describe
from harness.wait import wait_until
from prefix import CC, BUILD, ROOT, STRICT
from shops import DURABLE, SANITIZERS, install_libraries, read_peak_memory

RECIPES = find_recipes("c")
ROUTES = re.findall(r'"(.*)"', RECIPES["mhd-routes"] + RECIPES["mhd-more-routes"])
ALICE = ("Authorization", "alice")


def matrix(stores):
    cases = itertools.product(SANITIZERS, stores, (*MODES, "single"))
    return pytest.mark.parametrize("sanitizer, store, mode", [pytest.param(*case, marks=pytest.mark.release) for case in cases])


@pytest.fixture(scope="module")
def program(installed, tmp_path_factory):
    @functools.cache
    def build(sanitizer):
        directory = tmp_path_factory.mktemp("shop")
        prefix = installed if sanitizer == "none" else install_libraries(directory, sanitizer)
        flags = [*prefix.flags("--cflags", "--libs", packages=["libidem-microhttpd"]), f"-Wl,-rpath,{prefix.libraries}"]
        if sanitizer != "none":
            flags.append(f"-fsanitize={sanitizer}")
        subprocess.run([*CC.split(), *STRICT, "-g", "-pthread", "shop.c", "daemon.c", "-o", directory / "shop", *flags],
                       cwd=ROOT / "tests/microhttpd", check=True)
        return directory / "shop"

    return build


@pytest.fixture
def open_shop(program, uris, tmp_path, monkeypatch, sanitizer, store, mode):
    """A finding of a sanitizer changes the exit code, which stop() checks."""
    monkeypatch.setenv("UBSAN_OPTIONS", "halt_on_error=1")

    def start(**settings):
        shop = Service(tmp_path, mode, uris(store), ROUTES, **settings)
        shop.command[0] = program(sanitizer)
        shops.callback(shop.stop)
        return shop.start()

    with contextlib.ExitStack() as shops:
        yield start


def count(shop, path):
    return shop.said().count(f"did {path}\n")


def send_duplicates(shop, *arguments, **more):
    with contextlib.ExitStack() as connections:
        clients = [connections.enter_context(Http1(shop.port, timeout=60)) for _ in range(32)]
        for client in clients:
            client.send(*arguments, **more)
        return [client.read() for client in clients]


def test_the_guide_shows_the_code_of_its_example():
    example = "".join(read("examples/minimal/microhttpd.c").split())
    assert [name for name, text in RECIPES.items() if "".join(text.split()) in example] == ["mhd-routes", "mhd-answer", "mhd-start"]


@matrix(("memory", *DURABLE))
def test_writes_run_once_and_the_rest_of_the_shop_works_as_before(open_shop):
    shop = open_shop()
    assert [describe(request(shop, "/login", key)) for key in (None, "k", "k")] == ["200"] * 3
    assert request(shop, "/catalog", method="GET", body=None).body == shop.command[0].read_bytes()
    size, before = 50 * 2**20, read_peak_memory(shop)
    assert json.loads(request(shop, "/upload", body=bytes(size)).body)["bytes"] == size
    assert read_peak_memory(shop) - before < size / 2

    assert describe(request(shop, "/charges", headers=[ALICE])) == "400 key-missing"
    assert describe(request(shop, "/cart", method="DELETE", headers=[ALICE])) == "201"
    for method, path in ("POST", "/charges"), ("PUT", "/address"), ("POST", "/users/7/refunds"), ("POST", "/sync"), ("POST", "/hooks"):
        key = str(uuid.uuid4())
        sent = {"body": json.dumps({"id": key}).encode()} if path == "/hooks" else {"key": key, "headers": [ALICE]}
        answers = send_duplicates(shop, path, method=method, **sent)
        assert sorted(map(describe, answers)) == ["201", *["201 replayed"] * 31], path
        assert len({answer.body for answer in answers}) == count(shop, path) == 1


@matrix(DURABLE)
def test_after_a_kill_the_charge_is_in_doubt_and_repeatable_work_finishes(open_shop, uris, store):
    keys = {path: str(uuid.uuid4()) for path in ("/charges", "/sync", "/hooks")}

    def describe_request(path, *headers):
        return {"target": path, "key": keys[path], "body": json.dumps({"id": keys[path]}).encode(), "headers": [ALICE, *headers]}

    for path in keys:
        victim = open_shop(lease_ms=2000)
        with Http1(victim.port) as client:
            client.send(**describe_request(path, ("X-Crash", "1")))
            assert victim.process.wait(30) == -signal.SIGKILL
        victim.kill()

    shop = open_shop()
    answers = {path: [describe(request(shop, **describe_request(path))) for _ in range(2)] for path in keys}
    assert answers == {"/charges": ["409 outcome-unknown"] * 2, "/sync": ["201", "201 replayed"], "/hooks": ["201", "201 replayed"]}
    assert [count(shop, path) for path in keys] == [1, 2, 2]
    assert "POST /charges" in subprocess.check_output([BUILD / "cli/idem", "list", "--store", uris(store)], text=True)


@matrix(["memory"])
def test_a_response_that_was_not_converted_is_sent_and_reported(open_shop):
    shop = open_shop()
    for header, status, executions in ("X-Banned", "403", 0), ("X-Unconverted", "200", 1):
        answers = [describe(request(shop, "/charges", header, headers=[ALICE, (header, "1")])) for _ in range(2)]
        assert (answers, count(shop, "/charges")) == ([status, "409 outcome-unknown"], executions)
    wait_until(lambda: "idem_mhd_queue()" in shop.said())
    assert describe(request(shop, "/hooks", headers=[("X-Unconverted", "1")])) == "200"  # it has no event's id, so it passes
