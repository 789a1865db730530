"""An MCP call whose rounds do work. Each round runs once, and the next one still runs."""
import concurrent.futures
import json

import pytest

from harness import status
from harness.client import request
from harness.wait import wait_until

DONE = {"resultType": "complete"}
FORMS = {"json": ("h=Content-Type:application/json&gz=1", "%s"), "events": ("h=Content-Type:text/event-stream&chunked=1", "data: %s\n\n")}


def pause(state, **more):
    return {"resultType": "input_required", "requestState": state, **more}


@pytest.fixture(params=FORMS)
def form(request):
    return FORMS[request.param]


@pytest.fixture
def tool(guarded, tally, key, form):
    """call() takes the result that the server would give, and returns the one that the client gets, or Idem's code."""
    def start(extra=""):
        gateway = guarded(f"idempotency_contract jsonrpc; proxy_http_version 1.1; gunzip on; set $args is=a&{form[0]}&$http_x_script; {extra}", status.LOCATION)

        def call(result, script="", headers=(), **params):
            tally.bodies["a"] = (form[1] % json.dumps({"id": 1, "result": result})).encode()
            body = json.dumps({"id": 1, "method": "tools/call", "params": params}).encode()
            answer = json.loads(request(gateway, "/", key, body=body, headers=[("X-Script", script), *headers]).body.removeprefix(b"data: "))
            return answer["result"] if "result" in answer else answer["error"]["data"]["code"]

        call.gateway = gateway
        return call

    return start


@pytest.mark.each_store("ci")
@pytest.mark.parametrize("extra, more", [("", {}), ("idempotency_in_doubt retry;", {"inputRequests": {}})], ids=["reject", "retry"])
def test_each_round_runs_once(tool, tally, extra, more):
    call, first = tool(extra), pause("é1", **more)
    assert [call(first) for _ in range(3)] == [first] * 3 and tally.count() == 1
    assert call(DONE, requestState="é1", arguments="other") == "key-reused"
    assert [call(pause("2"), requestState="é1") for _ in range(3)] == [pause("2")] * 3 and tally.count() == 2
    assert call(DONE) == call(DONE, requestState="guessed") == pause("2")
    call(DONE, "status=429", requestState="2")
    assert call(DONE) == pause("2") and tally.count() == 3
    assert call(DONE, requestState="2") == call({}, requestState="2") == call({}, requestState="é1") == call({}) == DONE
    assert [seen.header("Idempotency-Attempt") for seen in tally.requests] == [["1"]] * 4


@pytest.mark.each_store("ci")
def test_duplicates_of_a_later_round_wait_for_it(tool, tally):
    call = tool()
    call(pause("1"))
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        answers = [pool.submit(call, pause("2"), "gate=g", requestState="1") for _ in range(8)]
        wait_until(lambda: tally.count() == 2)
        status.wait_for_waiters(call.gateway, 7)
        tally.open("g")
    assert [each.result() for each in answers] == [pause("2")] * 8 and tally.count() == 2


def test_a_refusal_of_a_later_round_gives_the_key_to_no_other_call(tool):
    call = tool()
    call(pause("1"))
    call({}, "status=422", requestState="1")
    assert call(DONE, arguments="other") == "key-reused"


def test_the_log_tells_a_round_from_a_duplicate(tool, tally):
    call = tool("proxy_set_header X-Digest $idempotency_log_digest;")
    for params in ({}, {"requestState": "1"}, {"requestState": "1"}):
        call(pause("1"), **params)
    first, second, again = (seen.header("X-Digest") for seen in tally.requests)
    assert first != second == again


def test_a_server_can_be_polled_with_one_state(tool):
    call = tool()
    assert call(pause("job")) == call(pause("job"), requestState="job") == pause("job")
    assert call(DONE, requestState="job") == DONE


@pytest.mark.parametrize("state", [{}, {"requestState": "2"}], ids=["stateless", "with a state"])
def test_a_question_after_work_does_not_free_the_key(tool, tally, state):
    call, question = tool(), {"resultType": "input_required", "inputRequests": {"sure": {}}, **state}
    call(pause("1"))
    assert call(question, requestState="1") == call(DONE, requestState="1") == call(DONE) == question
    assert call(DONE, inputResponses={"sure": {}}, **state) == DONE and tally.count() == 3


def test_a_rule_records_the_question_of_a_tool_that_acts_first(tool, tally):
    call, question = tool("idempotency_outcome executed body=/result/resultType=input_required;"), pause("1", inputRequests={"sure": {}})
    assert call(question) == call(DONE) == question
    assert call(DONE, requestState="1", inputResponses={"sure": {}}) == DONE and tally.count() == 2


def test_a_lost_round_is_in_doubt_also_after_a_change_of_scope(tool, tally):
    call, renamed = tool("idempotency_scope $http_x_new; idempotency_former_scope $http_x_old;"), [("X-New", "b"), ("X-Old", "a")]
    call(pause("1"), headers=[("X-New", "a")])
    assert [call(DONE, script, renamed, requestState="1") for script in ("drop=1", "")] == ["outcome-unknown"] * 2
    assert tally.count() == 2


def test_the_next_round_runs_with_a_fingerprint_that_compares_states(tool, tally):
    call = tool("idempotency_fingerprint_body json ignore=/id;")
    assert call(pause("1")) == call(DONE) == pause("1")
    assert call(DONE, requestState="1") == call({}, requestState="1") == DONE and tally.count() == 2


def test_an_outer_gateway_without_the_contract_lets_the_next_round_through(guarded, nginx, tally, key):
    inner = guarded("idempotency_contract jsonrpc;")
    outer = nginx(f"location / {{ idempotency keys; idempotency_scope shared; proxy_pass http://127.0.0.1:{inner.port}; }}")
    for number, (params, result) in enumerate([({}, pause("1")), ({"requestState": "1"}, DONE)]):
        tally.bodies["a"] = json.dumps({"id": number, "result": result}).encode()
        assert request(outer, "/?is=a", key, body=json.dumps({"id": number, "method": "tools/call", "params": params}).encode()).body == tally.bodies["a"]
