"""The contract jsonrpc between MCP's SDK 2 as a server, and clients of the revisions 2025-11-25 and 2026-07-28."""
import functools
import itertools

import pytest

from harness.manual import find_recipe
from harness.sdks import commands
from harness.wait import wait_until

pytestmark = pytest.mark.sweep
both_forms = pytest.mark.parametrize("path", ["/json", "/events"])


@pytest.fixture(scope="module")
def sdk(tmp_path_factory):
    with commands(tmp_path_factory, "mcp_revisions.mjs") as call:
        yield call


@pytest.fixture
def tool(nginx, sdk, key):
    def start(then, path="/events", extra=""):
        gateway = nginx(f"""location / {{ idempotency keys; idempotency_contract jsonrpc; idempotency_key body=/params/arguments/key;
                                          {extra} proxy_http_version 1.1; proxy_pass http://127.0.0.1:{sdk("port")}; }}""")
        return functools.partial(sdk, "charge", url=f"http://127.0.0.1:{gateway.port}{path}", key=key, amount=5, then=then)

    return start


@both_forms
@pytest.mark.parametrize("then", ["confirm", "poll"])
def test_a_call_of_several_rounds_has_one_effect(tool, sdk, key, then, path):
    charge = tool(then, path, "idempotency_wait 0;")
    first = charge()
    assert first.get("failed") is False and charge() == first == charge(kind="sdk1")
    assert charge(amount=6)["data"] == {"code": "key-reused"}
    assert sdk("effects", key=key) == [5]


@both_forms
@pytest.mark.parametrize("then, kind, code", [("visit", "sdk1", -32042), ("visit", "sdk2 as 2025", -32042), ("confirm", "sdk2", -32021), ("expire", "sdk2", -32602)])
def test_a_call_runs_once_the_client_has_done_what_an_error_asks(tool, sdk, key, path, then, kind, code):
    charge = tool(then, path)
    assert charge(kind=kind, canConfirm=code != -32021)["code"] == code
    second = charge(kind=kind)
    assert second.get("failed") is False and charge(kind=kind) == second
    assert sdk("effects", key=key) == [5]


@both_forms
def test_each_client_reads_the_record_of_any_other(tool, sdk, key, path):
    charge = tool("", path)
    for one, other in itertools.permutations(["sdk1", "sdk2", "sdk2 as 2025"], 2):
        key += "x"
        first = charge(kind=one, key=key)
        assert first.get("failed") is False and charge(kind=other, key=key) == first
        assert sdk("effects", key=key) == [5]


def test_an_earlier_client_is_told_that_it_cannot_have_a_list_as_content(tool, sdk, key):
    charge = tool("list")
    first = charge()
    assert charge(kind="sdk1")["data"] == {"code": "response-not-kept"}
    assert charge() == first and sdk("effects", key=key) == [5]


@pytest.mark.parametrize("kind", ["sdk1", "sdk2"])
def test_a_tools_error_is_recorded_unless_it_says_that_nothing_was_done(tool, sdk, key, kind):
    charge = tool("busy", extra=f"idempotency_{find_recipe('text', 'tool-errors')};")
    assert [charge(kind=kind)["failed"] for _ in range(3)] == [True, False, False]
    assert [charge(kind=kind, then="fail", key=key + "x")["failed"] for _ in range(2)] == [True, True]
    assert sdk("effects", key=key) == sdk("effects", key=key + "x") == [5]


def test_a_cancelled_tool_goes_on_and_its_result_is_replayed(tool, sdk, key):
    charge = tool("hold", extra="idempotency_wait 0;")
    assert "error" in charge(cancel=True)
    assert charge()["data"] == {"code": "in-progress"}
    sdk("finish")
    wait_until(lambda: "text" in charge())
    assert sdk("effects", key=key) == [5]


def test_without_lingering_a_cancelled_tool_stops_and_is_in_doubt(tool, sdk, key):
    charge = tool("hold", extra="idempotency_stream auto linger=0;")
    assert "error" in charge(cancel=True)
    wait_until(lambda: sdk("effects", key=key) == ["stopped"])
    assert charge()["data"] == {"code": "outcome-unknown"}
    first = charge(then="confirm", key=key + "x")
    assert first.get("failed") is False and charge(then="confirm", key=key + "x") == first
