"""Sends the response of an ASGI request: the handler's once it is recorded, or Idem's answer."""

import abc
import asyncio
import time
import traceback
import weakref

from starlette.background import BackgroundTask, BackgroundTasks
from starlette.responses import Response
from starlette.types import Message, Send

from .._exchange import Exchange
from .._http.answers import (
    SERVER_ERROR,
    Answer,
    complete_answer,
    has_body,
    make_placeholder,
    read_answer,
    read_replacement,
)
from .._http.recording import ONLY_FOR_IDEM, OUTCOME_FIELD, HandlerRun, ResponseRecording
from .._http.tracked import TrackedRequest
from .._route import Route
from .._wire import Command, Fields, Kind, Reply, find_field

_DISCONNECT_SECONDS = 1


def make_response(answer: Answer) -> Response:
    status, fields, body, _ = make_placeholder(answer)
    response = Response(body, status)
    response.raw_headers += _lower(fields)
    return response


def _lower(fields: Fields) -> Fields:
    return [(name.lower(), value) for name, value in fields]


def _complete(answer: Answer, status: int, fields: Fields) -> Answer | None:
    """Like complete_answer(), but skips the merge if middleware has changed nothing."""
    recorded = set(_lower(answer.fields))
    if status == answer.status and all((name, value) in recorded for name, value in fields):
        return answer
    return complete_answer(answer, status, fields)


def _is_event_stream(fields: Fields) -> bool:
    content_type = find_field(fields, b"content-type") or b""
    return content_type.lower().startswith(b"text/event-stream")


def _comes_from_background(error: BaseException) -> bool:
    return any(
        frame.f_globals.get("__name__") == BackgroundTask.__module__
        for frame, _ in traceback.walk_tb(error.__traceback__)
    )


class RespondedRequest(TrackedRequest):
    """What a Responder needs of its request."""

    @abc.abstractmethod
    def wait_beside_application(self, exchange: Exchange, status: int, fields: Fields) -> None:
        """Lets a waiter get its answer while the application still runs its background tasks."""


class Responder:
    def __init__(self, tracked: RespondedRequest, send: Send) -> None:
        # Use a weak reference. A cycle would keep the request's body in memory until the garbage
        # collector runs.
        self._tracked: RespondedRequest = weakref.proxy(tracked)
        self._send = send
        self.background: object = None
        """The background tasks, which run after the response.

        If there are any, the response is sent without waiting for the application to return.
        """
        self._is_finished = False
        self.has_failed_in_body = False
        """The route has raised in the middle of its body.

        Middleware may still end the response as if it were complete.
        """

        self._recording: ResponseRecording | None = None
        self._held: list[bytes] = []
        self._held_size = 0
        self._has_ended = False  # True once the handler has written its whole response.
        self._is_streaming = False
        self._is_answered = False  # Idem's answer replaces the handler's output.
        self.has_client = True
        self._closing: asyncio.Event | None = None
        self._raises_from = 0.0
        self._late_answer: asyncio.Task[None] | None = None

    # ---- the client ----

    def find_closing(self) -> asyncio.Event:
        """Returns the event that is set when the handler should get http.disconnect."""
        self._closing = self._closing or asyncio.Event()
        return self._closing

    def lose_client(self) -> None:
        if self.has_client and self._is_streaming and self._tracked.run:
            self._tracked.run.exchange.send(Command.LINGER)
        self.has_client = False

    def take_time(self, route: Route, reply: Reply) -> None:
        if reply.kind == Kind.CLOSE:
            self.find_closing().set()
        elif not self._is_streaming and not self._is_answered:
            self._is_answered = True
            self._late_answer = asyncio.ensure_future(self.send_answer(read_answer(route, reply)))

    async def _write(self, message: Message) -> None:
        try:
            if self.has_client:
                await self._send(message)
        except OSError:
            self.lose_client()

    async def send_answer(self, answer: Answer) -> None:
        self._is_answered = True
        await self._write(
            {
                "type": "http.response.start",
                "status": answer.status,
                "headers": _lower(answer.fields),
            }
        )
        await self._write({"type": "http.response.body", "body": answer.body})

    # ---- the response ----

    async def send(self, message: Message) -> None:
        if self._is_finished:
            return
        kind = message["type"]
        if kind == "http.response.start" and (run := self._tracked.run):
            fields = list(message.get("headers", ()))
            self._recording = ResponseRecording(run, message["status"], fields)
            self._has_ended = self._ends_before_tasks(self._recording)
            if _is_event_stream(fields):
                await self._begin_stream(self._recording)
        elif kind == "http.response.start":
            await self._start_unrecorded(message)
        elif self._recording and kind == "http.response.body":
            chunk, is_last = bytes(message.get("body", b"")), not message.get("more_body", False)
            await self._take_chunk(self._recording, chunk, is_last)
        elif not self._is_answered:
            await self._send(message)
        if self._recording and self.has_ended_before_tasks():
            await self.finish(self._recording.run)
            self.find_closing().set()

    def _ends_before_tasks(self, recording: ResponseRecording) -> bool:
        """Tells whether the body is complete, and background tasks are about to run.

        It checks Content-Length, because an older BaseHTTPMiddleware sends the last message only
        after the tasks.
        """
        return self._has_tasks() and (
            recording.length == self._held_size or not has_body(recording.status)
        )

    async def _start_unrecorded(self, message: Message) -> None:
        status, fields = message["status"], list(message.get("headers", ()))
        if self._tracked.waiting:
            self._is_finished = True  # The client does not get a waiter's error in-progress.
            self._tracked.wait_beside_application(self._tracked.waiting, status, fields)
            return
        self._tracked.check_second_pass(status)
        if self._tracked.answer:
            if answer := _complete(self._tracked.answer, status, fields):
                await self.send_answer(answer)
                return
            message = {
                **message,
                "headers": [field for field in fields if field[0].lower() not in ONLY_FOR_IDEM],
            }
        else:
            self._tracked.pass_unguarded(status)
            if self._tracked.hides_outcome:
                shown = [field for field in fields if field[0].lower() != OUTCOME_FIELD]
                message = {**message, "headers": shown}
        await self._send(message)

    async def _begin_stream(self, recording: ResponseRecording) -> None:
        if recording.run.has_committed:
            return
        self._is_streaming = True
        self.has_client &= not self._is_answered
        if not self.has_client:
            recording.run.exchange.send(Command.LINGER)
        await self._write(
            {
                "type": "http.response.start",
                "status": recording.status,
                "headers": _lower(recording.list_client_fields([])),
            }
        )

    async def _take_chunk(self, recording: ResponseRecording, chunk: bytes, is_last: bool) -> None:
        if recording.run.exchange.must_close or (
            self._is_streaming and recording.run.exchange.has_ended
        ):
            # Signal http.disconnect first, which should cancel the response's generator. Raise only
            # if chunks still arrive after _DISCONNECT_SECONDS, because an exception from here
            # leaves the generator open until it is garbage-collected.
            self.find_closing().set()
            self._raises_from = self._raises_from or time.monotonic() + _DISCONNECT_SECONDS
            if time.monotonic() < self._raises_from:
                return
            raise ConnectionResetError(
                "idem: this stream was stopped, because it has lost its client or its key's claim"
            )
        self._held.append(chunk)
        self._held_size += len(chunk)
        self._has_ended = is_last or self._ends_before_tasks(recording)
        if self._has_ended:
            return
        if not self._is_streaming and (
            self._tracked.route.always_streams or self._held_size > self._tracked.route.max_response
        ):
            await self._begin_stream(recording)
        if not self._is_streaming:
            recording.note_progress()
            return
        chunk, self._held = b"".join(self._held), []
        if self.has_client:
            await self._write(
                {"type": "http.response.body", "body": recording.pass_on(chunk), "more_body": True}
            )
        else:
            recording.keep(chunk)

    def _has_tasks(self) -> bool:
        return bool(
            self.background.tasks
            if isinstance(self.background, BackgroundTasks)
            else self.background
        )

    def has_ended_before_tasks(self) -> bool:
        return self._has_ended and self._has_tasks()

    async def fail(self, run: HandlerRun, error: Exception) -> None:
        if self._has_ended and (self._has_tasks() or _comes_from_background(error)):
            await self.finish(run)
        elif self._is_streaming and self._recording:
            self._recording.respond(has_ended=False)
            await run.exchange.wait_async()
        else:
            recording = ResponseRecording.of_answer(run, SERVER_ERROR)
            recording.respond()
            reply = await run.exchange.wait_async()
            # If the engine lets the error pass (Kind.RELEASE) and adds no headers, send nothing.
            # The client then gets the application's own error page.
            if reply.kind != Kind.RELEASE or reply.fields:
                await self._release(recording, SERVER_ERROR.body, reply)

    async def finish(self, run: HandlerRun) -> None:
        if self._is_finished:
            return
        recording = self._recording or ResponseRecording(run, 0, [])
        rest = b"".join(self._held)
        recording.keep(rest)
        # The body is incomplete, unless middleware has replaced the response with an error.
        if self.has_failed_in_body and recording.status < 400:
            self._has_ended = False
        recording.respond(self._has_ended)
        reply = await run.exchange.wait_async()
        self._is_finished = True
        if not self._is_streaming:
            await self._release(recording, rest, reply)
        elif self.has_client and self._has_ended:
            await self._write(
                {"type": "http.response.body", "body": recording.finish_stream(reply) + rest}
            )

    async def _release(self, recording: ResponseRecording, body: bytes, reply: Reply) -> None:
        if self._late_answer:
            await self._late_answer
        elif reply.kind == Kind.RELEASE:
            await self.send_answer(
                Answer(recording.status, recording.list_client_fields(reply.fields), body)
            )
        else:
            await self.send_answer(read_replacement(self._tracked.route, reply, recording.fields))
