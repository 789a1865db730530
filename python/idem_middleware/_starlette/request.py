"""The state of one Starlette or FastAPI request, shared by the guard and Idem's middleware."""

import asyncio
import contextlib
import contextvars
import inspect
import weakref
from collections.abc import Awaitable, Callable
from typing import Any

from anyio import CapacityLimiter, to_thread
from starlette.exceptions import HTTPException
from starlette.requests import HTTPConnection
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from .._addresses import refuse_second_worker
from .._advice import advising
from .._exchange import Exchange
from .._http.answers import CLIENT_LEFT, Answer
from .._http.guard import Guard, Patience
from .._http.tracked import HANDLER_FIELDS, BodyCutOffError, BodyTooLargeError
from .._http.waiter import Claim, Head, Snapshot
from .._request_id import current_id
from .._store import Store
from .._uploads import Body
from .._warnings import warn
from .._wire import Command, Fields, Kind, Reply
from .body import RequestBody
from .response import RespondedRequest, Responder
from .routes import list_lifetimes

TRACKED = "idem.tracked"
_MOUNTED_PLACES = 14  # SQLAlchemy's default pool then has one connection left.
# Idem hides these ASGI extensions from a guarded handler, which could use them to send a body that
# Idem cannot record.
_HIDDEN_EXTENSIONS = (
    "http.response.pathsend",
    "http.response.zerocopysend",
    "http.response.trailers",
)
_FAILED_AFTER_RESPONSE = (
    "A request failed in or after its background tasks, so a commit after a dependency's yield "
    "may be missing. Its response was already recorded, and retries get it. "
    'If a dependency commits, write Depends(get_db, scope="function"), '
    "or commit in the route's function."
)

Call = Callable[[Callable[..., Any]], Awaitable[Any]]
"""Calls a function from a guard's options."""

# The reference is weak, because a connection or a task can keep the context for long.
current_tracked: contextvars.ContextVar[Callable[[], "TrackedAsgiRequest | None"]] = (
    contextvars.ContextVar(TRACKED)
)


class AnsweredError(HTTPException):
    """Is raised by the guard's dependency, to skip the endpoint and send Idem's answer."""

    def __init__(self, answer: Answer) -> None:
        # Replace a 5xx status with 200, because Sentry reports each exception that has a 5xx
        # status.
        super().__init__(answer.status if answer.status < 500 else 200, "Idem has answered")
        self.answer = answer


async def call_anyhow(
    function: Callable[..., Any], request: HTTPConnection, limiter: CapacityLimiter | None = None
) -> Any:
    """Calls a function as Starlette calls an endpoint: on a thread, unless it is asynchronous."""
    result = (
        function(request)
        if inspect.iscoroutinefunction(function)
        else await to_thread.run_sync(function, request, limiter=limiter)
    )
    return await result if inspect.isawaitable(result) else result


def find_tracked(request: HTTPConnection) -> "TrackedAsgiRequest":
    tracked = request.scope.get(TRACKED)
    if not isinstance(tracked, TrackedAsgiRequest):
        raise TypeError(
            "idem: this request has not passed Idem's recorder: call install(app, idem)"
        )
    return tracked


def find_loop() -> asyncio.AbstractEventLoop:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        raise RuntimeError(
            "idem: Trio is not supported: run the server or the test with asyncio or uvloop"
        ) from None


def _replace_fields(request: HTTPConnection, fields: Fields) -> bool:
    """Replaces the request's headers, and returns whether request.headers shows the new ones.

    Starlette caches request.headers in a private attribute, which must be cleared.
    """
    cached = request.headers
    request.scope["headers"] = fields
    for name in [name for name, value in vars(request).items() if value is cached]:
        delattr(request, name)
    return request.headers.raw == fields


class TrackedAsgiRequest(RespondedRequest):
    """Wraps ASGI's receive() and send(), and hides a client's disconnect from a guarded handler."""

    def __init__(self, store: Store, scope: Scope, receive: Receive, send: Send) -> None:
        super().__init__(store, scope["method"])
        self._scope = self._own_scope = scope
        self._snapshot = Snapshot(scope, scope.get("state", {}))
        self._own_fields = list(scope["headers"])
        self._send = send
        self._is_mounted = "router" in scope
        self._wait: asyncio.Task[bool] | None = None
        self._body = RequestBody(scope["headers"], receive)
        self.responder = Responder(self, send)
        self._has_returned = False
        self._later_tasks: list[Callable[[], Awaitable[object]]] = []
        self._later_context: contextvars.Context | None = None

    def read_head(self) -> Head:
        scope = self._scope
        path = scope.get("raw_path") or scope["path"].encode()
        query = scope.get("query_string")
        client = scope.get("client")
        target = path + b"?" + query if query and b"?" not in path else path
        return Head(
            target,
            list(scope["headers"]),
            client[0].encode() if client else b"",
        )

    def describe_response(self, response: Any) -> Answer:
        if not isinstance(response, Response) or not hasattr(response, "body"):
            raise TypeError(
                'idem: ask() must return a Response with a whole body, "not-executed" or None'
            )
        return Answer(response.status_code, response.raw_headers, bytes(response.body))

    def count_places(self, patience: Patience) -> int | None:
        """In a mounted application, a waiter is still inside the outer one's middleware.

        That middleware may hold a connection, if the route shows signs of using a database.
        """
        if self._is_mounted and (self.has_transaction or self._list_lifetimes()):
            return _MOUNTED_PLACES
        return None

    def name_session_cookie(self) -> str:
        return "session"  # the default of Starlette's middleware, and of starsessions

    def rewind(self, body: Body) -> None:
        self._snapshot.restore()
        self._scope = self._own_scope
        self._scope.update({TRACKED: self, "headers": self._own_fields})
        self._body.rewind(body)
        self.responder = Responder(self, self._send)

    async def receive(self) -> Message:
        unread = self._body.take_unread()
        if unread or self.responder.has_client:
            message = unread or await self._body.receive(self.body_limit)
            if message["type"] != "http.disconnect" or not self.run:
                return message
            self.responder.lose_client()
        await self.responder.find_closing().wait()
        return {"type": "http.disconnect"}

    async def read_ahead(self) -> None:
        """Reads the body, up to the largest size that a guard accepts.

        If the body is too large or cut off, the guard reports that later.
        """
        with contextlib.suppress(BodyTooLargeError, BodyCutOffError):
            await self._body.read(self.body_limit)

    # ---- at the guard ----

    def enter(self, guard: Guard, has_transaction: bool) -> bool:
        """Returns whether this guard must try to claim a key.

        An earlier guard of the request makes that unnecessary only if it has claimed a key or has
        answered.
        """
        if self.run or self.answer:
            return False
        if (
            self.is_guarded
            and self.method not in guard.find_route(self.store, has_transaction).methods
        ):
            # Keep the earlier guard's route, which is needed to report a request without a key.
            return False
        return super().enter(guard, has_transaction)

    async def claim(self, guard: Guard, request: HTTPConnection, call: Call) -> None:
        """Claims the request's key. Afterwards, run the handler unless self.answer is set."""
        loop = find_loop()
        # Middleware may have replaced the ASGI scope with a changed copy.
        self._scope = request.scope
        head, key = self.read_head(), guard.find_key and await call(guard.find_key)
        if self.needs_claim(guard, head, key):
            refuse_second_worker(self.store, self._scope)
            await self._ask_driver(guard, head, key, call)
        # The request was cancelled and has ended, but its thread still runs. Do not start the
        # handler, because nothing would record its work.
        if self._has_returned and self.run:
            self.abandon()
            self.run, self.answer = None, CLIENT_LEFT
        if self.answer:
            return
        if self.run:
            self._body.drop_copy()
            self.run.exchange.watch_time(
                lambda reply: loop.call_soon_threadsafe(self.responder.take_time, self.route, reply)
            )
            if extensions := request.scope.get("extensions"):
                for name in _HIDDEN_EXTENSIONS:
                    extensions.pop(name, None)
        fields = [field for field in head.fields if field[0] not in HANDLER_FIELDS]
        fields += self.start_handler()
        if not _replace_fields(request, fields):
            if self.run:
                self.run.errors_are_harmless = True  # The handler will not be called.
            raise RuntimeError(
                "idem: this version of Starlette would show a client's "
                "Idempotency-Claim to the handler: upgrade Idem"
            )

    async def _ask_driver(self, guard: Guard, head: Head, key: object, call: Call) -> None:
        caller = guard.find_caller and await call(guard.find_caller)
        if waiter := self.find_waiter(guard):
            if verdict := self.resume(waiter, key, caller):
                verdict = await self._answer_questions(guard, call, waiter.exchange, verdict)
                self.take_verdict(waiter.exchange, verdict)
            return
        self.former_caller = guard.find_former_caller and await call(guard.find_former_caller)
        try:
            claim = Claim(guard, head, key, caller, await self._body.read(self.route.max_body))
        except (BodyTooLargeError, BodyCutOffError) as error:
            self.refuse_body(error)
            return
        exchange = self.begin(claim)
        verdict = await self._answer_questions(guard, call, exchange, await exchange.wait_async())
        if self._has_returned or not self.begin_wait(claim, exchange, verdict):
            self.take_verdict(exchange, verdict)

    async def _answer_questions(
        self, guard: Guard, call: Call, exchange: Exchange, reply: Reply
    ) -> Reply:
        """Calls ask() if the reply demands it, and returns the verdict."""
        while reply.kind == Kind.ASK and guard.ask:
            asking = asyncio.ensure_future(call(guard.ask))
            await asyncio.wait([asking])
            self.answer_question(exchange, asking.result)
            reply = await exchange.wait_async()
        return reply

    def _list_lifetimes(self) -> set[str]:
        with advising(self.store.route, "tell whether a dependency yields"):
            return list_lifetimes(self._scope)
        return {"request"}  # After an error, assume that a dependency yields.

    # ---- at the recorder ----

    async def serve(self, app: ASGIApp) -> None:
        try:
            await self._respond(app)
            if self._later_context is not None:
                await self._later_context.run(asyncio.create_task, self._run_later_tasks())
        finally:
            self._body.drop_unread()

    async def _respond(self, app: ASGIApp) -> None:
        """Runs the application, and holds a guarded response back until the application returns.

        Until then, a dependency's commit after its yield can still fail.
        """
        token = current_tracked.set(weakref.ref(self))
        id_token = current_id.set(self.id)
        try:
            try:
                await self._call(app)
            except Exception:
                if self._wait:  # A failed background task must not cost a waiter its replay.
                    await self._wait
                raise
            if self._wait and not await self._wait:
                self.begin_second_pass()
                await self._call(app)
        finally:
            if self._wait:
                self._wait.cancel()
            self._has_returned = True
            self.abandon()
            self._body.drop_copy()
            # Break the reference cycle, since a task can refer to the request.
            self.responder.background = None
            self._scope.pop(TRACKED, None)
            self._own_scope.pop(TRACKED, None)
            current_tracked.reset(token)
            current_id.reset(id_token)

    async def _call(self, app: ASGIApp) -> None:
        try:
            await app(self._scope, self.receive, self.responder.send)
        except Exception as error:
            has_ended = self.responder.has_ended_before_tasks()
            if has_ended and "request" in self._list_lifetimes():
                warn(self.route, "wrong-form", _FAILED_AFTER_RESPONSE)
            if self.run:
                await self.responder.fail(self.run, error)
            raise
        if self.run:
            await self.responder.finish(self.run)

    def wait_beside_application(self, exchange: Exchange, status: int, fields: Fields) -> None:
        self._wait = asyncio.create_task(self._send_after_wait(exchange, status, fields))

    async def _send_after_wait(self, exchange: Exchange, status: int, fields: Fields) -> bool:
        """Returns False if a second pass must follow. The wait ends early if the client leaves."""

        async def leave_with_client() -> None:
            await self._body.wait_for_disconnect()
            exchange.send(Command.LEAVE)

        departure = asyncio.create_task(leave_with_client())
        try:
            verdict = await exchange.wait_async()
        finally:
            departure.cancel()
        if answer := self.end_wait(verdict, status, fields):
            await self.responder.send_answer(answer)
        return answer is not None

    def postpone(self, task: Callable[[], Awaitable[object]]) -> None:
        """Runs a task after the response.

        It keeps the present context variables, such as a tenant from middleware.
        """
        self._later_context = contextvars.copy_context()
        self._later_tasks.append(task)

    async def _run_later_tasks(self) -> None:
        for task in self._later_tasks:
            await task()
