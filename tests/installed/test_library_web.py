"""The examples of idem/web.h, built against the installed library: on each store, under the sanitizers, and without memory."""
import concurrent.futures
import contextlib
import ctypes
import functools
import gzip
import itertools
import json
import mmap
import os
import socket
import subprocess
import uuid

import pytest

from harness.client import Http1, request
from harness.gateway import Gateway
from harness.outcomes import describe
from harness.ports import free_port
from harness.wait import wait_until
from prefix import CC, BUILD, ROOT, STRICT
from shops import DURABLE, SANITIZERS, install_libraries, read_peak_memory

ALICE, BOB = ("Authorization", "Bearer alice-token"), ("Authorization", "Bearer bob-token")
STORES = "memory", *DURABLE


def matrix(stores, sanitizers=SANITIZERS):
    cases = itertools.product(sanitizers, stores, ("civetweb", "httplib"))
    return pytest.mark.parametrize("sanitizer, store, server", [pytest.param(*case, marks=pytest.mark.release) for case in cases])


class Shop:
    def __init__(self, program, uri, log, environment):
        self.port, self.log = free_port(), log
        with log.open("wb") as stream:
            self.process = subprocess.Popen([program, uri, str(self.port)], stderr=stream, env={**os.environ, **environment})

    def said(self):
        return self.log.read_text("utf-8")

    def count(self):
        return self.said().count("charged ")

    def charge(self, key, *headers, target="/charges", **more):
        return request(self, target, key, headers=headers or [ALICE], **more)

    def stop(self):
        """A finding of a sanitizer changes the exit code."""
        self.process.terminate()
        try:
            assert self.process.wait(60) == 0, self.said()
        finally:
            self.process.kill()


@pytest.fixture(scope="module")
def program(installed, tmp_path_factory):
    @functools.cache
    def install(sanitizer):
        return installed if sanitizer == "none" else install_libraries(tmp_path_factory.mktemp("libraries"), sanitizer, "-Didem:microhttpd=disabled")

    @functools.cache
    def build(server, sanitizer):
        prefix, directory, source = install(sanitizer), tmp_path_factory.mktemp(server), ROOT / "examples" / server
        flags = [*STRICT, *([f"-fsanitize={sanitizer}"] if sanitizer != "none" else [])]
        if server == "civetweb":
            subprocess.run([*CC.split(), *flags, "-o", directory / "shop", "shop.c", "guard.c", *prefix.flags("--cflags", "--libs"),
                            "-lcivetweb", f"-Wl,-rpath,{prefix.libraries}"], cwd=source, check=True)
        else:
            # With PKG_CONFIG_SYSROOT_DIR, cpp-httplib would be looked for below the DESTDIR too.
            text = (prefix.libraries / "pkgconfig/libidem.pc").read_text("utf-8")
            (directory / "libidem.pc").write_text(text.replace("prefix=", f"prefix={prefix.root}", 1), "utf-8")
            environment = {**os.environ, "PKG_CONFIG_PATH": str(directory), "CXXFLAGS": " ".join(flags)}
            if sanitizer != "none" and "clang" in CC:  # The program must bring the runtime of the library's sanitizer.
                environment["CXX"] = CC.replace("clang", "clang++")
            subprocess.run(["cmake", "-B", directory], cwd=source, env=environment, check=True)
            subprocess.run(["cmake", "--build", directory], check=True)
        return directory / "shop"

    return build


@pytest.fixture
def open_shop(program, uris, tmp_path, sanitizer, store, server):
    # CivetWeb's threads all call gmtime(). Debian's cpp-httplib is not instrumented, so reading its static strings looks like a race.
    (tmp_path / "races").write_text("race:gmtime\n", "ascii")
    options = {"UBSAN_OPTIONS": "halt_on_error=1",
               "TSAN_OPTIONS": f"suppressions={tmp_path}/races" if server == "civetweb" else "intercept_memcmp=0"}

    def start(**environment):
        shop = Shop(program(server, sanitizer), uris(store), tmp_path / "log", options | environment)
        shops.callback(shop.stop)
        wait_until(lambda: "listening" in shop.said())
        return shop

    with contextlib.ExitStack() as shops:
        yield start


def race(hosts, keys):
    """Sends each key to all hosts at once, and returns its answers. A duplicate comes again while its key is in progress."""
    def charge(key, host):
        for _ in range(60):
            answer = request(host, "/charges?status=201&to=a%20b", key, headers=[ALICE])
            if describe(answer) != "409 in-progress":
                break
        return answer

    with concurrent.futures.ThreadPoolExecutor(len(hosts)) as pool:
        for number, key in enumerate(keys):
            yield list(pool.map(functools.partial(charge, key), hosts[::-1] if number % 2 else hosts))


def assert_once(answers):
    assert sorted(map(describe, answers)) == ["201", *["201 replayed"] * (len(answers) - 1)]
    assert len({answer.body for answer in answers}) == 1


@matrix(STORES)
def test_a_charge_runs_once_for_each_user_and_key(open_shop):
    shop, key = open_shop(), f"{uuid.uuid4()}-1"
    first, retry = shop.charge(key, body=bytes(70000)), shop.charge(key, body=bytes(70000), chunked=True)
    assert retry.replayed and retry.same_as(first) and first.all("Content-Type") == ["application/json"]
    assert json.loads(first.body) == {"charge": 1, "bytes": 70000}
    assert describe(shop.charge(key, BOB, body=b"")) == "201"
    assert describe(shop.charge(key, BOB, body=b"", target="/charges?more")) == describe(shop.charge(key)) == "422 key-reused"
    assert describe(shop.charge(None)) == "400 key-missing"
    assert shop.charge(key, ("Authorization", "Bearer expired")).status == 401
    assert {shop.charge(key, body=bytes(2**20 + 1), chunked=chunked).status for chunked in (False, True)} == {413}
    assert describe(shop.charge(f"{key}2", ALICE, ("Content-Encoding", "gzip"), body=gzip.compress(b"{}"))) == "201"
    for answers in race([shop] * 6, [str(uuid.uuid4()) for _ in range(10)]):
        assert_once(answers)
    assert shop.count() == 13


@matrix(["memory"])
def test_different_uploads_never_pass_for_one(open_shop):
    def upload(key, parts, boundary="a", chunked=False):
        body = "".join(f'--{boundary}\r\nContent-Disposition: form-data; name="{name}"; filename="{file}"\r\nContent-Type: {kind}\r\n\r\n{content}\r\n'
                       for name, file, kind, content in parts) + f"--{boundary}--\r\n"
        return describe(shop.charge(key, ALICE, ("Content-Type", f"multipart/form-data; boundary={boundary}"), body=body.encode(), chunked=chunked))

    # A long body gets long chunks. cpp-httplib refuses an upload in chunks of a few bytes.
    shop, one, two = open_shop(), ("f", "a", "a/b", "1"), ("f", "a", "a/b", "2" * 10000)
    others = [two, ("g", "a", "a/b", "1"), ("f", "b", "a/b", "1"), ("f", "a", "a/c", "1"), ("f", "a", "a/b1", "")]
    assert upload("k", [one, two]) == "201"
    assert upload("k", [one, two], boundary="another", chunked=True) == "201 replayed"
    assert {upload("k", parts) for parts in ([one], [two, one], *([other, two] for other in others))} == {"422 key-reused"}


@pytest.mark.release
@pytest.mark.parametrize("sanitizer, store, server", [("none", "memory", "civetweb")])
def test_a_path_that_civetweb_has_decoded_keeps_its_meaning(open_shop):
    shop = open_shop()
    assert describe(shop.charge(None, target="/upload%3Fx")) == describe(shop.charge(None, target="/uploa%2564")) == "400 key-missing"
    assert [describe(shop.charge("k", target=target)) for target in ("/charges?x", "/charges%3Fx")] == ["201", "422 key-reused"]
    assert [describe(shop.charge("l", target="/ch%61rges")) for _ in range(2)] == ["201", "201 replayed"]


@pytest.mark.release
def test_each_answer_has_civetwebs_additional_headers_once(installed, tmp_path, request):
    """The handler sets Content-Type too."""
    source, program = ROOT / "examples/civetweb", tmp_path / "shop"
    option = r'"additional_header", "Access-Control-Allow-Origin: https://shop.example\r\ncontent-type: text/html"'
    (tmp_path / "shop.c").write_text((source / "shop.c").read_text("utf-8").replace("address, NULL}", f"address, {option}, NULL}}"), "utf-8")
    subprocess.run(["cc", "-o", program, tmp_path / "shop.c", source / "guard.c", f"-I{source}", *installed.flags("--cflags", "--libs"),
                    "-lcivetweb", f"-Wl,-rpath,{installed.libraries}"], check=True)
    shop = Shop(program, "memory:", tmp_path / "log", {})
    request.addfinalizer(shop.stop)
    wait_until(lambda: "listening" in shop.said())
    answers = [shop.charge("k"), shop.charge("k"), shop.charge(None), shop.charge(None, target="/upload")]
    assert list(map(describe, answers)) == ["201", "201 replayed", "400 key-missing", "200"]
    for answer in answers:
        assert answer.all("Access-Control-Allow-Origin") == ["https://shop.example"]
        assert ["json" in value for value in answer.all("Content-Type")] == [True]


@matrix(["memory"])
def test_a_body_that_is_cut_short_is_not_charged(open_shop):
    shop = open_shop()
    for key, rest in enumerate(("Content-Length: 9\r\n\r\n{", "Transfer-Encoding: chunked\r\n\r\n1\r\n{\r\n")):
        with Http1(shop.port) as client:
            client.send_raw(f"POST /charges HTTP/1.1\r\nHost: gateway\r\n{': '.join(ALICE)}\r\nIdempotency-Key: {key}\r\n{rest}".encode())
            client.socket.shutdown(socket.SHUT_WR)
            client.stream.read()
        assert describe(shop.charge(str(key))) == "201"
    assert shop.count() == 2


@matrix(["memory"], ["none"])
def test_an_unguarded_upload_is_not_buffered(open_shop):
    shop, megabyte = open_shop(), bytes(2**20)
    before = read_peak_memory(shop)
    with Http1(shop.port, timeout=60) as client:
        client.send("/upload", "k", body=b"", length=200 * len(megabyte), headers=[ALICE])
        for _ in range(200):
            client.send_raw(megabyte)
        assert json.loads(client.read().body) == {"bytes": 200 * len(megabyte)}
    assert read_peak_memory(shop) - before < 20 * len(megabyte)


@matrix(DURABLE)
def test_with_a_gateway_on_the_same_store_600_racing_requests_run_100_keys_once_each(open_shop, uris, store, tally, tmp_path):
    location = f"location / {{ idempotency keys; idempotency_scope $user verified; proxy_pass http://127.0.0.1:{tally.port}; }}"
    http = f'idempotency_store keys "{uris(store)}"; map $http_authorization $user {{ "{ALICE[1]}" alice; }}'
    shop, gateway = open_shop(), Gateway(tmp_path, location, http).start()
    try:
        for answers in race([shop, gateway] * 3, [str(uuid.uuid4()) for _ in range(100)]):
            assert_once(answers)
    finally:
        gateway.stop()
    assert shop.count() + tally.count("/charges") == 100


@matrix(STORES, ["none"])
def test_no_failed_allocation_charges_twice(open_shop, tmp_path):
    with (tmp_path / "left").open("w+b") as file:
        file.truncate(ctypes.sizeof(ctypes.c_long))
        left = ctypes.c_long.from_buffer(mmap.mmap(file.fileno(), 0))
    shop = open_shop(LD_PRELOAD=str(BUILD / "tests/web/libscarce_memory.so"), IDEM_ALLOCATIONS_LEFT=file.name)
    statuses = set()
    for nth in itertools.count(1):
        wait_until(lambda: shop.charge(str(uuid.uuid4())).status == 201)  # a failure can close the store's connection
        key, before, left.value = str(uuid.uuid4()), shop.count(), nth
        answers = [shop.charge(key) for _ in range(2)]
        has_failed, left.value = left.value <= 0, 0
        answers.append(shop.charge(key))
        assert len({answer.body for answer in answers if answer.status == 201}) <= shop.count() - before <= 1
        statuses.update(answer.status for answer in answers)
        if not has_failed:
            break
    assert {201, 500} <= statuses <= {201, 409, 500, 502, 503}
