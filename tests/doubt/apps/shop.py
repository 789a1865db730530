"""A backend with a ledger, for gunicorn (application) and uvicorn (app). scene.py describes its behaviour."""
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


def application(environ, start_response):
    if environ["REQUEST_METHOD"] == "HEAD":
        start_response("200 OK", [("Content-Length", "0")])
        return []
    if environ["PATH_INFO"] == "/by-key":
        status, outcome = look_up(key := environ["HTTP_IDEMPOTENCY_KEY"])
        start_response(f"{status} Answer", [("Idempotency-Outcome", outcome)])
        return [key.encode()]
    key, query = environ["wsgi.input"].read(), dict(urllib.parse.parse_qsl(environ["QUERY_STRING"]))
    for seconds in work(key.decode(), query):
        time.sleep(seconds)
    start_response("201 Created", [("Content-Length", str(len(key)))])
    return [key]


async def app(scope, receive, send):
    if scope["method"] == "HEAD":
        await send({"type": "http.response.start", "status": 200, "headers": []})
        return await send({"type": "http.response.body"})
    if scope["path"] == "/by-key":
        key = dict(scope["headers"])[b"idempotency-key"]
        status, outcome = look_up(key.decode())
        await send({"type": "http.response.start", "status": status, "headers": [(b"idempotency-outcome", outcome.encode())]})
        return await send({"type": "http.response.body", "body": key})
    key, query, message = b"", dict(urllib.parse.parse_qsl(scope["query_string"].decode())), {"more_body": True}
    while message.get("more_body"):
        message = await receive()
        key += message["body"]
    for seconds in work(key.decode(), query):
        await asyncio.sleep(seconds)
    await send({"type": "http.response.start", "status": int(query.get("status", 201)), "headers": []})
    await send({"type": "http.response.body", "body": key})
