#!/usr/bin/python3
"""Judges the history of a chaos run by the promises of docs/reference/guarantees.md and docs/guides/double-submit.md.

Usage: checker.py HISTORY [KEY]     with KEY, it prints that key's events and the faults instead

A history has one JSON object per line. All times come from one monotonic clock. The types of events are:

    request    what a client sent and got. "ending" says how the transfer ended, "execution" whose response it was, and "code" which
               of Idem's own answers. "worker" and "result" come from the access log, and are null if the worker died first.
               "late": its location has a short timeout, and listens for late responses.
               A key named "form-..." was not sent, and stands for a visit. "session": the execution whose cookie the visitor sent, or 0.
               "cookie": the one that it got.
    execution  what the backend got. It has an effect unless its status is 400 (refused) or 429 (not executed). "sent": the backend wrote
               its whole response. "cut": when a fault broke its connection, or false.
    write      what an operator sent to the admin API, for a key named "case-...". Its "kind" is "truthful", or a mistake: "stale" (an old ETag),
               "blind" (no ETag), "needless" (the key is done) or "premature" (its lease is valid until "lease_end").
    purge      a run of `idem purge --orphans`, with its exit "status" and the "text" that it printed.
    fault      lasts until the store is repaired and all gateways serve again. It has no "gateway" if it hit the store or the machine.
    trouble    a crash, a gateway that did not recover, or a failure of the test itself.
    run        the store, the seed and the kinds of faults that were to happen.
"""
import collections
import itertools
import json
import signal
import sys

LEASE = 3
FORM_LEASE = 10  # of a request without a key
WINDOW = 5  # of the contract double-submit
FORM_DOUBT = 15 * 60  # how long a lost answer blocks its form
TICK = 0.001  # stores count whole milliseconds, so a lease can end that much earlier
TIMEOUT = 1  # of the store
READ_TIMEOUT = 0.3  # of the backend, for "late" requests
RECOVERY = 1  # of a gateway, after the store's return
STALL = 0.7  # a longer delay of the machine is written down as a fault
NEVER = float("inf")
FEWEST_REQUESTS = 300
# The statuses of a write. None means that the connection failed.
ACCEPTED, UNCONFIRMED, REFUSED, FAILED = (200, 204), (504, None), (404, 409, 412, 428), (503, 507)
PURGED, STORE_UNUSABLE = 0, 3  # exit statuses
# For each promise, the situation that puts it to the test. A run without one has not proved that promise.
PROMISES = {
    "1": ("At most one request is executed", "executed keys that were retried"),
    "2": ("Every retry gets the same response", "replays compared"),
    "streams": ("A stream is replayed whole", "replays of streams compared"),
    "3": ("A key serves one request", "other bodies refused"),
    "4": ("A key serves one caller", "keys executed for several callers"),
    "renewed": ("A new credential executes nothing twice", "retries that got caller-changed"),
    "access": ("A replay must pass access control", "retries denied"),
    "5": ("An execution outlives its client", "responses replayed after a hang-up"),
    "6": ("A stale execution never wins", "live executions taken over"),
    "7": ("Doubt is reported", "keys left in doubt"),
    "8": ("A correctable error does not use up a key", "corrected requests"),
    "late": ("A late response is recorded", "responses replayed after a 504"),
    "PUT": ("An operator's response is replayed", "responses recorded by operators"),
    "DELETE": ("An operator's release frees the key", "keys released by operators"),
    "stale": ("A write needs the current ETag", "stale or blind writes refused"),
    "premature": ("A write spares running and finished keys", "premature or needless writes refused"),
    "click": ("A double submit is executed once", "second clicks replayed"),
    "session": ("A renewed session is the same user", "clicks replayed to a new session"),
    "purge": ("A purge leaves double submits guarded", "clicks replayed after a purge"),
    "edit": ("An edit is never swallowed", "requests executed again after an edit"),
    "visitor": ("A visitor gets only its own responses", "responses to visitors compared"),
    "window": ("Records end with the window, and doubts after 15 minutes", "requests executed again after it"),
    "liveness": ("Every key gets an answer after the faults", "keys asked again"),
}


def is_final(request):
    """Whether a client would stop retrying."""
    return request["ending"] == "complete" and request["code"] not in ("in-progress", "store-unavailable") and request["status"] != 429


def sent_away(request):
    """Whether it got the 504 after which its execution goes on."""
    return request["late"] and (request["status"], request["code"]) == (504, "in-progress")


def left_early(request):
    return request["ending"] == "hung up" or sent_away(request)


def has_effect(execution):
    return execution["status"] not in (400, 429)


def hits(fault, event):
    """Whether it killed or froze that event's worker. If no log names the worker, it can be any of the gateway's."""
    return event["worker"] in fault["workers"] if event["worker"] else bool(fault["workers"]) and fault["gateway"] == event["gateway"]


def kills(fault, event):
    return fault["kind"].startswith("kill") and hits(fault, event)


def answer(request):
    return request["code"] or (f"the response of execution {request['execution']}" if request["execution"] else request["status"] or request["ending"])


class Verdict:
    def __init__(self, events):
        of = collections.defaultdict(list)
        for event in events:
            of[event["type"]].append(event)
        self.run, self.faults, self.troubles = of["run"][0], of["fault"], [event["text"] for event in of["trouble"]]
        self.purges = [event for event in of["purge"] if event["status"] == PURGED]
        self.troubles += [f"a purge ended with {event['status']}: {event['text']}" for event in of["purge"]
                          if event["status"] not in (PURGED, STORE_UNUSABLE)]
        self.requests = {event["id"]: event for event in of["request"]}
        self.executions = {event["id"]: event for event in of["execution"]}
        self.cases, self.violations = collections.Counter(), collections.defaultdict(list)
        keys = collections.defaultdict(lambda: collections.defaultdict(list))
        for event in of["request"] + of["execution"] + of["write"]:
            keys[None if event["key"].startswith("renew") else event["caller"], event["key"]][event["type"]].append(event)
        self.keys = len(keys)
        for (_, key), its in keys.items():
            if key.startswith("renew"):
                self._judge_renewal(its["request"], its["execution"])
                continue
            (Case if key.startswith("case") else Form if key.startswith("form") else Key)(self, its["request"], its["execution"], its["write"]).judge()
        callers = collections.Counter(key for (_, key), its in keys.items() if its["execution"] and not key.startswith("form"))
        self.cases["4"] = sum(count > 1 for count in callers.values())
        self._workers_recover()
        self._refusals_have_causes()

    def broken(self, promise, event, text):
        self.violations[promise].append(f"{event['key']} of {event['caller']}: {event['type']} {event['id']} {text}")

    def faults_during(self, start, end):
        return [fault for fault in self.faults if fault["start"] <= end and start <= fault["end"]]

    def blocks_store(self, fault, event):
        """For the gateway of that event. A worker can be frozen while it holds LMDB's lock."""
        return (fault["gateway"] is None or fault["kind"] == "lock-out" and fault["gateway"] == event["gateway"]
                or fault["kind"] == "freeze-worker" and (self.run["store"] == "lmdb" or hits(fault, event)))

    def _judge_renewal(self, requests, executions):
        """The callers of a key named "renew..." are three credentials of one client."""
        effects = sorted(filter(has_effect, executions), key=lambda execution: execution["start"])
        for execution in effects[1:]:
            self.broken("renewed", execution, f"repeats execution {effects[0]['id']}, perhaps under another credential")
        for request in requests:
            self.cases["renewed"] += request["code"] == "caller-changed"
            if self.executions.get(request["execution"], request)["caller"] != request["caller"]:
                self.broken("4", request, "got the response to another credential")
            if request["code"] == "caller-changed" and effects and effects[0]["caller"] == request["caller"] and effects[0]["start"] < request["start"]:
                self.broken("renewed", request, "was refused under the credential of the execution")

    def _workers_recover(self):
        """A retry at another worker would hide one that never finds its store again."""
        answers = collections.defaultdict(list)
        for request in self.requests.values():
            if request["audit"] and request["worker"] and not self.faults_during(request["start"] - LEASE, request["end"]):
                answers[request["worker"]].append(request)
        for worker, requests in answers.items():
            if len(requests) >= 3 and all(request["code"] == "store-unavailable" for request in requests):
                self.broken("liveness", requests[-1], f"was refused, like all others at worker {worker} after the faults")

    def _refusals_have_causes(self):
        """Gateways recover within a second. A busy machine can still make a store time out now and then."""
        refused = [request for request in self.requests.values() if request["code"] == "store-unavailable"
                   and not any(self.blocks_store(fault, request) for fault in self.faults_during(request["start"] - RECOVERY, request["end"]))]
        if len(refused) > 10 + len(self.requests) // 200:
            self.broken("liveness", refused[-1], f"is one of {len(refused)} that got store-unavailable without a fault of the store")

    def injected(self, kind):
        """For each fault of that kind, whether it had an effect."""
        return [fault["effect"] for fault in self.faults if fault["kind"] == kind]

    def gaps(self):
        """Why the run proves too little."""
        return ([f"only {len(self.requests)} requests"] * (len(self.requests) < FEWEST_REQUESTS)
                + [f"{kind} had no effect" for kind in self.run["kinds"] if not any(self.injected(kind))]
                + [f"no {case}" for promise, (_, case) in PROMISES.items() if not self.cases[promise]])


class Key:
    """All that happened to one key of one caller."""

    def __init__(self, verdict, requests, executions, writes):
        self.verdict, self.broken, self.cases, self.writes = verdict, verdict.broken, verdict.cases, writes
        self.executions = [execution for execution in executions if execution["request"] in verdict.requests]  # all, unless the run broke off
        self.all_requests = sorted(requests, key=lambda request: request["start"])
        self.requests = [request for request in self.all_requests if not request["revoked"] and request["ending"] != "no connection"]
        self.effects = sorted(filter(has_effect, self.executions), key=lambda execution: execution["attempt"])
        self.execution_of = {execution["request"]: execution for execution in self.executions}
        self.claimants = list(filter(self.may_have_claimed, self.requests))
        self.retries = any(request["policy"] == "retry" for request in requests)

    def judge(self):
        for check in (self.executed_once, self.same_response, self.one_request, self.one_caller, self.recorded, self.stale_never_wins,
                      self.doubt_is_reported, self.refusal_is_correctable, self.waits_have_causes, self.timeouts_have_causes, self.answered_in_the_end):
            check()

    # What the checks ask

    def origin(self, execution):
        return self.verdict.requests[execution["request"]]

    def source(self, request):
        """The execution whose response it got, wholly or in part."""
        return self.verdict.executions.get(request["execution"])

    def answered(self, after=-NEVER):
        """The requests that got a whole answer from a store that worked."""
        return [request for request in self.requests
                if request["start"] > after and request["ending"] == "complete" and request["code"] != "store-unavailable" and not sent_away(request)]

    def may_have_claimed(self, request):
        """A claim can reach the store although its request never reaches the backend."""
        return request["id"] in self.execution_of or not (
            request["execution"] or request["code"] in ("in-progress", "key-reused", "outcome-unknown", "response-not-kept")
            or request["result"] in ("replayed", "in_progress", "mismatch", "in_doubt"))

    def rivals(self, request):
        """The other requests that can have claimed the key before this one was answered."""
        return [other for other in self.claimants if other is not request and other["start"] < request["end"]]

    def work(self, request):
        """Its execution, or else the request itself. Both name a gateway and a worker."""
        return self.execution_of.get(request["id"], request)

    def was_cut(self, request, by=NEVER):
        return 0 < self.work(request).get("cut", False) <= by

    def suspends(self, fault, request):
        return fault["kind"] == "stall" or fault["kind"] == "freeze-worker" and self.verdict.blocks_store(fault, self.work(request))

    def finished(self, request):
        """By when its gateway had the store's answer, or had stopped waiting for it."""
        if not left_early(request) and request["result"]:
            return request["end"]
        end = max(request["end"], self.work(request)["end"]) + TIMEOUT + STALL
        for fault in sorted(self.verdict.faults, key=lambda fault: fault["start"]):
            if fault["start"] <= end and self.suspends(fault, request):
                end = max(end, fault["end"] + TIMEOUT + STALL)
        return end

    def settled(self, request):
        """Whether the store answered the last write. That ends the claim, but proves no record: a stale execution is logged alike."""
        return request["id"] in self.execution_of and request["result"] in ("executed", "not_kept", "released")

    def faults_of(self, request):
        return self.verdict.faults_during(request["start"], self.finished(request))

    def died(self, request):
        return request["result"] is None and any(kills(fault, self.work(request)) for fault in self.faults_of(request))

    def release_was_blocked(self, request):
        """A claim that the store has not confirmed is released after its 503. The gateway tries that until the lease ends."""
        return request["code"] == "store-unavailable" and any(
            self.verdict.blocks_store(fault, request) and fault["end"] >= request["start"] + LEASE
            for fault in self.verdict.faults_during(request["end"], request["end"] + TIMEOUT))

    def expiry(self, request, since=0):
        """The earliest time at which faults can have let its lease expire, and kept it from being renewed before `since`."""
        work, lease_end = self.work(request), request["start"] + LEASE - TICK
        causes = [fault for fault in self.faults_of(request)
                  if self.verdict.blocks_store(fault, work) or kills(fault, work) and request["result"] is None]
        if not causes:
            return lease_end if self.release_was_blocked(request) else NEVER
        first = min(fault["start"] for fault in causes)
        faults = self.verdict.faults_during(request["start"], self.finished(request) + LEASE)  # the gateway keeps trying for so long
        # An unanswered claim can reach the store after its release. Of a stall we know only a part.
        if work is request or any(fault["kind"] == "stall" for fault in faults):
            return max(lease_end, first)
        expiry = max(lease_end, first + LEASE * 2 / 3 - STALL)  # a lease is renewed after a third of its time
        # The outage must last, or the worker die. Cuts count if they go on: each renewal can find the connection down.
        until = max(expiry, min(since, work["end"]) - TIMEOUT) - RECOVERY
        return expiry if any(kills(fault, work) or self.verdict.blocks_store(fault, work) and fault["end"] >= until
                             for fault in faults) else NEVER

    def left_in_doubt(self, request, start, end):
        """Whether another request can have found this one's claim in doubt, at some time from start to end."""
        if self.settled(request):
            end = min(end, self.finished(request))
        return start <= end and (self.was_cut(request, end) and not self.settled(request) or self.expiry(request, start) <= end)

    def may_hold(self, request, time):
        """Whether its claim can have lasted until then. A store that was away can apply a write when it returns."""
        if self.settled(request):
            return time <= self.finished(request)
        return time <= max([self.finished(request), *(fault["end"] for fault in self.faults_of(request))]) + LEASE + STALL

    def store_failed(self, execution):
        """An exception to promise 2. It needs both a fault and the gateway's admission, unless the worker died before it could log that."""
        origin = self.origin(execution)
        return (origin["result"] == "store_error" or self.died(origin)) and any(
            self.verdict.blocks_store(fault, execution) for fault in self.faults_of(origin))

    def acknowledged(self, execution):
        """A busy machine can delay a record without any fault. It must still arrive: see recorded()."""
        return self.origin(execution)["result"] != "store_error" and not self.store_failed(execution)

    def had_no_room(self, request):
        """The other exception: this request was rightly told that the body of the last execution could not be recorded."""
        if request["code"] != "response-not-kept":
            return False
        last = max((execution for execution in self.executions if execution["body"] == request["body"] and execution["end"] < request["end"]),
                   key=lambda execution: (execution["attempt"], execution["start"]), default=None)
        return (last and (self.origin(last)["result"] == "not_kept" or self.store_failed(last))
                and any(fault["kind"] == "full-disk" for fault in self.faults_of(self.origin(last)))
                and not any(other["replayed"] and other["execution"] == last["id"] for other in self.requests))

    def withheld(self, request):
        """Under `retry`, an execution whose lease has expired may be stale, and its client does not get the response."""
        return self.retries and request["id"] in self.execution_of and self.expiry(request) <= request["end"] and (
            self.rivals(request) or self.store_failed(self.work(request)))

    def may_repeat(self, earlier, later):
        """Only `retry` executes a key again, and only one that was in doubt when the next attempt claimed it."""
        origin, takers = self.origin(earlier), [self.origin(later)]
        if later["attempt"] > earlier["attempt"] + 1:
            takers += [other for other in self.claimants if other is not origin and self.finished(other) > origin["start"]]
        return (self.retries and 0 < earlier["attempt"] < later["attempt"]
                and self.left_in_doubt(origin, min(taker["start"] for taker in takers), later["start"]))

    # The promises

    def executed_once(self):
        self.cases["1"] += bool(self.effects) and len(self.requests) > 1
        for earlier, later in zip(self.effects, self.effects[1:]):
            if not self.may_repeat(earlier, later):
                self.broken("1", later, f"repeats execution {earlier['id']}")
        for execution in self.executions:
            origin = self.origin(execution)
            if (origin["replayed"] or origin["code"] in ("store-unavailable", "key-reused")
                    or origin["code"] == "in-progress" and not (self.retries or sent_away(origin))):
                self.broken("1", origin, f"was executed, but got {answer(origin)}")
        for request in self.answered():
            if request["status"] == 429 and request["replayed"]:
                self.broken("1", request, "got a replay of a response that was not executed")

    def same_response(self):
        for request in self.answered():
            if source := self.source(request):
                promise = "streams" if request["stream"] else "2"
                self.cases[promise] += request["replayed"]
                if request["digest"] != source["digest"]:
                    self.broken(promise, request, f"got other bytes than execution {source['id']} sent")
                if request["replayed"] == (source["request"] == request["id"]):
                    self.broken(promise, request, "has a wrong Idempotent-Replayed")
        # From the first response that the store has acknowledged, there is no other answer.
        given = [request for request in self.answered() if (source := self.source(request)) and source["status"] != 429
                 and (request["replayed"] or self.acknowledged(source))]
        for source in {request["execution"]: self.source(request) for request in given}.values():
            first = min((request for request in given if request["execution"] == source["id"]), key=lambda request: request["end"])
            for request in self.answered(after=first["end"]):
                corrected = source["status"] == 400 and any(other["body"] != source["body"] for other in self.rivals(request))
                if request["body"] == first["body"] and request["execution"] != source["id"] and not (corrected or self.had_no_room(request)):
                    self.broken("2", request, f"got {answer(request)}, after request {first['id']} had got {answer(first)}")

    def one_request(self):
        for request in self.requests:
            if (source := self.source(request)) and source["body"] != request["body"]:
                self.broken("3", request, f"got {answer(request)}, which had another body")
        for execution in self.effects[:1]:
            for request in self.answered(after=execution["start"]):
                if request["body"] != execution["body"]:
                    self.cases["3"] += 1
                    if request["code"] != "key-reused" or request["execution"]:
                        self.broken("3", request, f"has another body than execution {execution['id']}, but got {answer(request)}")

    def one_caller(self):
        for request in self.all_requests:
            source = self.source(request)
            if source and (source["caller"], source["key"]) != (request["caller"], request["key"]):
                self.broken("4", request, f"got the response to {source['key']} of {source['caller']}")
            if request["revoked"] and request["status"]:
                self.cases["access"] += any(execution["end"] < request["start"] for execution in self.effects)
                if request["status"] != 403 or source:
                    self.broken("access", request, f"had no access, but got {answer(request)}")
        for execution in self.executions:
            if self.origin(execution)["revoked"]:
                self.broken("access", execution, "had no access")
        for request in self.answered():
            rivals = self.rivals(request)
            if (request["code"] == "key-reused" and all(other["body"] == request["body"] for other in rivals)
                    or request["code"] == "in-progress" and not rivals and not self.withheld(request)):
                self.broken("4", request, f"got {answer(request)}, for which this caller gave no reason")

    def recorded(self):
        """The last execution's response must be there in the end, unless a fault from the table of failures prevented that."""
        audits = [request for request in self.answered() if request["audit"] and is_final(request)]
        for execution in self.effects[-1:] if audits else []:
            origin = self.origin(execution)
            gone = origin["ending"] == "hung up" and origin["end"] < execution["end"]
            if audits[-1]["execution"] == execution["id"]:
                self.cases["5"] += gone
                self.cases["late"] += sent_away(origin)
                self.cases["delayed"] += origin["result"] == "store_error"
            elif not (self.had_no_room(audits[-1]) or self.left_in_doubt(origin, audits[-1]["start"], audits[-1]["end"])
                      and (origin["ending"] != "complete" or origin["code"] or execution["cut"] or self.store_failed(execution))):
                self.broken("late" if sent_away(origin) else "5" if gone else "2", execution, f"is lost: the last retry got {answer(audits[-1])}")

    def stale_never_wins(self):
        for stale in self.executions:
            successors = [other for other in self.effects if other["attempt"] > stale["attempt"] > 0 and other["body"] == stale["body"]]
            if not successors or not has_effect(stale):
                continue
            self.cases["6"] += stale["sent"] and not stale["cut"] and not self.died(self.origin(stale))  # the others have no response to win with
            taken_over = min(other["start"] for other in successors)
            for request in self.answered():
                if request["execution"] != stale["id"]:
                    continue
                # After a store failure, the first client gets its response while the lease lasts. Only a freeze can hold that up.
                in_time = request["end"] < taken_over + STALL or any(self.suspends(fault, request) for fault in self.faults_of(request))
                if request["replayed"] or taken_over < stale["end"] or not (self.store_failed(stale) and in_time):
                    self.broken("6", request, f"got {answer(request)}, although execution {successors[0]['id']} took the key over")

    def doubt_is_reported(self):
        for request in self.answered():
            source = self.source(request)
            if source and not source["sent"]:
                self.broken("7", request, f"got a whole response, although that of execution {source['id']} broke off")
            if request["code"] == "outcome-unknown":
                self.cases["7"] += request["audit"]
                self.cases["unsent"] += request["audit"] and not self.executions
                if self.retries or not (self.was_cut(request, request["end"]) or any(
                        self.left_in_doubt(other, request["start"], request["end"]) for other in self.rivals(request))):
                    self.broken("7", request, "got outcome-unknown, although no fault had left this key in doubt under `reject`")
            elif not source and request["code"] not in ("in-progress", "key-reused") and not self.had_no_room(request):
                # Only under `reject` does Idem replace nginx's own 502.
                if not (self.retries and request["status"] == 502 and self.was_cut(request, request["end"])):
                    self.broken("7", request, f"got {answer(request)}, which is neither a response nor a report of doubt")

    def refusal_is_correctable(self):
        refusals = [request for request in self.answered() if request["status"] == 400 and (source := self.source(request))
                    and source["attempt"] == 1 and self.acknowledged(source)]
        for refusal in refusals[:1]:
            self.cases["8"] += any(execution["start"] > refusal["end"] for execution in self.effects)
            for request in self.answered(after=refusal["end"]):
                if request["code"] == "key-reused" and request["body"] != refusal["body"] and all(
                        other["body"] in (request["body"], refusal["body"]) for other in self.rivals(request)):
                    self.broken("8", request, f"corrects request {refusal['id']}, but got key-reused")

    def waits_have_causes(self):
        for request in self.answered():
            if request["code"] == "in-progress" and (rivals := self.rivals(request)) and not (
                    self.withheld(request) if request["id"] in self.execution_of else any(self.may_hold(other, request["start"]) for other in rivals)):
                self.broken("liveness", request, "got in-progress, although no other request can have held the key")

    def timeouts_have_causes(self):
        for request in filter(sent_away, self.requests):
            if request["id"] not in self.execution_of or request["end"] < request["start"] + READ_TIMEOUT / 2:
                self.broken("late", request, "got 504, although no backend had kept it waiting")

    def answered_in_the_end(self):
        for request in self.all_requests:
            if request["ending"] in ("complete", "hung up"):
                continue
            faults = self.verdict.faults_during(request["start"], request["end"])
            if request["ending"] == "no connection":
                excused = any(fault["kind"] == "kill-gateway" and fault["gateway"] == request["gateway"] for fault in faults)
            else:
                excused = request["ending"] == "broken" and (any(kills(fault, self.work(request)) for fault in faults)
                                                             or self.was_cut(request, request["end"]) or self.withheld(request))
            if not excused:
                self.broken("liveness", request, f"failed ({request['ending']}), and no fault explains that")
        audits = [request for request in self.all_requests if request["audit"]]
        if audits:
            self.cases["liveness"] += 1
            if not is_final(audits[-1]) or self.retries and audits[-1]["code"] == "outcome-unknown":
                self.broken("liveness", audits[-1], f"still got {answer(audits[-1])} after the faults had ended")
        elif not self.verdict.troubles and self.requests:
            self.broken("liveness", self.requests[-1], "was not asked again after the faults")


class Case(Key):
    """A key under `reject` that an operator looks after. It must end with exactly one effect, and one response for good."""

    def judge(self):
        self.mistakes_are_refused()
        if not any(map(self.outlasted_lease, self.writes)):
            for check in (self.executed_exactly_once, self.responses_last, self.releases_last, self.timeouts_have_causes, self.answered_in_the_end):
                check()

    @staticmethod
    def outlasted_lease(write):
        """A fault can delay a premature write until it is valid. What follows is then the operator's doing."""
        return write["kind"] == "premature" and write["status"] in ACCEPTED + UNCONFIRMED and write["end"] >= write["lease_end"]

    def truthful(self, method, statuses=ACCEPTED):
        return [write for write in self.writes if (write["kind"], write["method"]) == ("truthful", method) and write["status"] in statuses]

    def mistakes_are_refused(self):
        for write in self.writes:
            promise = {"truthful": write["method"], "blind": "stale", "needless": "premature"}.get(write["kind"], write["kind"])
            expected = write["status"] in (ACCEPTED if write["kind"] == "truthful" else REFUSED)
            self.cases[promise] += expected
            if not (expected or write["status"] in REFUSED + FAILED + UNCONFIRMED or self.outlasted_lease(write)):
                self.broken(promise, write, f"was {write['kind']}, and got {write['status']}")

    def executed_exactly_once(self):
        for later in self.effects[1:]:
            self.broken("1", later, f"repeats execution {self.effects[0]['id']}")
        for request in self.answered():
            if request["audit"] and is_final(request) and not (self.source(request) in self.effects or self.had_no_room(request)):
                self.broken("liveness", request, f"got {answer(request)}, although an operator looked after the key")

    def failed_after_resolution(self, request):
        """An operator has resolved the key of a frozen worker. No doubt is left to report, so its client gets nginx's own 502."""
        writes = self.truthful("PUT", ACCEPTED + UNCONFIRMED) + self.truthful("DELETE", ACCEPTED + UNCONFIRMED)
        return (request["status"] == 502 and not request["replayed"] and self.was_cut(request, request["end"])
                and any(self.suspends(fault, request) for fault in self.faults_of(request))
                and any(request["start"] < write["start"] < request["end"] for write in writes))

    def responses_last(self):
        known = {event["digest"] for event in self.executions + self.truthful("PUT", ACCEPTED + UNCONFIRMED)}
        for request in self.answered():
            if not request["code"] and request["digest"] not in known and not self.failed_after_resolution(request):
                self.broken("PUT", request, "got a response that neither the backend nor an accepted write gave")
        given = [request for request in self.answered() if (source := self.source(request)) and has_effect(source)
                 and (request["replayed"] or self.acknowledged(source))]
        for promise, records in (("PUT", self.truthful("PUT")), ("2", given[:1])):
            for record in records:
                for request in self.answered(after=record["end"]):
                    if request["digest"] != record["digest"] and not (promise == "2" and self.had_no_room(request)):
                        self.broken(promise, request, f"got {answer(request)}, with other bytes than {record['type']} {record['id']}")

    def releases_last(self):
        for write in self.truthful("DELETE"):
            for request in self.answered(after=write["end"]):
                if request["code"] in ("outcome-unknown", "in-progress") and request["id"] not in self.execution_of and not any(
                        self.may_hold(other, write["start"]) for other in self.rivals(request)):
                    self.broken("DELETE", request, f"got {answer(request)}, although write {write['id']} had released the key")


class Form(Key):
    """One visit of one caller, whose requests have no key. The caller of "form-edits-..." is a guest, whose duplicates repeat the session, or have the response's.
    That of "form-creates-..." is a verified user, whose route has `edits off`.

    A second execution is allowed if a fault can have ended the lease a window earlier.
    """

    def judge(self):
        for check in (self.clicks_count_once, self.edits_are_executed, self.responses_are_own, self.windows_end):
            check()

    @staticmethod
    def takes_edits(event):
        return event["key"].startswith("form-edits")

    def outages_of(self, request):
        return [fault for fault in self.verdict.faults_during(request["start"] - RECOVERY, self.finished(request))
                if self.verdict.blocks_store(fault, self.work(request))]

    def last_write(self, request):
        """By when its writes have reached the store. One that was away can apply a write when it returns."""
        return max([self.finished(request), *(fault["end"] + RECOVERY for fault in self.outages_of(request))])

    def look_alike(self, one, other):
        """Whether one request can be a duplicate of the other. Only a verified user may change the session."""
        return one["body"] == other["body"] and (not self.takes_edits(one) or one["session"] == other["session"])

    def guarded_until(self, execution):
        """The window begins when the response ends or is lost. A fault can end the lease before that, and the window then follows the lease."""
        origin, end = self.origin(execution), min(execution["end"], execution["cut"] or NEVER)
        if self.outages_of(origin) or self.died(origin):
            end = min(end, origin["start"] + FORM_LEASE)
        return end + WINDOW - TICK

    def may_follow_edit(self, earlier, later):
        """A request that was refused can still have ended the turn."""
        since = min(self.origin(earlier)["start"], self.origin(later)["start"])
        return self.takes_edits(later) and any(not self.look_alike(other, self.origin(later)) and other["start"] < later["start"]
                                               and since < self.last_write(other) for other in self.requests)

    def was_purged(self, execution, request):
        return any(execution["start"] < purge["start"] and purge["end"] < request["start"] for purge in self.verdict.purges)

    def promises_between(self, execution, request):
        """Those that make the request a duplicate of the execution."""
        return ["click"] + ["session"] * (request["session"] != self.origin(execution)["session"]) + ["purge"] * self.was_purged(execution, request)

    def clicks_count_once(self):
        for request in self.answered():
            if request["replayed"] and (source := self.source(request)) in self.executions:
                self.cases.update(self.promises_between(source, request))
        for earlier, later in itertools.combinations(sorted(self.effects, key=lambda execution: execution["start"]), 2):
            if not self.look_alike(self.origin(earlier), self.origin(later)):
                continue
            # A frozen gateway can send its request after that of its successor.
            if later["start"] >= self.guarded_until(earlier) or earlier["start"] >= self.guarded_until(later):
                self.cases["window"] += 1
            elif self.may_follow_edit(earlier, later):
                self.cases["edit"] += 1
            else:
                for promise in self.promises_between(earlier, self.origin(later)):
                    self.broken(promise, later, f"repeats execution {earlier['id']} within its window")

    def edits_are_executed(self):
        for request in filter(self.takes_edits, self.answered()):
            source = self.source(request)
            for edit in self.effects if source else []:
                if (not self.look_alike(self.origin(edit), request) and source["start"] < self.origin(edit)["start"]
                        and edit["start"] < request["start"]):
                    self.broken("edit", request, f"got {answer(request)}, although execution {edit['id']} had come between")

    def responses_are_own(self):
        for request in self.answered():
            source = self.source(request)
            self.cases["visitor"] += bool(source)
            if source and any(source[name] != request[name] for name in ("caller", "key", "body")):
                self.broken("visitor", request, f"got the response to {source['body']} in {source['key']} of {source['caller']}")
            elif source and not self.look_alike(self.origin(source), request) and request["session"] != source["id"]:
                self.broken("visitor", request, f"got the response to session {self.origin(source)['session']}")
            if request["cookie"] and not request["cookie"].startswith(f"sessionid={request['key']}.{request['caller']}."):
                self.broken("visitor", request, f"got the cookie {request['cookie']}")

    def windows_end(self):
        for request in self.answered():
            if request["replayed"] and (source := self.source(request)) in self.executions:
                causes, lifetime = [self.origin(source)], WINDOW
            elif request["code"] == "outcome-unknown" and request["id"] not in self.execution_of:
                causes, lifetime = [other for other in self.rivals(request) if other["body"] == request["body"]], FORM_DOUBT
            else:
                continue
            if not any(request["start"] <= self.last_write(other) + (0 if self.settled(other) else FORM_LEASE) + lifetime + STALL for other in causes):
                self.broken("window", request, f"got {answer(request)}, although no equal request was within its window")


def load(path):
    with open(path, encoding="utf-8") as lines:
        return [json.loads(line) for line in lines]


def report(path):
    """Prints figures and violations. Returns whether the run passed."""
    verdict = Verdict(load(path))
    run, seconds = verdict.run, verdict.run["end"] - verdict.run["start"]
    answers = collections.Counter(request["code"] or ("replayed" if request["replayed"] else "other responses") if request["ending"] == "complete"
                                  else request["ending"] for request in verdict.requests.values())
    print(f"\n{run['store']}: {len(verdict.requests):,} requests for {verdict.keys:,} keys, {len(verdict.executions):,} executions, "
          f"{seconds:.0f} s, {run['processor'] / seconds:.0%} of one processor")
    print("  Requests: " + ", ".join(f"{count:,} {name}" for name, count in answers.most_common()))
    faults = [fault for fault in verdict.faults if fault["kind"] != "stall"]
    print(f"  Faults: {len(faults)}, of which {sum(fault['effect'] for fault in faults)} had an effect. After a repair, all gateways served within "
          f"{max((fault.get('recovery', 0) for fault in faults), default=0):.1f} s. The machine stalled {len(verdict.faults) - len(faults)} times.")
    for kind in run["kinds"]:
        print(f"    {kind:28}{sum(verdict.injected(kind)):3} of {len(verdict.injected(kind))}")
    for promise, (words, case) in PROMISES.items():
        found = verdict.violations[promise]
        outcome = f"BROKEN {len(found)} times" if found else "held" if verdict.cases[promise] else "NOT TESTED"
        print(f"  {promise if promise.isdigit() else '':2}{words:43}{outcome:17}{verdict.cases[promise]:7,} {case}")
        for text in found[:5]:
            print("      " + text)
    print(f"  {verdict.cases['delayed']} responses were recorded after a store failure, within their leases.")
    print(f"  {verdict.cases['unsent']} of the keys in doubt never reached the backend.")
    for text in verdict.troubles[:5]:
        print("  FAILURE: " + text)
    if verdict.gaps():
        print("  The run proves too little: " + "; ".join(verdict.gaps()))
    print()
    return not (any(verdict.violations.values()) or verdict.troubles or verdict.gaps())


def show(path, key):
    events = load(path)
    for event in events:
        if event.get("key") == key or event["type"] == "fault":
            print(f"{event['start'] - events[0]['start']:8.3f} {event['end'] - events[0]['start']:8.3f} {event['type']:9}",
                  *(f"{name}={value}" for name, value in event.items() if value not in (None, "") and value is not False
                    and name not in ("type", "start", "end", "key", "digest")))


if __name__ == "__main__":
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    if len(sys.argv) not in (2, 3) or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    try:
        sys.exit(show(*sys.argv[1:]) if len(sys.argv) == 3 else not report(sys.argv[1]))
    except (FileNotFoundError, PermissionError, IsADirectoryError, ValueError) as error:
        sys.exit(f"cannot read the history {sys.argv[1]}: {error}")
