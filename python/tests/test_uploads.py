"""Idem copies each body that is read, because a guard may follow. A large copy is in a temporary file."""

import hashlib
import io
import random
import tempfile
import tracemalloc

import fastapi
import httpx
import pytest

from idem_middleware._engine.imports import Imports
from idem_middleware.fastapi import idempotent, install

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
