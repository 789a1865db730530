"""The contract a2a, byte by byte and with the official client and server."""
import json
import types

import pytest

from harness.client import request
from harness.recipes import start_recipe
from harness.sdks import commands


def test_a_message_is_executed_once_and_only_a_refusal_can_be_corrected(guarded, tally):
    gateway = guarded("idempotency_contract a2a;")

    def send(number, key, version="1.0", method="SendMessage"):
        call = {"jsonrpc": "2.0", "id": number, "method": method, "params": {"message": {"messageId": key}}}
        return json.loads(request(gateway, "/?is=a", body=json.dumps(call).encode(), headers=[("A2A-Version", version)]).body)

    for code, executions in ((-32005, 2), (-32008, 2), (-32009, 2), (-32603, 1)):
        tally.bodies["a"], before = b'{"id":1,"error":{"code":%d}}' % code, tally.count()
        assert [send(number, f"für {code}", "9.0") for number in (1, 2)] == [{"id": number, "error": {"code": code}} for number in (1, 2)]
        corrected = send(3, f"für {code}")
        assert tally.count() - before == executions
    assert (corrected["id"], corrected["error"]["data"][0]["metadata"]) == (3, {"code": "key-reused"})
    assert send(1, None)["error"]["data"][0]["metadata"] == {"code": "key-missing"}
    assert send(1, None, method="GetTask") == json.loads(tally.bodies["a"])


@pytest.fixture(scope="module")
def sdk(tmp_path_factory):
    with commands(tmp_path_factory, "a2a.mjs") as call:
        yield call


@pytest.mark.sweep
@pytest.mark.parametrize("stream", [False, True])
@pytest.mark.parametrize("path, version", [("/rpc", "1.0"), ("/rpc", "0.3"), ("/rest", "1.0")])
def test_the_official_client_gets_one_answer_to_a_message(nginx, sdk, key, path, version, stream):
    if path == "/rest":
        gateway = start_recipe(nginx, "a2a_rest.conf", types.SimpleNamespace(port=sdk("port")), {"$http_authorization": "$remote_addr"})
    else:
        gateway = nginx(f"location / {{ idempotency keys; idempotency_contract a2a; proxy_http_version 1.1; proxy_pass http://127.0.0.1:{sdk('port')}; }}")
    assert sdk("connect", url=f"http://127.0.0.1:{gateway.port}{path}", version=version) is None
    assert "required extension" in sdk("send", key=key, stream=stream, extension=False)["message"]
    assert [sdk("send", key=key, stream=stream) for _ in range(2)] == ["answer 1"] * 2
    assert "new key" in sdk("send", key=key, stream=stream, text="Pay 6.")["message"]
    assert "not found" in sdk("task")["message"]
