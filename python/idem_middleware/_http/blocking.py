"""What Django and Flask share.

Their requests have the form of WSGI, and their guards and streams block their thread.
"""

import abc
import codecs
import contextlib
import functools
import io
import re
from collections.abc import Callable, Iterator, Mapping, MutableMapping
from typing import IO, Any

from .._exchange import Exchange
from .._request_id import current_id
from .._store import Store
from .._uploads import Body
from .._warnings import warn
from .._wire import Command, Fields, Kind, Reply, find_field
from .body_copy import BodyCopy, is_large, open_body
from .guard import Guard, Patience
from .places import count_spare_threads, note_thread
from .recording import ResponseRecording
from .tracked import HANDLER_FIELDS, BodyCutOffError, BodyTooLargeError, TrackedRequest
from .waiter import Claim

type Call = Callable[[Callable[..., Any]], Any]

CHUNK_BYTES = 64 * 1024
_WAIVED = (
    "A request without a key has passed a guard that requires one, "
    "because an outer guard does not require one. "
    "Give the option required the same value in both guards."
)
_QUOTED = re.compile(rb'"(?:[^"\\]|\\.)*"')
# These servers strip a header with str.strip(), which takes the bytes 0x85 and 0xA0 for spaces.
# WSGIServer is wsgiref, and so also Django's runserver.
_CUTTING_SERVER = re.compile(r"WSGIServer\b|gevent/|gunicorn/(1\d|2[01])\.")
_CONTROL_CHARACTER = "\x7f"  # The C engine refuses a key that has one.


def encode(text: str) -> bytes:
    """Encodes as Latin-1, or else as UTF-8, because test clients allow other characters."""
    try:
        return text.encode("latin-1")
    except UnicodeEncodeError:
        return text.encode()


def decode_fields(fields: Fields) -> list[tuple[str, str]]:
    return [(name.decode("latin-1"), value.decode("latin-1")) for name, value in fields]


def _may_be_cut(environ: Mapping[str, Any], value: bytes) -> bool:
    """Tells whether the server may have cut a last character, which makes "à" and "Å" equal."""
    if value.isascii() or not _CUTTING_SERVER.match(environ.get("SERVER_SOFTWARE", "")):
        return False
    decoder = codecs.getincrementaldecoder("utf-8")()
    try:
        decoder.decode(value)
    except UnicodeDecodeError:
        return False
    unfinished, _ = decoder.getstate()
    return bool(unfinished)


def _spoil_if_cut(environ: Mapping[str, Any], key: object) -> object:
    """Makes the C engine refuse a result of key() with a header that the server may have cut."""
    parts = key if isinstance(key, tuple | list) else [key]
    texts = [part for part in parts if isinstance(part, str) and not part.isascii()]
    is_cut = any(
        variable.startswith("HTTP_") and value in text and _may_be_cut(environ, encode(value))
        for text in texts
        for variable, value in environ.items()
        if isinstance(value, str)
    )
    return _CONTROL_CHARACTER if is_cut else key


def list_request_fields(environ: Mapping[str, Any], key_header: bytes) -> Fields:
    fields = []
    for variable, text in environ.items():
        is_field = variable.startswith("HTTP_") or (
            variable in ("CONTENT_TYPE", "CONTENT_LENGTH")
            and text
            and f"HTTP_{variable}" not in environ
        )
        if is_field and isinstance(text, str):
            name = encode(variable.removeprefix("HTTP_")).replace(b"_", b"-").lower()
            value = encode(text)
            if name == key_header and _may_be_cut(environ, value):
                value += _CONTROL_CHARACTER.encode()
            # The server joins repeated headers with commas. The C engine detects a repeated key
            # header in the form "a, a", but not in the form "a, b". So if the values differ, list
            # the header twice.
            is_repeated = (
                name == key_header
                and len({line.strip() for line in _QUOTED.sub(b"", value).split(b",")}) > 1
            )
            fields += [(name, value)] * (2 if is_repeated else 1)
    return fields


class Tap(io.IOBase):
    """Wraps a request's body, so that both the application and the guard can read all of it.

    It keeps a copy of what the application reads before the guard runs. The application can also
    still read the bytes that the guard has read.
    """

    def __init__(self, source: Any, length: int | None, tracked: TrackedRequest) -> None:
        """Without a length, the source ends by itself."""
        self._source, self._length, self._limit = source, length, tracked.body_limit
        self._size = 0
        self._copy: BodyCopy | None = BodyCopy()
        self._read_ahead: IO[bytes] = io.BytesIO()
        """What the guard has read before the application."""
        self._has_read_ahead = False

    def rewind(self, body: Body) -> None:
        """Lets the application read the whole body again, once the source has ended."""
        self._size = self._length = len(body)
        self._read_ahead, self._has_read_ahead = open_body(body, 0), True

    def _take(self, data: bytes) -> bytes:
        self._size += len(data)
        known_size = max(self._size, self._length or 0)
        if self._copy is not None and known_size <= max(self._limit, Guard.largest_body):
            self._copy.append(data)
        return data

    def drop_copy(self) -> None:
        """The application can still read what the guard has read before it."""
        if self._copy is not None:
            self._copy.is_read_once = True
        self._copy = None

    @property
    def may_have_file(self) -> bool:
        """Whether drop_unread() is needed."""
        return self._has_read_ahead and is_large(self._size)

    def drop_unread(self) -> None:
        """Lets the copy's file close. Call it when the application has ended with the request."""
        self._copy, self._read_ahead = None, io.BytesIO()

    def _read_source(self, method: Callable[..., bytes], size: int | None) -> bytes:
        if self._length is not None:
            size = (
                self._length - self._size
                if size is None or size < 0
                else min(size, self._length - self._size)
            )
        return (
            b"" if size == 0 else self._take(method() if size is None or size < 0 else method(size))
        )

    def read(self, size: int | None = -1) -> bytes:
        if size is None or size < 0:
            return self._read_ahead.read() + self._read_source(self._source.read, None)
        return self._read_ahead.read(size) or self._read_source(self._source.read, size)

    def readline(self, size: int | None = -1) -> bytes:
        line = self._read_ahead.readline(-1 if size is None else size)
        return line or self._read_source(self._source.readline, size)

    def readinto(self, buffer: Any) -> int:
        data = self.read(len(buffer))
        buffer[: len(data)] = data
        return len(data)

    def readable(self) -> bool:
        return True

    def close(self) -> None:
        """Does nothing, because the source stream belongs to the server."""

    def read_whole(self, limit: int) -> Body:
        copy, position = self._copy, self._size
        if copy is None or (self._length or 0) > limit:
            raise BodyTooLargeError
        self._copy = None  # The loop keeps each chunk itself, even one beyond the limit.
        try:
            while self._size <= limit and (
                chunk := self._read_source(self._source.read, CHUNK_BYTES)
            ):
                copy.append(chunk)
        except OSError as error:
            raise BodyCutOffError from error
        finally:
            if self._size > position:
                self._read_ahead, self._has_read_ahead = open_body(copy, position), True
        if self._size > min(limit, len(copy)):
            raise BodyTooLargeError
        if self._size < (self._length or 0):  # gunicorn raises no error if an upload is cut off.
            raise BodyCutOffError
        self._copy = copy  # An inner guard may need it too.
        return copy


class TrackedBlockingRequest(TrackedRequest):
    tap: Tap | None

    def __init__(self, store: Store, environ: MutableMapping[str, Any]) -> None:
        super().__init__(store, environ["REQUEST_METHOD"].upper())
        self.environ = environ
        self._is_watching = False
        self._has_met_guard = False

    @abc.abstractmethod
    def read_body(self, limit: int) -> Body: ...

    @abc.abstractmethod
    def is_success(self, result: Any) -> bool:
        """Tells whether a view's result, which need not be a response yet, is a success."""

    def is_covered(self, needs_transaction: bool) -> bool:
        """Tells whether an outer guard has claimed a key, and so covers this view too.

        That happens when a guarded view calls another, as through super().
        """
        if self.run and needs_transaction and not self.has_transaction:
            raise TypeError(
                "idem: a guard with a transaction is nested in a guard without one: "
                "give the option transaction to the outer guard"
            )
        return self.run is not None

    def is_open_to(self, guard: Guard, has_transaction: bool) -> bool:
        """Returns whether this guard should try to claim a key for the request.

        It should if it guards the request's method, and no earlier guard has claimed or answered.
        """
        if self.is_guarded and not self._is_keyless and self.route.values["store_error"] == "pass":
            # With store_error="pass", an outer guard has let the request through. Do not claim
            # again.
            return False
        return (
            not self.run
            and not self.answer
            and self.method in guard.find_route(self.store, has_transaction).methods
        )

    @contextlib.contextmanager
    def watch(self, *, may_overlap: bool = False) -> Iterator[Callable[[Any], Any]]:
        """Saves a view's exception in self.run, and yields a function to call with its result.

        If a guarded view calls another, only the outer view is watched. With may_overlap, which is
        for asynchronous views, each view is watched.
        """
        if self._is_watching:
            yield lambda result: result
            return
        self._is_watching = self.run is not None and not may_overlap
        self.id.has_passed_guard = True
        token = current_id.set(self.id)
        try:
            yield self._note_result
        except Exception as error:
            if self.run:
                self.run.error = error
            raise
        finally:
            self._is_watching = False
            current_id.reset(token)

    def _note_result(self, result: Any) -> Any:
        if self.run:
            self.run.has_succeeded |= self.is_success(result)
        return result

    def claim(self, guard: Guard, call: Call) -> None:
        """Tries to claim a key, unless the request may pass without one.

        call(f) invokes f, which is a callback from the guard's options, such as user().
        """
        if self.environ.get("wsgi.multiprocess") and (
            "SERVER_SOFTWARE" in self.environ or "uwsgi.version" in self.environ
        ):
            # wsgi.multiprocess alone is not enough, because Django's test client sets it too.
            self.store.refuse_replicas()
        head = self.read_head()
        key = guard.find_key and _spoil_if_cut(self.environ, call(guard.find_key))
        is_inner, self._has_met_guard = self._has_met_guard, True
        if is_inner and not self.route.has_contract:
            found = key if guard.find_key else find_field(head.fields, self.route.key_header)
            if found is None:  # The outer guard has decided that the request needs no key.
                if self.route.methods[self.method].needs_exchange:
                    warn(self.route, "option-ignored", _WAIVED)
                return
        if not self.needs_claim(guard, head, key):
            return
        caller = guard.find_caller and call(guard.find_caller)
        if waiter := self.find_waiter(guard):
            if verdict := self.resume(waiter, key, caller):
                verdict = self._answer_questions(guard, call, waiter.exchange, verdict)
                self.take_verdict(waiter.exchange, verdict)
            return
        self.former_caller = guard.find_former_caller and call(guard.find_former_caller)
        try:
            claim = Claim(guard, head, key, caller, self.read_body(self.route.max_body))
        except (BodyTooLargeError, BodyCutOffError) as error:
            self.refuse_body(error)
            return
        note_thread()
        exchange = self.begin(claim)
        verdict = self._answer_questions(guard, call, exchange, exchange.wait())
        if not self.begin_wait(claim, exchange, verdict):
            self.take_verdict(exchange, verdict)

    def _answer_questions(
        self, guard: Guard, call: Call, exchange: Exchange, reply: Reply
    ) -> Reply:
        """Calls ask() if the reply demands it, and returns the verdict."""
        while reply.kind == Kind.ASK and guard.ask:
            self.answer_question(exchange, functools.partial(call, guard.ask))
            reply = exchange.wait()
        return reply

    def count_places(self, patience: Patience) -> int | None:
        """A waiter occupies its thread. Only the default wait has a limit."""
        if not patience.is_default:
            return None
        return count_spare_threads() if self.environ.get("wsgi.multithread") else 0

    def begin_second_pass(self) -> None:
        self._has_met_guard = False
        super().begin_second_pass()

    def tell_handler(self) -> None:
        if self.run and self.tap:
            self.tap.drop_copy()
        fields = dict(self.start_handler())
        for name in HANDLER_FIELDS:
            variable = "HTTP_" + name.decode().upper().replace("-", "_")
            self.environ.pop(variable, None)
            if name in fields:
                self.environ[variable] = fields[name].decode("latin-1")


class Stream:
    """Sends a streamed body to the client while it is recorded.

    If the client leaves, close() reads the rest, for at most the time in the option linger.
    """

    def __init__(
        self,
        recording: ResponseRecording,
        chunks: Iterator[bytes],
        close_source: Callable[[], object],
    ) -> None:
        self._recording, self._chunks, self._close_source = recording, chunks, close_source
        self._rest = memoryview(b"")  # the unsent part of the current chunk
        self._exchange = recording.run.exchange
        self._has_ended = False

    def __iter__(self) -> Iterator[bytes]:
        return self

    def __next__(self) -> bytes:
        if self._has_ended:
            raise StopIteration
        try:
            chunk = self._take_piece()
        except BaseException:
            self._end(is_whole=False)
            raise
        if chunk is not None and not self._exchange.has_ended:
            return self._recording.pass_on(chunk)
        self._end(is_whole=chunk is None)
        return self._recording.finish_stream(self._exchange.wait())

    def _take_piece(self) -> bytes | None:
        """Returns the next piece of the body, or None at the end.

        Large chunks are split, so that the handler's timeout keeps restarting while a slow client
        reads.
        """
        if not self._rest:
            try:
                self._rest = memoryview(next(self._chunks))
            except StopIteration:
                return None
        piece, self._rest = self._rest[:CHUNK_BYTES], self._rest[CHUNK_BYTES:]
        return bytes(piece)

    def _end(self, is_whole: bool) -> None:
        self._has_ended = True
        self._recording.respond(is_whole)
        self._exchange.wait()

    def close(self) -> None:
        try:
            if not self._has_ended:
                self._linger()
        finally:
            self._close_source()

    def _linger(self) -> None:
        self._exchange.send(Command.LINGER)
        self._recording.keep(bytes(self._rest))
        is_whole = False
        try:
            for chunk in self._chunks:
                if self._exchange.must_close or self._exchange.has_ended:
                    break
                self._recording.keep(chunk)
            else:
                is_whole = True
        finally:
            self._end(is_whole)
