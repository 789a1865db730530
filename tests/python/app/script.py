"""What the handlers do in every framework. harness/application.py has the basic script. These steps are added:

    row             inserts the key into the table "rows", under a transaction
    caught          in Flask, a statement then fails, and the handler goes on
    session=TEXT    stores the text in the session
    raise           raises an exception
    foreign         answers with the status of another API's error, as a handler does that passes it on
    grouped         that error is in an ExceptionGroup, as from a TaskGroup
    early           Django's blocking middleware waits for the gate
    echo            answers with the SHA-256 of the request's body, or of its uploaded file
    claim           answers with the request's Idempotency-Attempt and Idempotency-Claim
    events=N        streams so many events, and waits for the gate after the first
    break           raises an exception after the first event
    endless         streams for ever

Middleware changes the status to 429 if the request has the header X-Overrule. It also gives a default for Cache-Control.

The configuration's `caller` is "scope" (the default), "user" or "nobody". `database` is a URL for SQLAlchemy, or Django's settings.
"""

import asyncio
import hashlib
import json
import logging
import os
import pathlib
import sys
import time
import urllib.parse
import uuid

import httpx

CONFIG = json.loads(sys.argv[1])
OPTIONS = dict(CONFIG["options"])
HAS_ASK = OPTIONS.pop("ask", False)
if "outcome" in OPTIONS:
    OPTIONS["outcome"] = lambda response: "unknown" if response.status == 500 else None
GUARD_OPTIONS = {name: OPTIONS.pop(name) for name in ("contract", "event_id", "ignore", "window", "repeatable") if name in OPTIONS}
CALLER = CONFIG.get("caller", "scope")
DATABASE = CONFIG.get("database")
INSERT = "INSERT INTO rows VALUES (:key)"
METHODS = ["GET", "POST", "PUT", "PATCH", "DELETE"]


def note(name, value):
    with pathlib.Path(name).open("a") as file:
        file.write(json.dumps(value) + "\n")


class Warnings(logging.Handler):
    def emit(self, record):
        note("warnings", {"code": record.idem_code, "message": record.getMessage()})
        print(record.getMessage(), file=sys.stderr)


logging.getLogger("idem").addHandler(Warnings())


def choose_guard_options(find_caller, ask):
    return {**GUARD_OPTIONS, **({} if CALLER == "nobody" else {CALLER: find_caller}), **({"ask": ask} if HAS_ASK else {})}


def describe_found(headers):
    """Returns the body, the status and the headers for the option ask."""
    return b"found", int(headers["X-Status"]), {"Idempotency-Outcome": headers.get("X-Word", "")}


def is_gate_open():
    return pathlib.Path("gate").exists()


class Script:
    def __init__(self, query, headers):
        self.steps, self.request_headers = urllib.parse.parse_qs(query, keep_blank_values=True), headers
        self.status = int(self.get("status", 201))
        self.headers = [tuple(field.split(":", 1)) for field in self.steps.get("h", ())]
        self.is_stream = "events" in self or "endless" in self
        self.type = dict(self.headers).get("Content-Type", "text/event-stream" if self.is_stream else "text/plain")
        self.headers = [field for field in self.headers if field[0] != "Content-Type"]
        self.row = {"key": headers.get("Idempotency-Key")}
        note("ledger", os.getpid())

    def __contains__(self, step):
        return step in self.steps

    def get(self, step, default=None):
        return self.steps.get(step, [default])[0]

    def wait(self):
        if "pause" in self:
            time.sleep(float(self.get("pause")))
        while "gate" in self and not is_gate_open():
            time.sleep(0.01)

    async def wait_async(self):
        if "pause" in self:
            await asyncio.sleep(float(self.get("pause")))
        while "gate" in self and not is_gate_open():
            await asyncio.sleep(0.01)

    def make_body(self, upload, make_error):
        """make_error() returns the framework's exception for a status."""
        note("ended", os.getpid())
        if "raise" in self:
            raise RuntimeError("as the script says")
        if "foreign" in self:
            try:
                httpx.Response(self.status, request=httpx.Request("GET", "http://api.invalid")).raise_for_status()
            except httpx.HTTPStatusError as error:
                raise make_error(error.response.status_code) from None
        if "grouped" in self:
            error = httpx.HTTPStatusError("as the script says", request=None, response=httpx.Response(self.status))
            raise make_error(self.status) from ExceptionGroup("tasks", [OSError(), error])
        if "echo" in self:
            return hashlib.sha256(upload).hexdigest()
        if "claim" in self:
            return json.dumps([self.request_headers.get(name) for name in ("Idempotency-Attempt", "Idempotency-Claim")])
        return "x" * int(self.get("len")) if "len" in self else self.get("text", str(uuid.uuid4()))

    def list_events(self):
        """Yields None where it waits."""
        try:
            yield b"data: 0\n\n"
            while not is_gate_open():
                yield None
            if "break" in self:
                raise RuntimeError("as the script says")
            for number in range(1, 10**9 if "endless" in self else int(self.get("events"))):
                yield None
                yield b"data: %d\n\n" % number
        finally:
            note("events", "closed")

    def stream(self):
        for event in self.list_events():
            if event:
                yield event
            else:
                time.sleep(0.01)

    async def stream_async(self):
        for event in self.list_events():
            if event:
                yield event
            else:
                await asyncio.sleep(0.01)
