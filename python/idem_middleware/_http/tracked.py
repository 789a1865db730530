"""The state of one request, from its arrival until the engine has decided what to do with it."""

import abc
import contextvars
import time
from collections.abc import Callable
from typing import Any, Final

from .._exchange import Exchange
from .._request_id import RequestId
from .._route import ANY_TRUST, VERIFIED, Identity, Route
from .._rules import NO_NAME, encode_name
from .._store import Store
from .._uploads import Body
from .._warnings import warn_by_row
from .._wire import Command, Fields, Kind, Reply, encode_fields, find_field, frame, number, sized
from .answers import BODY_CUT_OFF, Answer, complete_after_wait, read_answer
from .coding import UNPACKED_MAX, decompress
from .guard import Guard, Patience
from .places import take_place
from .recording import HandlerRun, ResponseRecording
from .waiter import Claim, Head, Waiter

# Request headers that Idem sets for the handler, as the gateway does for its backend. A client's
# own values for these headers are dropped.
HANDLER_FIELDS: Final = b"idempotency-attempt", b"idempotency-claim", b"idempotency-rollback"


class BodyTooLargeError(Exception):
    pass


class BodyCutOffError(Exception):
    pass


class TrackedRequest(abc.ABC):
    """The state of one request, which the guard and the recorder share.

    After a guard has decided, run is set if the handler's response must be recorded, and answer is
    set if Idem answers itself. Neither is set if the request passes unguarded.
    """

    route: Route
    """The settings of the guard that handles this request."""

    def __init__(self, store: Store, method: str) -> None:
        self.store, self.method = store, method
        self.id = RequestId()
        self._arrived_ns = time.time_ns()
        self.is_guarded = False
        self.has_transaction = False
        self.verdict: Reply | None = None
        """The C engine's reply Kind.EXECUTE. It is set together with self.run."""
        self.run: HandlerRun | None = None
        self.answer: Answer | None = None
        self._exchange: Exchange | None = None
        self._waiter: Waiter | None = None
        self._has_waited = False
        self._is_keyless = False
        self._has_outer = False
        self.former_caller: object = None
        self._owes_result = False
        self._hook_context: contextvars.Context | None = None

    @abc.abstractmethod
    def read_head(self) -> Head: ...

    @abc.abstractmethod
    def describe_response(self, response: Any) -> Answer:
        """Converts the response that the callback ask() has returned."""

    @abc.abstractmethod
    def count_places(self, patience: Patience) -> int | None:
        """Returns how many duplicates may wait in this process, or None for any number."""

    @abc.abstractmethod
    def name_session_cookie(self) -> str: ...

    @abc.abstractmethod
    def rewind(self, body: Body) -> None:
        """Undoes what the application has done to the request, for a waiter's second pass."""

    @property
    def body_limit(self) -> int:
        """The largest body that any guard accepts."""
        return max(Guard.largest_body, self.store.route.max_body)

    # ---- at the guard, in this order ----

    def enter(self, guard: Guard, has_transaction: bool) -> bool:
        """Returns whether the guard takes requests with this method."""
        self.route = guard.find_route(self.store, has_transaction)
        self.is_guarded = self.method in self.route.methods
        self.has_transaction = has_transaction
        self.id.has_passed_guard |= not self.is_guarded
        return self.is_guarded

    def needs_claim(self, guard: Guard, head: Head, key: object) -> bool:
        if guard.find_key:
            has_key = key is not None or self.find_waiter(guard) is not None
        else:
            has_key = find_field(head.fields, self.route.key_header) is not None
        self._is_keyless = not has_key and not self.route.methods[self.method].needs_exchange
        # Look now, because the guard removes this header before the handler runs.
        self._has_outer |= find_field(head.fields, b"idempotency-attempt") is not None
        self._owes_result = True
        # Keep the context variables for the callback on_result, because the framework may have
        # reset them by the time the result is known.
        if self.store.on_result:
            self._hook_context = contextvars.copy_context()
        return not self._is_keyless

    def refuse_body(self, error: BodyTooLargeError | BodyCutOffError) -> None:
        self.answer = (
            BODY_CUT_OFF
            if isinstance(error, BodyCutOffError)
            else read_answer(self.route, self.route.too_large)
        )
        self._report_result()

    def begin(self, claim: Claim) -> Exchange:
        guard, head, key, caller, body = claim
        route, fields = self.route, head.fields
        if guard.find_key:
            fields = [field for field in fields if field[0] != route.key_header]
        line = b"%s %s" % (self.method.encode(), head.target)
        key_name = NO_NAME if key is None else encode_name("the result of key()", key)
        source = "the result of user()" if guard.is_verified else "the result of scope()"
        scope = encode_name(source, caller) if guard.find_caller else NO_NAME
        peer = head.peer if route.has_contract else b""
        identity = Identity(line, key_name, scope, guard.is_verified, peer, fields)
        if route.has_contract:
            identity = identity._replace(arrived_ms=self._arrived_ns // 1_000_000)
        if guard.find_former_caller:
            former_name = encode_name("the former caller", self.former_caller)
            former_trust = VERIFIED if guard.was_verified else ANY_TRUST
            identity = identity._replace(former_scope=former_name + former_trust)
        is_packed = (
            route.has_contract
            and len(body) <= UNPACKED_MAX
            and find_field(fields, b"content-encoding")
        )
        self._exchange = exchange = Exchange(self.store.connect(), route)
        exchange.begin(identity, body, decompress(body[:], UNPACKED_MAX) if is_packed else None)
        return exchange

    def answer_question(self, exchange: Exchange, find: Callable[[], object]) -> None:
        """Tells the C engine the result of the callback ask().

        find() returns that result, or raises the callback's exception.
        """
        try:
            found = find()
            if found is None or isinstance(found, str):
                if found not in (None, "not-executed"):
                    raise TypeError('idem: ask() must return a response, "not-executed" or None')
                exchange.queue(Command.RETRY if found else Command.RESPOND)
            else:
                ResponseRecording.of_answer(
                    HandlerRun(self.route, exchange), self.describe_response(found)
                ).respond()
        except Exception as error:
            warn_by_row(self.route, "ASK_THREW", error=error)
            exchange.queue(Command.RESPOND)

    def take_verdict(self, exchange: Exchange, verdict: Reply) -> None:
        if verdict.kind in (Kind.EXECUTE, Kind.PASS):
            given_id = find_field(verdict.fields, b"request-id")
            self.id.text = given_id.decode() if given_id else self.id.text
        if verdict.kind == Kind.EXECUTE:
            self.verdict = verdict
            exchange.on_end = self._report_result
            if self.store.is_memory:
                # Drop the reply's field "schema". A transaction that gets no schema writes no
                # record.
                verdict.fields = []
            self.run = HandlerRun(
                self.route,
                exchange,
                has_plain_transaction=self.has_transaction and self.store.is_memory,
            )
        elif verdict.kind == Kind.PASS:
            self._is_keyless = verdict.reason == b"keyless"
        elif verdict.code == b"name-invalid":
            raise ValueError(f"idem: {verdict.body.decode(errors='replace')}")
        else:
            self.answer = read_answer(self.route, verdict)
            self._report_result()

    def start_handler(self) -> Fields:
        """Marks the handler as started, and returns the HANDLER_FIELDS for its request.

        From now on, only the handler's response can release the key.
        """
        self.id.has_passed_guard = True
        if not self.run or not (verdict := self.verdict):
            return []
        self.run.exchange.has_started = True
        claim = (b"", b"") if self.store.is_memory else (verdict.body, verdict.reason)
        values = b"%d" % verdict.attempt, *claim
        return [field for field in zip(HANDLER_FIELDS, values, strict=True) if field[1]]

    def note_commit(self, has_committed: bool) -> None:
        if self.run:
            self.run.has_committed = has_committed

    # ---- a duplicate that waits, as waiter.py describes ----

    def begin_wait(self, claim: Claim, first_exchange: Exchange, verdict: Reply) -> bool:
        """Returns False unless this is a duplicate that may wait. Then call take_verdict().

        The engine begins to wait now, so that slow middleware cannot outlast a form's window.
        """
        if verdict.code != b"in-progress" or self._has_waited:
            return False
        patience = claim.guard.find_patience(self.store, self.has_transaction)
        places = 0 if patience.route.values["wait"] == "0" else self.count_places(patience)
        place = take_place(verdict.id, places) if places else None
        if places is not None and not place:
            return False
        self.route, self._has_waited = patience.route, True
        exchange = self.begin(claim)
        exchange.wake()
        session_cookie = self.name_session_cookie().encode()
        self._waiter = Waiter(
            claim, first_exchange, verdict, self.route, exchange, place, session_cookie
        )
        if place:
            place.occupy(exchange)
        # Without the error's other headers, all that the response has later are the middleware's.
        media_type = [field for field in verdict.fields if field[0].lower() == b"content-type"]
        self.answer = Answer(verdict.status, media_type, verdict.body)
        return True

    @property
    def waiting(self) -> Exchange | None:
        """The exchange whose reply the recorder must give to end_wait(), in place of a response."""
        waiter = self._waiter
        return waiter.exchange if waiter and not waiter.verdict and self.answer else None

    def _get_waiter(self) -> Waiter:
        if not self._waiter:
            raise RuntimeError("idem: this request does not wait")
        return self._waiter

    def end_wait(self, verdict: Reply, status: int, fields: Fields) -> Answer | None:
        """Returns the client's response, or None if begin_second_pass() must follow.

        status and fields are what the middleware has made of the error in-progress. Another 4xx may
        be a refusal, so that middleware then gets to see a replay too.
        """
        waiter = self._get_waiter()
        waiter.end(verdict, fields)
        may_be_refused = status != waiter.in_progress.status and 400 <= status < 500
        if verdict.kind == Kind.FAIL and not verdict.code:  # the reply to Command.LEAVE
            self._give_up_wait(waiter)
        elif verdict.kind in (Kind.REPLACE, Kind.FAIL) and not may_be_refused:
            self._answer_waiter(waiter, waiter.exchange, verdict)
        else:
            return None
        return self.answer

    def begin_second_pass(self) -> None:
        """Call the application again next, and check_second_pass() with its status."""
        self.answer = None
        self.is_guarded = self.has_transaction = self.id.has_passed_guard = False
        self.rewind(self._get_waiter().claim.body)

    def find_waiter(self, guard: Guard) -> Waiter | None:
        """Returns the waiter if it is back at its guard, in its second pass."""
        return self._waiter if self._waiter and self._waiter.claim.guard is guard else None

    def resume(self, waiter: Waiter, key: object, caller: object) -> Reply | None:
        """Returns the reply of waiter.exchange, or sets self.answer if that no longer applies."""
        if waiter.has_lapsed or not waiter.still_fits(key, caller):
            self._give_up_wait(waiter)
            return None
        self.route, self._waiter = waiter.route, None
        return waiter.verdict

    def check_second_pass(self, status: int) -> None:
        """Asks for a retry if the second pass was refused before its guard.

        The first pass was admitted, and may have used up something, such as a signature's nonce.
        """
        if self._waiter and not self.run and not self.answer and 400 <= status < 500:
            self.is_guarded = True
            self._give_up_wait(self._waiter)

    def _give_up_wait(self, waiter: Waiter) -> None:
        self._answer_waiter(waiter, waiter.first_exchange, waiter.in_progress)

    def _answer_waiter(self, waiter: Waiter, exchange: Exchange, verdict: Reply) -> None:
        self.drop_waiter()
        self._exchange = exchange
        self.take_verdict(exchange, verdict)
        if self.answer:
            self.answer = complete_after_wait(self.answer, waiter.fields)

    def drop_waiter(self) -> None:
        """Ends a wait, and releases a key whose guard the second pass has not reached."""
        waiter, self._waiter = self._waiter, None
        if waiter:
            waiter.leave_place()
            waiter.exchange.abandon()

    # ---- at the recorder ----

    @property
    def hides_outcome(self) -> bool:
        """Whether a response that is not recorded must lose the header Idempotency-Outcome.

        A gateway in front needs that header if it guards the request, or asks about a doubt.
        """
        return self.is_guarded and not self._has_outer

    def pass_unguarded(self, status: int) -> None:
        """Reports a request whose response is not recorded."""
        self.drop_waiter()
        self._report_result()
        if self._is_keyless and not self.route.methods[self.method].is_optional:
            head = self.read_head()
            line = b"%s %s" % (self.method.encode(), head.target)
            channel = self.store.connect()
            channel.queue(
                frame(
                    Command.KEYLESS,
                    0,
                    self.route.encoded + number(status) + sized(line) + encode_fields(head.fields),
                )
            )
            channel.wake()

    def _report_result(self) -> None:
        """Counts the request's result, and calls the callback on_result.

        It does so only once, and only for a request that a guard has handled.
        """
        if not self._owes_result:
            return
        self._owes_result = False
        if self._exchange:
            self._exchange.on_end = None  # Break the reference cycle.
            result, last = self._exchange.read_result()
        else:
            result, last = "bypass" if self._is_keyless else "none", None
        self.store.counters.requests[result] += 1
        context, self._hook_context = self._hook_context, None
        if context is not None:
            path = self.read_head().target.partition(b"?")[0].decode(errors="replace")
            context.run(
                self.store.call_hook, self.route, result, last, method=self.method, path=path
            )

    def abandon(self) -> None:
        """Ends the request in the engine, if it has not ended normally.

        The key is released, or is in doubt if the handler had started.
        """
        self.drop_waiter()
        if self._exchange:
            self._exchange.watch_time(None)  # Break the reference cycle through the callback.
            self._exchange.abandon()
        self._report_result()
