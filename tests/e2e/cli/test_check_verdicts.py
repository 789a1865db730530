"""idem check names each planted fault, fails no correct dialect, and passes nothing without evidence."""
import itertools
import json
import select
import threading
import time
import uuid

import pytest

from harness.check import ALICE, CALLERS, CHARGE, check, shop

assert shop

ABOUT_EXECUTIONS = {"retry", "race", "hang-up", "renewed"}
FAULTS = {
    "no guard": {"retry", "replay", "race", "hang-up", "other-body", "renewed"},
    "check-then-set": {"race"},
    "no fingerprint": {"other-body"},
    "no scope": {"other-caller"},
    "release on disconnect": {"hang-up"},
    "scope by token": {"renewed"},
    "replay before authentication": {"no-credentials"},
    "long keys ignored": {"malformed-key"},
    "crash without a key": {"missing-key"},
    "crash on a retry": {"replay"},
    "executes, then replays": {"retry", "renewed", "hang-up"},
}


def constant(*_):
    return {"ok": True}


def quick(names, *these):
    """The others are left to the sweep."""
    return [pytest.param(name, marks=() if name in these else pytest.mark.sweep) for name in names]


@pytest.mark.parametrize("fault", quick(FAULTS, "no guard", "check-then-set", "no fingerprint", "no scope", "release on disconnect"))
def test_each_planted_fault_is_named(shop, fault):
    # These faults show only while an execution lasts, also on a busy machine.
    report = check(shop(fault=fault, work=0.5 if fault in ("check-then-set", "release on disconnect") else 0))
    # By chance, the retry after a hang-up races too, and a late racer is a retry.
    assert report.failed - {{"check-then-set": "hang-up", "executes, then replays": "race"}.get(fault)} == FAULTS[fault]


@pytest.mark.parametrize("fault,rule", [("no guard", "retry"), ("check-then-set", "race"), ("no fingerprint", "other-body"),
                                        ("no scope", "other-caller"), ("scope by token", "renewed")])
def test_identifiers_reveal_a_fault_without_a_count(shop, fault, rule):
    assert rule in check(shop(fault=fault, work=0.4 if rule == "race" else 0), counted=False).failed


@pytest.mark.parametrize("fault,rule", [("no guard", "retry"), ("no fingerprint", "other-body"), ("no scope", "other-caller")])
def test_a_count_reveals_a_fault_behind_a_constant_response(shop, fault, rule):
    assert rule in check(shop(fault=fault, result=constant, work=0)).failed


@pytest.mark.parametrize("settings", [{}, {"fault": "executes, then replays"}, {"fault": "release on disconnect"}], ids=str)
def test_equal_responses_alone_prove_no_single_execution(shop, settings):
    report = check(shop(**settings), counted=False)
    assert not ABOUT_EXECUTIONS & report.passed and "replay" in report.passed and "--count" in report.json["note"]


@pytest.mark.parametrize("result", [constant, lambda *_: b"", lambda *_: {"at": int(time.time() * 20)}])
def test_responses_that_name_nothing_pass_no_unguarded_api(shop, result):
    report = check(shop(fault="no guard", result=result), counted=False)
    assert report.passed == {"missing-key", "malformed-key", "no-credentials"}


def with_request_id(body, _):
    return {**body, "request_id": str(uuid.uuid4()), "meta": {"servedAt": time.time()}}


def with_event_id(body, _):
    return {**body, "event_id": str(uuid.uuid4())}


def per_caller_numbers():
    numbers = {"alice": itertools.count(1), "bob": itertools.count(1)}
    return lambda _, request: {"id": next(numbers["bob" if "bob" in request.headers["Authorization"] else "alice"])}


DIALECTS = {
    "409 for duplicates": dict,
    "duplicates wait": lambda: {"waits": True},
    "400 for another body": lambda: {"reused": 400},
    "409 for another body": lambda: {"reused": 409},
    "errors in a 200": lambda: {"reused": 200, "busy": 200, "missing": 200},
    "optional keys": lambda: {"missing": None},
    "long keys": lambda: {"key_max": 1000},
    "volatile members": lambda: {"dress": with_request_id},
    "the current state": lambda: {"dress": lambda body, _: {**body, "age": time.time()}},
    "a constant response": lambda: {"result": constant},
    "a constant response with volatile members": lambda: {"result": constant, "dress": with_request_id},
    "an id for each response": lambda: {"result": lambda number, _: {"reference": f"R{number}"}, "dress": with_event_id},
    "text": lambda: {"result": lambda number, _: b"charge %d" % number},
    "numbers per caller": lambda: {"result": per_caller_numbers()},
    "a rate limit": lambda: {"rate": 4},
    "no time to hang up": lambda: {"work": 0},
}


@pytest.mark.parametrize("dialect", quick(DIALECTS, "409 for duplicates", "duplicates wait", "a constant response with volatile members"))
def test_a_correct_api_passes_in_any_dialect(shop, dialect):
    report = check(shop(**DIALECTS[dialect]()), settle="300ms")
    # A rate limit may hit the request that hangs up. With numbers per caller, both callers get equal responses.
    may_be_untold = {"a rate limit": {"hang-up"}, "numbers per caller": {"other-caller"}}.get(dialect, set())
    assert not report.failed and report.untold <= may_be_untold and not report.not_tried


@pytest.mark.parametrize("dialect", DIALECTS)
def test_without_a_count_no_dialect_fails(shop, dialect):
    assert not check(shop(**{**DIALECTS[dialect](), "work": 0}), counted=False).failed


def test_an_api_without_authentication_leaks_nothing(shop):
    assert check(shop(callers=None, work=0), *CHARGE).not_tried == {"no-credentials", "other-caller", "renewed"}
    report = check(shop(callers=None, work=0), *ALICE, *CHARGE)
    assert not report.failed and "no-credentials" in report.untold


def test_a_body_that_is_invalid_anyway_proves_no_comparison(shop):
    api = shop(fault="no fingerprint", work=0, intercept=lambda request: (422, {}) if b"101" in request.body else None)
    report = check(api)
    assert "other-body" in report.untold and "--other-data" in report.evidence["other-body"]
    api.requests.clear()
    assert check(api, *ALICE, *CHARGE, "--other-data", '{"amount":200}').failed == {"other-body"}


def test_credentials_that_are_invalid_anyway_prove_no_scope(shop):
    report = check(shop(fault="no scope", work=0), *ALICE, *CHARGE, "--other-caller", "Authorization: Bearer expired",
                   "--renewed", "Authorization: Bearer mistyped")
    assert {"other-caller", "renewed"} <= report.untold


@pytest.mark.release
def test_a_request_that_succeeds_only_once_fails_nothing(shop):
    api = shop(work=0)
    api.intercept = lambda request: None if api.key_of(request) == api.key_of(api.requests[0]) else (409, {})
    report = check(api)
    assert not report.failed and {"new-key", "race", "hang-up", "other-body", "missing-key", "malformed-key"} <= report.untold


@pytest.mark.release
@pytest.mark.parametrize("status", [201, 202])
@pytest.mark.parametrize("fault,failed", [(None, set()), ("executes, then replays", {"retry"})])
def test_late_effects_are_awaited(shop, status, fault, failed):
    report = check(shop(lag=0.3, status=status, fault=fault), *ALICE, *CHARGE, settle="1500ms")
    assert report.failed - {"hang-up"} == failed and not report.untold and bool(report.failed) == bool(failed)


@pytest.mark.release
@pytest.mark.parametrize("status, work, verdict", [(500, 0.03, "failed"), (499, 0, "failed"), (201, 0.03, "failed"), (409, 0.03, "untold")])
def test_an_operation_that_a_hang_up_cancels_for_good_is_lost(shop, status, work, verdict):
    api = shop(work=0)
    execute = api.execute

    def unless_cancelled(request, _=None):
        # The third key is the one whose client hangs up. A fast API waits for that, however busy the machine is.
        return (status, {}) if select.select([request.connection], [], [], 30 if len(api.records) == 3 else work)[0] else execute(request)

    api.execute = unless_cancelled
    report = check(api, *ALICE, *CHARGE)
    assert "hang-up" in getattr(report, verdict) and report.failed <= {"hang-up"}
    assert ("the operation is lost" in report.evidence["hang-up"]) == (verdict == "failed")


def test_effects_that_come_too_late_prove_nothing(shop):
    api = shop(work=0)
    api.effect = lambda: None
    report = check(api)
    assert not report.failed and ABOUT_EXECUTIONS <= report.untold and "--settle" in report.json["note"]


def test_a_count_that_others_change_proves_nothing(shop):
    api = shop(work=0)
    api.count = f"echo other >> {api.ledger}; {api.count}"
    report = check(api)
    assert not report.failed and ABOUT_EXECUTIONS <= report.untold and "other traffic" in report.json["note"]


def test_an_execution_may_add_several_to_the_count(shop):
    api = shop(work=0, fault="no fingerprint")
    api.count = f"wc -c < {api.ledger}"
    report = check(api)
    assert report.failed == {"other-body"} and ABOUT_EXECUTIONS <= report.passed


def test_a_count_may_cover_only_the_first_caller(shop):
    api = shop(work=0, fault="long keys ignored")
    effect = api.effect
    api.effect = lambda: "bob" in api.requests[-1].headers["Authorization"] or effect()
    report = check(api)
    assert report.failed == {"malformed-key"} and not report.untold


def test_a_count_that_breaks_on_the_way_proves_nothing(shop):
    api = shop(work=0)
    api.count = f"[ $({api.count}) -lt 3 ] && {api.count}"
    report = check(api)
    assert not report.failed and ABOUT_EXECUTIONS <= report.untold and "exited with 1" in report.json["note"]


@pytest.mark.parametrize("status", [429, 403])
def test_duplicates_that_a_rate_limit_stops_did_not_race(shop, status):
    api, seen, lock = shop(fault="check-then-set", work=0), [], threading.Lock()

    def limit(request):
        with lock:
            seen.append(api.key_of(request))
            return (status, {}, ("Retry-After", "60")) if seen.count(seen[-1]) > 1 else None

    api.intercept = limit
    report = check(api, *ALICE, *CHARGE)
    assert {"race", "retry"} <= report.untold and not report.failed


@pytest.mark.release
@pytest.mark.parametrize("status", quick([409, 429, 503], 429))
def test_the_announced_number_holds_whatever_the_api_answers(shop, status):
    api = shop(work=0, missing=None, key_max=1000)
    api.intercept = lambda _: (status, {}) if len(api.requests) > 2 else None
    report = check(api, *ALICE, *CHARGE, *CALLERS, counted=False)
    assert not report.failed and not ABOUT_EXECUTIONS & report.passed


def test_duplicates_that_crash_were_still_not_executed(shop):
    assert "race" in check(shop(busy=500)).passed


def test_an_api_that_refuses_every_used_key_shows_no_comparison(shop):
    api = shop(work=0)
    api.intercept = lambda request: (400, {}) if ("alice", api.key_of(request)) in api.records else None
    report = check(api, *ALICE, *CHARGE)
    assert not report.failed and "retry" in report.passed and {"replay", "other-body"} <= report.untold


def test_a_refusal_that_names_the_first_result_is_a_leak(shop):
    api = shop(work=0)
    api.intercept = lambda request: ((409, {"error": "used for ch_1"}) if "alice" not in str(request.headers["Authorization"]) and
                                     ("alice", api.key_of(request)) in api.records else None)
    assert check(api, counted=False).failed == {"no-credentials", "other-caller"}


@pytest.mark.parametrize("result", [lambda number, _: {"reference": f"R{number}"}, constant])
def test_an_id_for_each_response_hides_no_leak(shop, result):
    assert check(shop(work=0, fault="no scope", result=result, dress=with_event_id)).failed == {"other-caller"}


@pytest.mark.parametrize("owner", [False, True])
def test_numbers_per_caller_are_no_leak_if_only_the_first_is_counted(shop, owner):
    number = per_caller_numbers()
    api = shop(work=0, result=lambda *both: {**number(*both), "owner": owner and both[1].headers["Authorization"][7:10]})
    effect = api.effect
    api.effect = lambda: "bob" in api.requests[-1].headers["Authorization"] or effect()
    assert not check(api).failed


@pytest.mark.release
def test_a_credential_that_was_not_replaced_proves_nothing(shop):
    words = (*ALICE, *CHARGE, *CALLERS, "-b", "session=alice")
    report = check(shop(work=0, fault="no scope"), *words)
    assert report.untold == {"other-caller", "renewed"} and "Cookie" in report.evidence["other-caller"]
    assert check(shop(work=0, fault="no scope"), *words, "--other-caller", "Cookie:").failed == {"other-caller"}


@pytest.mark.parametrize("busy,body,verdict", [(201, {"id": "ch_0"}, "failed"), (201, {}, "untold"), (202, {}, "passed")])
def test_racers_that_succeed_need_the_result_of_the_winner(shop, busy, body, verdict):
    assert "race" in getattr(check(shop(work=0.3, busy=busy, error=body), *ALICE, *CHARGE), verdict)


def test_requests_without_a_key_must_not_share_one(shop):
    api = shop(work=0, key_of=lambda request: request.headers["Idempotency-Key"] or "none")
    assert check(api).failed == {"missing-key"}


def test_credentials_in_the_body_are_said_to_be_left_alone(shop):
    report = check(shop(work=0, callers=None), "-d", "amount=1&api_key=secret", counted=False)
    assert "in the body" in report.json["not_tried"][0]["reason"]


def call(request):
    return json.loads(request.body)


@pytest.mark.parametrize("stream", [False, True])
@pytest.mark.parametrize("own_id", [False, True])
def test_a_json_rpc_replay_needs_the_id_of_the_retry(shop, own_id, stream):
    def dress(body, request):
        body = json.dumps({"jsonrpc": "2.0", "id": call(request)["id"], **body,
                           **({"id": call(request)["id"]} if own_id else {})}).encode()
        return b'data: {"jsonrpc":"2.0","method":"progress"}\n\nevent: message\ndata: %s\n\n' % body if stream else body

    api = shop(work=0, status=200, reused=200, busy=200, missing=200, error={"error": {"code": -32000}}, dress=dress,
               key_of=lambda request: call(request)["params"].get("token"), fingerprint=lambda request: call(request)["params"],
               result=lambda number, request: {"id": call(request)["id"], "result": {"text": f"charge {number}"}})
    report = check(api, *ALICE, "--key-in", "body=/params/token", "--json",
                   '{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"charge","token":"x","amount":5}}')
    assert report.failed == (set() if own_id else {"replay"}) and not report.untold
    assert len({call(request)["id"] for request in api.requests}) == len(api.requests)
