"""The limits on bodies and responses, on both sides of the 256 kB at which a body moves to a temporary file."""

import asyncio
import io

import httpx
import pytest
from django.core.handlers.asgi import ASGIHandler

from shops import Answer
from tools import attempt, by_order

KB = 1024
MB = 1024 * KB
# A body above 1 MB goes to the engine in pieces.
LIMITS = 200 * KB, 300 * KB, 1200 * KB
each_framing = pytest.mark.parametrize("is_chunked", [False, True], ids=["length", "chunked"])


def split(content):
    return [content[start : start + 100_000] for start in range(0, len(content), 100_000)]


def send_chunked_by_wsgi(shop):
    """Such a server gives no length, and says that its stream ends by itself."""
    app = shop.app.wsgi_app

    def serve(environ, start):
        body = io.BytesIO(environ["wsgi.input"].read(int(environ.pop("CONTENT_LENGTH"))))
        environ.pop("HTTP_CONTENT_LENGTH", None)
        return app(environ | {"wsgi.input": body, "wsgi.input_terminated": True, "HTTP_TRANSFER_ENCODING": "chunked"}, start)

    shop.app.wsgi_app = serve


def send_chunked_by_asgi(shop, app):
    async def send(method, target, headers, body):
        async def generate():
            for chunk in split(body):
                yield chunk

        async with httpx.AsyncClient(transport=httpx.ASGITransport(app)) as client:
            response = await client.request(method, f"http://shop.example{target}", headers=headers, content=generate())
        return Answer(response.status_code, response.headers.multi_items(), response.content)

    shop.send = lambda *request: asyncio.run(send(*request))


@pytest.fixture
def open_framed(open_shop, framework, is_chunked):
    """Django takes a chunked body only by ASGI."""

    def open_one(**options):
        shop = open_shop(**options)
        if is_chunked and framework == "flask":
            send_chunked_by_wsgi(shop)
        elif is_chunked:
            send_chunked_by_asgi(shop, ASGIHandler() if framework == "django" else shop.app)
        return shop

    return open_one


@each_framing
@pytest.mark.parametrize("limit", LIMITS)
def test_a_body_may_have_exactly_its_limit_and_a_larger_one_leaves_nothing_behind(open_framed, limit):
    shop = open_framed(max_body=limit)
    bodies = b"1".ljust(limit + 1), b"1".ljust(limit), b"2".ljust(limit), b"1".ljust(limit)
    assert ([shop.post(body=body) for body in bodies], len(shop.runs)) == (["413", "201", "422 key-reused", "201 replayed"], 1)


@each_framing
@pytest.mark.parametrize("framework", ["django", "flask", "starlette"])
def test_by_default_a_body_above_16_mb_is_refused(open_framed):
    shop = open_framed()
    assert (shop.post(body=bytes(16 * MB + 1)), shop.runs) == ("413", [])


@each_framing
@pytest.mark.parametrize(("limit", "options"), [(200 * KB, {"max_response": 200 * KB}), (MB, {})], ids=["200k", "default"])
def test_a_response_is_kept_up_to_exactly_its_limit_and_always_reaches_its_first_client(open_shop, is_chunked, limit, options):
    def respond():
        return shop.make_stream(iter(split(content)), 201, {}) if is_chunked else shop.respond(body=content)

    shop = open_shop(**options)
    shop.work = respond
    for size, retry in (limit, ("201 replayed", True)), (limit + 1, ("409 response-not-kept", False)):
        content = (b"abc" * size)[:size]
        answers = [shop.request(key=f"order-{size}") for _ in range(2)]
        assert [(str(answer), answer.body == content) for answer in answers] == [("201", True), retry]
    assert len(shop.runs) == 2


@pytest.mark.parametrize("limit", LIMITS)
def test_a_jobs_input_has_the_limit_of_a_body(idem, queue, limit):
    job = idem.once(queue, key=by_order, max_body=limit)(lambda order, text: text[0])
    fits = limit - 100  # The input also has the order, and JSON's punctuation.
    texts = "0".ljust(limit), "1".ljust(fits), "2".ljust(fits), "1".ljust(fits)
    assert [attempt(job, "a", text) for text in texts] == ["ValueError", "1", "key-reused", "1"]


@pytest.mark.parametrize(("limit", "options"), [(200 * KB, {"max_response": 200 * KB}), (MB, {})], ids=["200k", "default"])
def test_a_jobs_result_has_the_limit_of_a_response(idem, queue, limit, options):
    job = idem.once(queue, key=by_order, **options)(lambda order: bytes(order))
    assert [len(job(size)) for size in (limit, limit, limit + 1)] == [limit, limit, limit + 1]
    assert attempt(job, limit + 1) == "response-not-kept"
