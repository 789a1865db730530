"""A backend with a ledger, for WSGI (application) and ASGI (app). scene.py describes its behaviour."""
import asyncio
import os
import time
import urllib.parse


def note(step, key):
    with open("ledger", "a", encoding="ascii") as ledger:
        ledger.write(f"{step} {key} {os.getpid()}\n")


def work(key, query):
    """Yields the times to sleep."""
    note("start", key)
    while "hold" in query and not os.path.exists("go"):
        yield 0.01
    yield int(query.get("ms", 40)) / 1000
    note("commit", key)
    yield 0.02


def look_up(key):
    """Returns the status and the outcome."""
    with open("ledger", encoding="ascii") as ledger:
        return (201, "executed") if f"commit {key} " in ledger.read() else (404, "not-executed")


def read_page(path, is_signed_in):
    """Returns the status and the body."""
    pages = {"/health": (503 if os.path.exists("sick") else 200, b"ok"), "/me": (200 if is_signed_in else 401, b'{"id":7}')}
    return pages.get(path, (404, b"no"))


def application(environ, start_response):
    if environ["PATH_INFO"] == "/by-key":
        status, outcome = look_up(key := environ["HTTP_IDEMPOTENCY_KEY"])
        start_response(f"{status} Answer", [("Idempotency-Outcome", outcome)])
        return [key.encode()]
    if environ["PATH_INFO"] != "/charges":
        status, body = read_page(environ["PATH_INFO"], "HTTP_AUTHORIZATION" in environ)
        start_response(f"{status} Answer", [("Content-Length", str(len(body)))])
        return [body]  # also after HEAD, as Django does
    key, query = environ["wsgi.input"].read(), dict(urllib.parse.parse_qsl(environ["QUERY_STRING"]))
    for seconds in work(key.decode(), query):
        time.sleep(seconds)
    start_response("201 Created", [("Content-Length", str(len(key)))])
    return [key]


async def fail(send, status):
    """Starlette also answers first, and then passes the exception on to the server."""
    await send({"type": "http.response.start", "status": status, "headers": [(b"content-length", b"2")]})
    await send({"type": "http.response.body", "body": b"no"})
    time.sleep(0.005)  # stands for logging a framework's long traceback
    raise RuntimeError("a planted bug")


async def app(scope, receive, send):
    if status := {"/bug": 500, "/task": 200}.get(scope["path"]):
        return await fail(send, status)
    if scope["path"] == "/by-key":
        key = dict(scope["headers"])[b"idempotency-key"]
        status, outcome = look_up(key.decode())
        await send({"type": "http.response.start", "status": status, "headers": [(b"idempotency-outcome", outcome.encode())]})
        return await send({"type": "http.response.body", "body": key})
    if scope["path"] != "/charges":
        status, body = read_page(scope["path"], b"authorization" in dict(scope["headers"]))
        await send({"type": "http.response.start", "status": status, "headers": [(b"content-type", b"text/plain")]})
        return await send({"type": "http.response.body", "body": body})
    key, query, message = b"", dict(urllib.parse.parse_qsl(scope["query_string"].decode())), {"more_body": True}
    while message.get("more_body"):
        message = await receive()
        key += message["body"]
    for seconds in work(key.decode(), query):
        if "block" in query:
            time.sleep(seconds)
        else:
            await asyncio.sleep(seconds)
    await send({"type": "http.response.start", "status": int(query.get("status", 201)), "headers": []})
    await send({"type": "http.response.body", "body": key})
