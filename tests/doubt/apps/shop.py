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


def application(environ, start_response):
    key, query = environ["wsgi.input"].read(), dict(urllib.parse.parse_qsl(environ["QUERY_STRING"]))
    for seconds in work(key.decode(), query):
        time.sleep(seconds)
    start_response("201 Created", [("Content-Length", str(len(key)))])
    return [key]


async def app(scope, receive, send):
    key, query, message = b"", dict(urllib.parse.parse_qsl(scope["query_string"].decode())), {"more_body": True}
    while message.get("more_body"):
        message = await receive()
        key += message["body"]
    for seconds in work(key.decode(), query):
        await asyncio.sleep(seconds)
    await send({"type": "http.response.start", "status": int(query.get("status", 201)), "headers": []})
    await send({"type": "http.response.body", "body": key})
