"""The checker accepts what docs/reference/guarantees.md allows, and names the promise that a planted violation breaks."""
import itertools

import pytest

import checker
from faults import OF_MACHINE, kinds, schedule
from workload import save


class History:
    """Events of one key follow each other, ten seconds apart."""

    def __init__(self):
        self.events, self.clock = [{"type": "run", "store": "redis", "kinds": [], "start": 0, "end": 1, "processor": 0}], itertools.count(10, 10)

    def add(self, **event):
        now = next(self.clock)
        self.events.append({"id": len(self.events), "caller": "ann", "key": "k", "body": "usual", "gateway": 0, "worker": 7,
                            "start": now, "end": now + 2, **event})
        return self.events[-1]

    def request(self, **more):
        return self.add(**{"type": "request", "policy": "reject", "late": False, "revoked": False, "audit": False, "ending": "complete", "status": 409,
                           "code": None, "execution": None, "replayed": False, "stream": False, "digest": None, "result": "executed", **more})

    def execute(self, status=201, attempt=1, **more):
        """Returns the request and its execution."""
        request = self.request(status=status, **more)
        execution = self.add(type="execution", request=request["id"], status=status, attempt=attempt, sent=True, cut=False,
                             start=request["start"] + 0.5, end=request["start"] + 1, digest=f"bytes {request['id']}",
                             **{name: request[name] for name in ("caller", "key", "body")})
        if request["ending"] == "complete" and not request["code"]:
            request.update(execution=execution["id"], digest=execution["digest"])
        return request, execution

    def replay(self, execution, **more):
        return self.request(**{"execution": execution["id"], "replayed": True,
                               **{name: execution[name] for name in ("status", "digest", "caller", "key", "body")}, **more})

    def time_out(self, **more):
        """A client that gets 504, four seconds before its execution ends."""
        request, execution = self.execute(**{"late": True, "code": "in-progress", **more})
        request["status"], execution["end"] = 504, request["end"] + 4
        return request, execution

    def lose(self, status=201):
        """Returns an execution that leaves the operator's key in doubt."""
        _, execution = self.execute(status, key="case", code="outcome-unknown", result="in_doubt")
        execution.update(sent=False, cut=execution["end"])
        return execution

    def order(self, start, **more):
        """A visitor's request and its execution, which ends a second after `start`."""
        return self.execute(**{"key": "form-edits", "session": 0, "cookie": None, "start": start, "end": start + 1.1, **more})

    def click_again(self, execution, start, **more):
        return self.replay(execution, **{"session": 0, "cookie": None, "result": "replayed", "start": start, "end": start + 0.1, **more})

    def write(self, method, status, kind="truthful", **more):
        return self.add(type="write", key="case", method=method, status=status, kind=kind, digest="written", **more)

    def fault(self, kind, during, gateway=None, workers=()):
        return self.add(type="fault", kind=kind, gateway=gateway, workers=workers, effect=True, start=during["start"], end=during["end"] + 1)

    def verdict(self):
        return checker.Verdict(self.events)

    def broken(self):
        return {promise for promise, found in self.verdict().violations.items() if found}


def repeat(history, start, attempt=2):
    """The next attempt, whose execution begins half a second after `start`."""
    return history.execute(policy="retry", attempt=attempt, audit=True, start=start, end=start + 2)


def long_execution(history, seconds=5, **more):
    """It runs under `retry` from 10.5 s, and its client is told that it may be stale."""
    request, execution = history.execute(**{"policy": "retry", "code": "in-progress", "result": "store_error", **more})
    request["end"] = execution["end"] = 10 + seconds
    return request, execution


def breaks(*promises):
    """The story is told twice: as it should go, and with a planted violation of exactly these promises."""
    def decorate(tell):
        def test():
            for planted in (False, True):
                history = History()
                tell(history, planted)
                assert history.broken() == set(promises if planted else ())
        return test
    return decorate


@breaks("1")
def test_a_second_execution(history, planted):
    _, first = history.execute(ending="hung up")
    last = history.execute()[1] if planted else first
    history.replay(last, audit=True)


@breaks("1")
def test_a_second_attempt_without_doubt(history, planted):
    request, _ = history.execute(policy="retry", ending="hung up", result=None)
    if not planted:
        history.fault("kill-worker", request, 0, [7])
    history.execute(policy="retry", attempt=2, audit=True)


@breaks("1")
def test_a_second_attempt_under_reject(history, planted):
    policy = "reject" if planted else "retry"
    history.fault("kill-store", history.execute(policy=policy, ending="hung up", result="store_error")[0])
    history.execute(policy=policy, attempt=2, audit=True)


@breaks("1")
def test_a_refused_request_that_was_executed(history, planted):
    _, execution = history.execute(code="store-unavailable" if planted else None)
    history.replay(execution, audit=True)


@breaks("1")
def test_a_replay_of_what_was_not_executed(history, planted):
    _, busy = history.execute(429)
    if planted:
        history.replay(busy)
    history.execute(audit=True)


@breaks("2")
def test_other_bytes(history, planted):
    history.replay(history.execute()[1], audit=True, **{"digest": "other"} if planted else {})


@breaks("streams")
def test_other_bytes_in_a_stream(history, planted):
    history.replay(history.execute(stream=True)[1], audit=True, stream=True, **{"digest": "other"} if planted else {})


@breaks("2")
def test_a_replay_that_is_not_marked(history, planted):
    history.replay(history.execute()[1], audit=True, replayed=not planted)


@breaks("2", "7")
def test_an_acknowledged_response_that_a_failover_loses(history, planted):
    history.fault("failover-of-dead-primary", history.execute(result="executed" if planted else "store_error")[0])
    history.request(code="outcome-unknown", audit=True)


@breaks("2", "7")
def test_a_store_error_without_a_fault_of_the_store(history, planted):
    request, _ = history.execute(result="store_error")
    history.fault("kill-worker", request, 0, [8]) if planted else history.fault("kill-store", request)
    history.request(code="outcome-unknown", audit=True)


@breaks("2", "liveness")
def test_a_response_that_is_missing_for_a_moment(history, planted):
    _, execution = history.execute()
    history.request(code="in-progress" if planted else "store-unavailable")
    history.replay(execution, audit=True)


@breaks("2", "7")
def test_a_body_that_is_dropped_although_there_is_room(history, planted):
    history.fault("cut-store" if planted else "full-disk", history.execute(result="not_kept")[0])
    history.request(code="response-not-kept", audit=True)


@breaks("3")
def test_a_replay_for_another_body(history, planted):
    _, execution = history.execute()
    history.replay(execution, body="other") if planted else history.request(body="other", code="key-reused")
    history.replay(execution, audit=True)


@breaks("3", "liveness")
def test_another_body_that_learns_the_state(history, planted):
    _, execution = history.execute()
    history.request(body="other", code="in-progress" if planted else "key-reused")
    history.replay(execution, audit=True)


@breaks("4")
def test_a_leak(history, planted):
    _, execution = history.execute(audit=True)
    if planted:
        history.replay(execution, caller="bob", ending="hung up")
    history.execute(caller="bob", audit=True)


@pytest.mark.parametrize("code", ["key-reused", "in-progress"])
def test_a_key_that_another_caller_blocks(code):
    history = History()
    history.execute(audit=True, body="other")
    history.request(caller="bob", code=code)
    history.execute(caller="bob", audit=True)
    assert history.broken() == {"4"}


@breaks("1", "4")
def test_a_response_that_is_withheld_although_the_store_works(history, planted):
    request, _ = long_execution(history, result="executed" if planted else "store_error")
    history.fault("full-disk", request)
    history.execute(policy="retry", attempt=2, audit=True)


@breaks("access")
def test_a_replay_without_access(history, planted):
    _, execution = history.execute(audit=True)
    history.replay(execution, revoked=True) if planted else history.request(revoked=True, status=403)


@breaks("5", "7")
def test_a_response_that_is_lost_with_its_client(history, planted):
    request, _ = history.execute(ending="hung up", result=None)
    request["end"] = request["start"]
    history.fault("kill-worker", request, 0, [8 if planted else 7])
    history.request(code="outcome-unknown", audit=True)


@breaks("6")
def test_a_stale_execution_that_answers_its_client(history, planted):
    request, stale = history.execute(policy="retry", ending="complete" if planted else "broken", result="store_error")
    _, successor = history.execute(policy="retry", attempt=2, audit=True)
    stale["end"], request["end"] = successor["end"], successor["end"] + 1
    history.fault("freeze-worker", request, 0, [7])


@breaks("2", "6")
def test_a_stale_execution_that_records(history, planted):
    request, stale = history.execute(policy="retry", ending="hung up")
    _, successor = history.execute(policy="retry", attempt=2)
    history.fault("freeze-worker", request, 0, [7])["end"] = successor["end"]
    history.replay(stale if planted else successor, policy="retry", audit=True)


@breaks("1")
def test_a_stale_execution_that_releases_the_key(history, planted):
    history.fault("freeze-store", history.execute(policy="retry", ending="hung up", result="store_error")[0])
    history.execute(policy="retry", attempt=1 if planted else 2, audit=True)


@breaks("7")
def test_a_broken_response_that_looks_whole(history, planted):
    _, execution = history.execute(ending="broken", result="in_doubt")
    execution.update(sent=False, cut=execution["end"])
    history.replay(execution, audit=True) if planted else history.request(code="outcome-unknown", audit=True)


@breaks("7")
def test_a_502_instead_of_doubt(history, planted):
    request, execution = history.execute(code="outcome-unknown", result="in_doubt")
    execution.update(sent=False, cut=execution["end"])
    if planted:
        request.update(code=None, status=502)
    history.request(code="outcome-unknown", audit=True)


@breaks("7")
def test_doubt_without_a_cause(history, planted):
    history.fault("kill-gateway", history.request(ending="hung up", result=None, worker=None), 1 if planted else 0, [7])
    history.request(code="outcome-unknown", audit=True)


@breaks("8")
def test_a_refusal_that_uses_up_the_key(history, planted):
    history.execute(400, body="invalid")
    history.request(code="key-reused", audit=True) if planted else history.execute(audit=True)


@breaks("1", "3")
def test_two_corrections(history, planted):
    history.execute(400, body="invalid")
    _, first = history.execute()
    if planted:
        _, first = history.execute(body="other", ending="hung up")
    history.replay(first, audit=True)


@breaks("liveness")
def test_a_key_that_stays_in_progress(history, planted):
    history.fault("kill-worker", history.execute(ending="broken", result=None)[0], 0, [7])
    history.request(code="in-progress" if planted else "outcome-unknown", audit=True)


@breaks("liveness")
def test_a_request_that_hangs(history, planted):
    history.replay(history.execute(ending="timeout" if planted else "complete")[1], audit=True)


@breaks("liveness")
def test_a_key_that_the_audit_missed(history, planted):
    history.execute(audit=not planted)


@breaks("liveness")
def test_a_worker_that_never_recovers(history, planted):
    for _ in range(3):
        history.request(code="store-unavailable", audit=True, worker=8 if planted else 7)
    history.execute(audit=True)


@breaks("1")
def test_a_takeover_within_the_lease(history, planted):
    request, _ = history.execute(policy="retry", ending="hung up", result="store_error")
    history.fault("kill-store", request)
    history.execute(policy="retry", attempt=2, audit=True, start=request["start"] + (1 if planted else checker.LEASE))


@breaks("1")
def test_a_takeover_after_another_worker_was_killed(history, planted):
    history.fault("kill-worker", history.execute(policy="retry", ending="hung up", result=None)[0], 0, [8 if planted else 7])
    history.execute(policy="retry", attempt=2, audit=True)


@breaks("2", "7")
def test_a_gateway_that_gives_up_before_its_lease_ends(history, planted):
    request, execution = history.execute(result="store_error")
    history.fault("kill-store", request)["end"] = execution["end"] if planted else request["start"] + checker.LEASE
    history.request(code="outcome-unknown", audit=True)


@breaks("1", "2", "6")
def test_a_stale_429_that_releases_the_key(history, planted):
    history.fault("freeze-worker", history.execute(429, policy="retry")[0], 0, [7])
    _, successor = history.execute(policy="retry", attempt=2)
    history.execute(policy="retry", audit=True) if planted else history.replay(successor, policy="retry", audit=True)


@breaks("liveness")
def test_many_refusals_without_a_fault(history, planted):
    for _ in range(50 if planted else 2):
        history.request(code="store-unavailable")
    history.execute(audit=True)


@breaks("liveness")
def test_a_refused_connection(history, planted):
    history.fault("reload" if planted else "kill-gateway", history.request(ending="no connection"), 0)
    history.execute(audit=True)


@breaks("liveness")
def test_a_replay_that_breaks_off(history, planted):
    request = history.replay(history.execute(audit=True)[1], ending="broken")
    history.fault("kill-store", request) if planted else history.fault("kill-worker", request, 0, [7])


@breaks("access")
def test_a_denied_request_that_is_executed(history, planted):
    request, _ = history.execute(429, revoked=planted)
    if planted:
        request.update(status=403, execution=None)
    history.execute(audit=True)


# Late responses

@breaks("late", "7")
def test_a_late_response_that_is_lost(history, planted):
    _, execution = history.time_out(result=None)
    history.fault("kill-worker", {"start": 15, "end": execution["end"]}, 0, [8 if planted else 7])
    history.request(code="outcome-unknown", audit=True)


@breaks("1")
def test_a_retry_that_runs_beside_a_late_execution(history, planted):
    _, execution = history.time_out(policy="retry")
    history.request(policy="retry", code="in-progress", start=13, end=14)
    repeat(history, 15) if planted else history.replay(execution, policy="retry", audit=True)


@breaks("1", "4")
def test_a_504_where_nothing_listens_for_late_responses(history, planted):
    history.replay(history.time_out(late=not planted)[1], audit=True)


@breaks("late")
def test_a_504_before_the_timeout(history, planted):
    history.replay(history.time_out(end=10.01 if planted else 11)[1], audit=True)


@breaks("late")
def test_a_504_for_a_duplicate(history, planted):
    _, execution = history.time_out()
    history.request(late=True, status=504 if planted else 409, code="in-progress", start=13, end=14)
    history.replay(execution, audit=True)


# Operators

@pytest.mark.parametrize("kind, promise", [("stale", "stale"), ("blind", "stale"), ("premature", "premature"), ("needless", "premature")])
@pytest.mark.parametrize("status", [204, 409, 500, 503])
def test_a_mistaken_write_must_be_refused(kind, promise, status):
    history = History()
    history.write("DELETE", status, kind, lease_end=13)
    assert history.broken() == ({promise} if status in (204, 500) else set())
    assert history.verdict().cases[promise] == (status == 409)


@breaks("1")
def test_only_a_premature_write_that_may_have_been_valid_excuses_a_repeat(history, planted):
    history.lose()
    history.write("DELETE", 409 if planted else 204, "premature", lease_end=0)
    history.execute(key="case", audit=True)


@breaks("PUT")
def test_a_written_response_that_the_execution_overwrites(history, planted):
    execution = history.lose()
    history.write("PUT", 200 if planted else 504)
    history.replay(execution, audit=True)


@pytest.mark.parametrize("flaw", [None, "unresolved", "awake", "uncut", "status", "replayed"])
def test_only_a_frozen_worker_whose_key_was_resolved_may_give_a_plain_502(flaw):
    history = History()
    request, execution = history.execute(key="case", code="outcome-unknown", result="in_doubt")
    if flaw != "uncut":
        execution.update(sent=False, cut=execution["end"])
    write = history.write("PUT", 200)
    request.update(code=None, status=500 if flaw == "status" else 502, replayed=flaw == "replayed",
                   end=write["start"] - 1 if flaw == "unresolved" else write["end"] + 1)
    if flaw != "awake":
        history.fault("freeze-worker", request, 0, [7])
    history.replay(execution, digest="written", audit=True)
    assert history.broken() == ({"PUT"} if flaw else set())


@breaks("PUT")
def test_a_failed_write_that_takes_effect(history, planted):
    execution = history.lose()
    history.write("PUT", 503 if planted else 504)
    history.replay(execution, digest="written", audit=True)


@breaks("2")
def test_a_write_that_replaces_a_record(history, planted):
    execution = history.execute(key="case")[1] if planted else history.lose()
    history.write("PUT", 200)
    history.replay(execution, digest="written", audit=True)


@breaks("DELETE")
def test_a_release_that_is_lost(history, planted):
    history.lose(429)
    history.write("DELETE", 204 if planted else 504)
    history.request(key="case", code="outcome-unknown")
    history.execute(key="case", audit=True)


@breaks("liveness")
def test_a_doubt_that_no_write_can_end(history, planted):
    history.lose(429)
    history.write("DELETE", 412 if planted else 204)
    history.request(key="case", code="outcome-unknown", audit=True) if planted else history.execute(key="case", audit=True)


# No excuse is wider than its promise.

@pytest.mark.parametrize("kind", ["kill-store", "failover-of-dead-primary", "cut-store", "stall", "kill-worker"])
@pytest.mark.parametrize("attempt", [2, 3])
def test_an_acknowledged_record_whose_client_is_gone_is_executed_again(kind, attempt):
    history = History()
    history.fault(kind, history.execute(policy="retry", ending="hung up")[0], *(0, [7]) if kind == "kill-worker" else ())
    repeat(history, 30, attempt)
    assert history.broken() == {"1"}


@breaks("1")
def test_a_stale_execution_is_logged_as_executed_only_if_it_was_overtaken(history, planted):
    request, _ = history.execute(policy="retry", ending="hung up")
    history.fault("freeze-worker", request, 0, [7])["end"] = 16
    repeat(history, 20 if planted else 15)


@breaks("1")
def test_a_takeover_by_an_attempt_that_never_reached_the_backend(history, planted):
    request, _ = history.execute(policy="retry", ending="hung up")
    history.fault("freeze-worker", request, 0, [7])["end"] = 16
    history.request(policy="retry", ending="hung up", result="in_progress" if planted else "released", start=15, end=15.1)
    repeat(history, 20, attempt=3)


@pytest.mark.parametrize("kind, start", [("kill-store", 15.5), ("kill-store", 14), ("stall", 14), ("cut-store", 15.5),
                                         pytest.param("kill-store", 13, id="a renewed lease outlasts the start of the fault")])
def test_a_takeover_before_its_fault(kind, start):
    history = History()
    long_execution(history, ending="hung up", code=None)
    repeat(history, 13.1)
    history.fault(kind, {"start": start, "end": 18})
    assert history.broken() == {"1"}


@breaks("1")
def test_a_takeover_before_the_cut(history, planted):
    long_execution(history, ending="broken", code=None, result="in_doubt")[1].update(sent=False, cut=14 if planted else 11)
    repeat(history, 12)


@breaks("1")
def test_a_takeover_after_a_cut_that_came_too_late_to_matter(history, planted):
    history.execute(policy="retry", ending="hung up", result="executed" if planted else "in_doubt")[1]["cut"] = 11
    repeat(history, 30)


@breaks("1")
def test_a_takeover_after_a_short_series_of_cuts(history, planted):
    request, _ = long_execution(history, ending="hung up", code=None)
    history.fault("cut-store", request)["end"] = 11 if planted else 14
    repeat(history, 13.1)


@breaks("1")
def test_a_takeover_after_a_short_outage(history, planted):
    request, _ = long_execution(history, ending="hung up", code=None)
    history.fault("kill-store", request)["end"] = 11 if planted else 14
    repeat(history, 13.1)


@breaks("1")
def test_a_takeover_long_after_the_outage_of_an_execution_that_still_runs(history, planted):
    request, _ = long_execution(history, 20, ending="hung up", code=None)
    history.fault("kill-store", request)["end"] = 15
    repeat(history, 25 if planted else 15)


@breaks("1")
def test_an_executed_request_that_gets_key_reused_under_retry(history, planted):
    history.execute(429, policy="retry", body="other")
    _, execution = history.execute(policy="retry", code="key-reused" if planted else None)
    history.replay(execution, policy="retry", audit=True)


@breaks("2", "7")
def test_a_lost_record_after_a_cut_that_came_too_late_to_matter(history, planted):
    history.execute(ending="hung up", result="executed" if planted else "in_doubt")[1]["cut"] = 11
    history.request(code="outcome-unknown", audit=True)


@breaks("2", "7")
def test_a_worker_that_is_killed_long_after_it_lost_a_response(history, planted):
    request, _ = history.execute(ending="hung up", result=None)
    history.fault("kill-worker", {"start": 20, "end": 25} if planted else request, 0, [7])
    history.request(code="outcome-unknown", audit=True, start=40, end=41)


@breaks("2", "7")
def test_a_body_that_is_dropped_because_an_earlier_one_had_no_room(history, planted):
    history.fault("full-disk", history.execute(400, body="invalid", result="not_kept")[0])
    request, _ = history.execute(result="not_kept")
    if not planted:
        history.fault("full-disk", request)
    history.request(code="response-not-kept", audit=True)


@breaks("2", "7")
def test_a_body_that_is_dropped_after_it_was_replayed(history, planted):
    request, execution = history.execute(result="store_error")
    history.fault("full-disk", request)
    if planted:
        history.replay(execution)
    history.request(code="response-not-kept", audit=True)


@breaks("4")
def test_a_key_that_is_blocked_by_a_request_that_never_had_it(history, planted):
    history.request(body="other", ending="hung up", result="mismatch" if planted else "store_error")
    history.request(code="key-reused", audit=True)


@breaks("6")
def test_a_stale_response_that_is_sent_long_after_the_takeover(history, planted):
    request, _ = history.execute(policy="retry", result="store_error")
    history.fault("kill-store", request)
    request["end"] = 16 if planted else 12
    repeat(history, 13.1)


@breaks("7")
def test_doubt_that_only_a_fault_during_the_retry_explains(history, planted):
    first = history.request(ending="hung up", result=None, worker=None)
    retry = history.request(code="outcome-unknown", result="in_doubt", audit=True)
    history.fault("kill-store", retry if planted else first)


@breaks("7")
def test_doubt_before_the_lease_has_expired(history, planted):
    history.fault("kill-worker", history.execute(ending="broken", result=None)[0], 0, [7])
    history.request(code="outcome-unknown", start=12, end=12.5 if planted else 13)
    history.request(code="outcome-unknown", audit=True)


@pytest.mark.parametrize("flaw", [None, "begins late", "ends within the lease", "hits another gateway"])
def test_doubt_after_a_503_needs_an_outage_from_then_until_the_lease_ends(flaw):
    history = History()
    refused = history.request(status=503, code="store-unavailable", result="store_error", start=10, end=11)
    outage = history.fault("lock-out", refused, gateway=1 if flaw == "hits another gateway" else 0)
    outage.update(start=12.1 if flaw == "begins late" else 11.2, end=12.9 if flaw == "ends within the lease" else 15)
    history.request(code="outcome-unknown", result="in_doubt", audit=True)
    assert history.broken() == ({"7"} if flaw else set())


@breaks("7")
def test_doubt_after_a_release(history, planted):
    history.fault("kill-store", history.execute(429, result="released" if planted else "store_error")[0])
    history.request(code="outcome-unknown", audit=True)


@breaks("7")
def test_doubt_that_is_reported_under_retry(history, planted):
    history.fault("kill-worker", history.execute(policy="retry", ending="broken", result=None)[0], 0, [7])
    history.request(policy="retry", code="outcome-unknown" if planted else "store-unavailable")
    history.execute(policy="retry", attempt=2, audit=True)


@breaks("7")
def test_a_502_that_only_a_fault_of_the_store_explains(history, planted):
    request, execution = history.execute(policy="retry", result="store_error")
    request.update(status=502, execution=None)
    execution["cut"] = not planted and 11
    history.fault("kill-store", request)
    repeat(history, 30)


@breaks("8")
def test_a_refusal_that_uses_up_the_key_for_two_corrections(history, planted):
    history.execute(400, body="invalid")
    history.request(body="other", ending="hung up", result="mismatch" if planted else "store_error")
    history.request(code="key-reused", audit=True)


@breaks("liveness")
def test_a_key_that_is_in_progress_long_after_its_lease(history, planted):
    history.fault("kill-worker", history.execute(ending="broken", result=None)[0], 0, [7])
    history.request(code="in-progress", start=25 if planted else 13, end=26 if planted else 14)
    history.request(code="outcome-unknown", audit=True)


@breaks("4")
def test_a_response_that_is_withheld_within_its_lease(history, planted):
    history.fault("kill-store", long_execution(history, 2 if planted else 5)[0])
    repeat(history, 30)


@breaks("liveness")
def test_a_transfer_that_a_fault_of_the_store_breaks(history, planted):
    request, execution = history.execute(ending="broken", result="store_error" if planted else None)
    history.fault("kill-store", request) if planted else history.fault("kill-gateway", request, 0, [7])
    history.replay(execution, audit=True)


@breaks("liveness")
def test_a_replay_that_breaks_off_when_another_worker_is_killed(history, planted):
    history.fault("kill-worker", history.replay(history.execute(audit=True)[1], ending="broken"), 0, [8 if planted else 7])


@breaks("liveness")
def test_many_refusals_while_another_gateway_is_locked_out(history, planted):
    for _ in range(50):
        history.fault("lock-out", history.request(code="store-unavailable"), 1 if planted else 0)
    history.execute(audit=True)


@breaks("click")
def test_a_second_order_within_the_window(history, planted):
    history.order(10)
    history.order(15 if planted else 16)


@breaks("click")
def test_a_second_order_after_a_rejection(history, planted):
    history.order(10, status=201 if planted else 429)
    history.order(12)


@breaks("click")
def test_a_second_order_after_an_edit_on_a_route_without_edits(history, planted):
    for start, body in (10, "1"), (12, "2"), (14, "1"):
        history.order(start, body=body, key="form-creates" if planted else "form-edits")


@breaks("click")
def test_a_second_order_after_an_edit_that_had_ended_before_the_first(history, planted):
    history.order(8 if planted else 9.5, body="2")
    history.order(10)
    history.order(12)


@breaks("click")
def test_a_second_order_while_the_first_runs_without_its_store(history, planted):
    request, execution = history.order(10, end=40, result="store_error")
    execution["end"] = 39
    history.fault("lock-out", request, 0)
    history.order(24 if planted else 25)


@breaks("click", "session")
def test_a_second_order_of_a_verified_user_with_a_renewed_session(history, planted):
    key = "form-creates" if planted else "form-edits"
    _, execution = history.order(10, key=key)
    history.order(14, key=key, session=execution["id"])


@breaks("click")
def test_a_second_order_after_a_click_with_another_session_that_had_ended_before_the_first(history, planted):
    history.order(8 if planted else 9.5, session=7)
    history.order(10)
    history.order(12)


@breaks("click", "purge")
def test_a_second_order_after_a_purge(history, planted):
    _, execution = history.order(10)
    history.add(type="purge", status=0, start=12, end=12.5)
    history.order(13) if planted else history.click_again(execution, 13)


@breaks("edit")
def test_a_replay_after_an_edit(history, planted):
    _, execution = history.order(10, body="1")
    history.order(12 if planted else 10.2, body="2")
    history.click_again(execution, 14)


@breaks("edit")
def test_a_replay_after_an_equal_request_with_another_session(history, planted):
    _, execution = history.order(10)
    history.order(12 if planted else 10.2, session=7)
    history.click_again(execution, 14)


@breaks("visitor")
def test_a_replay_to_a_guest_with_another_session(history, planted):
    _, execution = history.order(10, key="form-edits" if planted else "form-creates")
    history.click_again(execution, 12, session=execution["id"] + 1)


def test_a_guest_may_have_the_session_that_its_response_has_set():
    history = History()
    _, execution = history.order(10, key="form-edits")
    history.click_again(execution, 12, session=execution["id"])
    assert history.broken() == set()


@breaks("visitor")
def test_a_replay_to_another_visitor(history, planted):
    history.click_again(history.order(10)[1], 12, caller="bob" if planted else "ann")


@breaks("visitor")
def test_a_replay_with_the_cookie_of_another_visitor(history, planted):
    history.click_again(history.order(10)[1], 12, cookie=f"sessionid=form-edits.{'bob' if planted else 'ann'}.2")


@breaks("window")
def test_a_replay_after_the_window(history, planted):
    history.click_again(history.order(10)[1], 18 if planted else 16)


@breaks("window")
def test_a_doubt_after_the_lease_and_15_minutes(history, planted):
    history.fault("kill-worker", history.order(10, ending="broken", result=None)[0], 0, [7])
    history.request(key="form-edits", session=0, cookie=None, code="outcome-unknown", result="in_doubt", start=925 if planted else 920, end=926)


@pytest.mark.parametrize("status, is_trouble", [(0, False), (3, False), (2, True), (-11, True)])
def test_a_purge_may_fail_only_for_lack_of_its_store(status, is_trouble):
    history = History()
    history.add(type="purge", status=status, text="")
    assert bool(history.verdict().troubles) == is_trouble


def test_a_run_that_proves_nothing_fails(tmp_path, capsys):
    history = History()
    history.events[0]["kinds"] = ["reload", "full-disk", "cut-store"]
    request, _ = history.execute(audit=True)
    history.fault("reload", request, 0)
    history.fault("full-disk", request)["effect"] = False
    save(history.events, tmp_path / "history")
    assert not history.broken() and not checker.report(tmp_path / "history")
    assert "too little: only 1 requests; full-disk had no effect; cut-store had no effect; no executed keys" in capsys.readouterr().out


@pytest.mark.parametrize("store", ["lmdb", "redis", "postgres"])
def test_a_seed_repeats_the_schedule(store):
    def pairs(seed):
        return [[vars(fault) for fault in pair] for pair in itertools.islice(schedule(store, seed), 60)]

    assert pairs(1) == pairs(1) != pairs(2)
    assert {fault["kind"] for pair in pairs(1)[:6] for fault in pair} == set(kinds(store))
    assert not any(one["kind"] in OF_MACHINE and other["kind"] in OF_MACHINE for one, other in pairs(1))
