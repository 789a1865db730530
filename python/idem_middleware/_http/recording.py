"""Collects a handler's response for the C engine, which decides its outcome and records it."""

import struct
import time
from collections.abc import Awaitable
from typing import Any, Final, get_args

from .._errors import IdemError
from .._exchange import Exchange
from .._options import HandlerResponse, Outcome
from .._route import Route
from .._warnings import warn_by_row
from .._wire import Command, Fields, Kind, Reply, encode_fields, find_field, sized
from .answers import Answer, has_body
from .coding import DECODED_MAX, decompress
from .foreign import has_foreign_status

_OUTCOMES: Final = get_args(Outcome.__value__)
OUTCOME_FIELD: Final = b"idempotency-outcome"
ONLY_FOR_IDEM: Final = OUTCOME_FIELD, b"idempotent-replayed"
_NO_FIELDS: Final = encode_fields([])
_PROGRESS_PER_TIMEOUT: Final = 100
_pack_numbers: Final = struct.Struct("<3IQ").pack


class HandlerRun:
    """One execution of a handler, and what its guard has seen of it."""

    def __init__(
        self, route: Route, exchange: Exchange, *, has_plain_transaction: bool = False
    ) -> None:
        self.route, self.exchange = route, exchange
        self.error: BaseException | None = None
        self.has_committed = False
        """True once the handler's transaction has committed.

        The final response then replaces the committed record, so it is kept whatever its size. It
        is not streamed, because the client gets the committed record if the response breaks off.
        """
        self.has_succeeded = False
        """True once the handler has succeeded.

        If outer middleware later sends an error status, that status does not prove that the request
        had no effect.
        """
        self.errors_are_harmless = has_plain_transaction
        """True if a 5xx means that nothing was done, as in a transaction that writes no record.

        For a transaction that writes a record, the C engine looks for that record in the database
        instead.
        """

    async def watch_async(self, handler: Awaitable[Any]) -> Any:
        try:
            return self._take_response(await handler)
        except Exception as error:
            self.error = error
            raise

    def _take_response(self, response: Any) -> Any:
        self.has_succeeded |= getattr(response, "status_code", 500) < 400
        return response


class ResponseRecording:
    def __init__(self, run: HandlerRun, status: int, fields: Fields, phrase: bytes = b"") -> None:
        self.run, self.status, self.fields, self._phrase = run, status, fields, phrase
        length = find_field(fields, b"content-length") or b""
        self.length = int(length) if length.isdigit() else None
        self.size = 0
        self.final_byte = b""
        """The last byte of a stream with a Content-Length.

        It is held back until the store has answered, because it completes the client's response.
        """
        self._chunks: list[bytes] = []
        self._progress_due = 0.0

    @classmethod
    def of_answer(cls, run: HandlerRun, answer: Answer) -> "ResponseRecording":
        recording = cls(run, answer.status, answer.fields, answer.phrase)
        recording.keep(answer.body)
        return recording

    def keep(self, chunk: bytes) -> None:
        self.size += len(chunk)
        if self.size <= self.run.route.max_response or self.run.has_committed:
            self._chunks.append(chunk)
        else:
            self._chunks.clear()

    def note_progress(self) -> None:
        """Restarts the handler's timeout."""
        if time.monotonic() > self._progress_due:
            self._progress_due = time.monotonic() + self.run.route.timeout_s / _PROGRESS_PER_TIMEOUT
            self.run.exchange.send(Command.PROGRESS)

    def pass_on(self, chunk: bytes) -> bytes:
        """Keeps a chunk of a stream, and returns what the client may get now."""
        self.keep(chunk)
        self.note_progress()
        if chunk and self.size == self.length:
            self.final_byte = chunk[-1:]
            return chunk[:-1]
        return b"" if self.final_byte else chunk

    def _choose_outcome(self, body: bytes | None) -> bytes:
        """Returns an outcome such as b"executed", or b"" to let the C engine decide by status."""
        run = self.run
        if run.errors_are_harmless and run.has_succeeded:
            # The transaction has committed without writing a record, so state the outcome
            # explicitly.
            return b"executed"
        if run.errors_are_harmless and self.status >= 500:
            return b"not-executed"
        # The option outcome does not apply to a response from ask().
        if not run.route.judge or not run.exchange.has_started:
            return b""
        # An outer layer has failed after the work was done.
        if run.has_succeeded and self.status >= 400:
            return b""
        if body and find_field(self.fields, b"content-encoding"):
            body = decompress(body, DECODED_MAX)
        headers = {
            name.decode("latin-1").lower(): value.decode("latin-1") for name, value in self.fields
        }
        try:
            outcome = run.route.judge(HandlerResponse(self.status, headers, body))
            if outcome and outcome not in _OUTCOMES:
                raise TypeError(
                    f"idem: outcome() must return None, or one of {', '.join(_OUTCOMES)}"
                )
        except Exception as error:
            warn_by_row(run.route, "OUTCOME_THREW", error=error)
            return b"unknown"
        return (outcome or "").encode()

    def respond(self, has_ended: bool = True) -> None:
        """Queues the response for the C engine. The caller must then wait for its final reply."""
        run, status = self.run, self.status
        size = self.size if has_body(status) else 0
        body = None
        if size <= run.route.max_response or run.has_committed:
            body = b"".join(self._chunks) if size else b""
        is_foreign = status >= 400 and (run.has_succeeded or has_foreign_status(run.error, status))
        outcome = self._choose_outcome(body)
        run.error = None  # Break the reference cycle through the error's traceback.
        numbers = _pack_numbers(status, has_ended, is_foreign, size)
        texts = sized(outcome), sized(self._phrase), sized(body)
        message = b"".join((numbers, *texts, encode_fields(self.fields), _NO_FIELDS))
        if run.route.judges_bodies and body and find_field(self.fields, b"content-encoding"):
            message += _NO_FIELDS + sized(decompress(body, run.route.max_response))
        run.exchange.queue(Command.RESPOND, message)

    def list_client_fields(self, added: Fields) -> Fields:
        """Returns the headers for the client. `added` has the headers that the C engine adds."""
        dropped = list(ONLY_FOR_IDEM)
        for name, _ in added:
            if name.lower() != b"set-cookie":
                dropped.append(name.lower())
        return [field for field in self.fields if field[0].lower() not in dropped] + added

    def finish_stream(self, reply: Reply) -> bytes:
        """Returns the stream's remaining bytes for the client.

        Raises unless the C engine has approved the response (Kind.RELEASE). The exception makes the
        server close the connection.
        """
        if reply.kind != Kind.RELEASE:
            raise IdemError(
                reply.code.decode() or "outcome-unknown",
                "a stream was cut off, because the store has not confirmed it as the key's record",
            )
        return self.final_byte
