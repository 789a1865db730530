"""Idem copies each body that is read, because a guard may follow. A large copy is in a temporary file."""

import asyncio
import gc
import hashlib
import io
import os
import random
import shutil
import tempfile
import threading
import tracemalloc
import types

import fastapi
import httpx
import pytest

from idem_middleware import IdemError
from idem_middleware._engine.imports import Imports
from idem_middleware._http import body_copy
from idem_middleware._uploads import Uploads
from idem_middleware.fastapi import idempotent, install
from tools import by_order, wait_until

SIZE = 15_000_000
CHUNK = 65536


@pytest.mark.parametrize("framework", ["django", "flask"])
@pytest.mark.parametrize("method", ["POST", "PUT"], ids=["guarded", "unguarded"])
def test_an_upload_is_not_kept_in_memory(open_shop, framework, method, monkeypatch):
    def trace_from_the_login():
        tracemalloc.start()
        return "alice"

    def read_upload(shop, request):
        stream = request if framework == "django" else request.stream
        trace_from_the_login()
        size = sum(map(len, iter(lambda: stream.read(CHUNK), b"")))
        peaks.append(tracemalloc.get_traced_memory()[1])
        tracemalloc.stop()
        return shop.respond(body=str(size))

    peaks = []
    monkeypatch.setattr("shops.Shop.handle", read_upload)
    assert open_shop(methods=[method], user=trace_from_the_login).request(body=bytes(SIZE)).body == b"%d" % SIZE
    assert peaks[0] < 3_000_000


async def test_an_asgi_upload_is_not_kept_in_memory(idem):
    app = fastapi.FastAPI()
    install(app, idem)

    @app.post("/")
    @idempotent(user=lambda: 7)
    async def measure(request: fastapi.Request):
        return sum([len(chunk) async for chunk in request.stream()])

    async def upload():
        tracemalloc.start()
        for _ in range(SIZE // CHUNK):
            yield bytes(CHUNK)

    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://shop") as client:
        response = await client.post("/", content=upload(), headers={"Idempotency-Key": "1"})
    peak = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert response.json() == SIZE // CHUNK * CHUNK and peak < 3_000_000


class SmallDisk(io.BytesIO):
    def write(self, data):
        if self.tell() >= 300_000:
            raise OSError("No space left on device")
        return super().write(data[: 300_000 - self.tell()])


def digest_in_wsgi(shop, request):
    stream = getattr(request, "stream", request)
    return shop.respond(body=hashlib.sha256(stream.readline() + stream.read(10) + stream.read()).hexdigest())


async def digest_in_asgi(shop, request):
    return shop.respond(body=hashlib.sha256(await request.body()).hexdigest())


@pytest.mark.parametrize("framework", ["django", "flask", "starlette"])
@pytest.mark.parametrize("is_disk_full", [False, True])
def test_the_handler_reads_the_whole_body_that_was_compared(open_shop, framework, is_disk_full, monkeypatch):
    monkeypatch.setattr("shops.Shop.handle", digest_in_asgi if framework == "starlette" else digest_in_wsgi)
    if is_disk_full:
        monkeypatch.setattr(tempfile, "TemporaryFile", lambda buffering: SmallDisk())
    shop = open_shop()
    for size in (256 << 10, (256 << 10) + 1, 1 << 20, (1 << 20) + 1, 5 << 18):
        body, key = random.Random(size).randbytes(size), f"order-{size}"
        assert shop.request(key=key, body=body).body.decode() == hashlib.sha256(body).hexdigest()
        changed = body[:-1] + bytes([body[-1] ^ 1])
        assert [shop.post(key=key, body=each) for each in (body, changed)] == ["201 replayed", "422 key-reused"]


def test_a_file_that_cannot_be_read_fails_only_its_request(open_shop, monkeypatch):
    class BrokenDisk(io.BytesIO):
        def read(self, size):
            raise OSError("Input/output error")

    shop = open_shop()
    with monkeypatch.context() as patches:
        patches.setattr(tempfile, "TemporaryFile", lambda buffering: BrokenDisk())
        assert (shop.post(body=bytes(2 << 20)), shop.runs) == ("500", [])
    assert shop.post(body=bytes(2 << 20)) == "201"


# These go to the engine in pieces, and differ only in the first piece.
ONE, OTHER = (start.ljust(1_200_000) for start in "12")


@pytest.mark.parametrize("framework", ["flask", "starlette"])
def test_after_a_file_has_failed_halfway_the_next_body_counts_from_its_start(open_shop, monkeypatch):
    class FailingDisk(io.BytesIO):
        def read(self, size):
            if self.tell() > 0:
                raise OSError("Input/output error")
            return super().read(size)

    shop = open_shop()
    with monkeypatch.context() as patches:
        patches.setattr(tempfile, "TemporaryFile", lambda buffering: FailingDisk())
        assert (shop.post(body=OTHER), shop.runs) == ("500", [])
    assert [shop.post(body=body) for body in (ONE, OTHER, ONE)] == ["201", "422 key-reused", "201 replayed"]


async def test_after_a_cancelled_large_input_the_next_one_counts_from_its_start(idem, queue, monkeypatch):
    @idem.once(queue, key=by_order)
    async def ship(order, text):
        runs.append(order)
        return text[0]

    def pause_after_piece(uploads, upload):
        has_more = send_piece(uploads, upload)
        has_begun.set()
        is_cancelled.wait(60)
        return has_more

    runs, send_piece, has_begun, is_cancelled = [], Uploads._send_piece, threading.Event(), threading.Event()
    monkeypatch.setattr(Uploads, "_send_piece", pause_after_piece)
    cancelled = asyncio.create_task(ship("a", OTHER))
    assert await asyncio.to_thread(has_begun.wait, 60)
    cancelled.cancel()
    with pytest.raises(asyncio.CancelledError):
        await cancelled
    is_cancelled.set()

    assert await ship("a", ONE) == "1"
    with pytest.raises(IdemError) as refusal:
        await ship("a", OTHER)
    assert (refusal.value.code, await ship("a", ONE), runs) == ("key-reused", "1", ["a"])


@pytest.mark.parametrize("framework", ["flask"])
def test_the_line_breaks_of_a_file_cost_no_calls_to_the_hash(open_shop, framework, monkeypatch):
    def count_call(imports, *arguments):
        calls.append(None)
        return serve(imports, *arguments)

    calls, serve = [], Imports.serve
    monkeypatch.setattr(Imports, "serve", count_call)
    body = (
        b'--b\r\nContent-Disposition: form-data; name="file"; filename="a.csv"\r\n\r\n'
        + 50_000 * b"7,blue cotton shirt\r\n"
        + b"\r\n--b--\r\n"
    )
    assert open_shop().post(body=body, headers={"Content-Type": "multipart/form-data; boundary=b"}) == "201"
    assert 0 < len(calls) < 100


# ---- room in the temporary directory ----


@pytest.fixture
def files(monkeypatch, cleanup):
    """Collects the temporary files of Idem's copies. No garbage collection closes them."""

    def make_and_note(**options):
        made.append(make(**options))
        return made[-1]

    made, make = [], tempfile.TemporaryFile
    monkeypatch.setattr(body_copy, "tempfile", types.SimpleNamespace(TemporaryFile=make_and_note, gettempdir=tempfile.gettempdir))
    cleanup.callback(gc.enable)
    gc.disable()
    return made


def measure(files):
    return sum(os.fstat(file.fileno()).st_size for file in files if not file.closed)


@pytest.mark.parametrize("framework", ["django", "flask", "starlette"])
@pytest.mark.parametrize("room", [0, 1 << 20])
def test_the_copy_leaves_the_last_128_mb_to_the_application(open_shop, framework, files, room, monkeypatch):
    def report_usage(path):
        sizes.append(measure(files))
        return real_usage(path)._replace(free=(128 << 20) + room - sizes[-1])

    sizes, real_usage, body = [], shutil.disk_usage, random.Random(7).randbytes(3 << 20)
    monkeypatch.setattr(shutil, "disk_usage", report_usage)
    monkeypatch.setattr("shops.Shop.handle", digest_in_asgi if framework == "starlette" else digest_in_wsgi)
    assert open_shop().request(body=body).body.decode() == hashlib.sha256(body).hexdigest()
    assert max(sizes) == room


@pytest.mark.parametrize("framework", ["django", "flask", "starlette"])
def test_the_copy_shrinks_while_the_handler_reads_it(open_shop, framework, files, monkeypatch):
    def take(chunk):
        chunks.append(chunk)
        sizes.append(sum(map(len, chunks)) + measure(files))

    def read_in_wsgi(shop, request):
        for chunk in iter(lambda: getattr(request, "stream", request).read(100_000), b""):
            take(chunk)
        return shop.respond()

    async def read_in_asgi(shop, request):
        async for chunk in request.stream():
            take(chunk)
        return shop.respond()

    chunks, sizes, body = [], [], random.Random(7).randbytes(4_000_000)
    monkeypatch.setattr("shops.Shop.handle", read_in_asgi if framework == "starlette" else read_in_wsgi)
    assert open_shop().post(body=body) == "201"
    assert files and b"".join(chunks) == body
    assert max(sizes) <= len(body) + (256 << 10)


@pytest.mark.parametrize("options", [{}, {"contract": "double-submit", "user": lambda: None}], ids=["guarded", "a guest passes"])
@pytest.mark.parametrize("fails", [False, True])
def test_a_copy_that_nobody_has_read_goes_with_the_response(open_shop, files, options, fails, monkeypatch):
    def keep_request(shop, request):
        requests.append(request)  # as a reference cycle does
        return 1 / 0 if fails else shop.respond()

    requests = []
    monkeypatch.setattr("shops.Shop.handle", keep_request)
    shop = open_shop(**options)
    for number in (1, 2):
        shop.post(body=bytes(600_000), key=None if options else "order-1")
        wait_until(lambda: measure(files) == 0, seconds=5)
        assert len(files) == number
