"""The contract jsonrpc between the unmodified client and server of @modelcontextprotocol/sdk."""
import json
import os
import socket
import subprocess
import types

import pytest

from harness.client import request
from harness.ports import free_port
from harness.sdks import installed
from harness.wait import wait_until

pytestmark = pytest.mark.sweep


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    directory, port = installed(tmp_path_factory.getbasetemp()), free_port()
    with subprocess.Popen(["node", "mcp_server.mjs"], cwd=directory, env=dict(os.environ, PORT=str(port))) as process:
        def listens():
            assert process.poll() is None
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        try:
            wait_until(listens, 120, "the MCP server")
            yield types.SimpleNamespace(port=port, directory=directory)
        finally:
            process.kill()


def executions(server, key):
    return json.loads(request(server, "/executions", method="GET", body=None).body).count(key)


class Clients:
    """mcp_client.mjs, with one session opened."""

    def __init__(self, process, path):
        self.process, self.path = process, path
        assert self("connect") == 0

    def send(self, command, client=0, **more):
        print(json.dumps({"do": command, "client": client, "path": self.path, **more}), file=self.process.stdin, flush=True)

    def receive(self):
        return json.loads(self.process.stdout.readline())

    def __call__(self, command, **more):
        self.send(command, **more)
        return self.receive()


@pytest.fixture(params=["/json", "/events"])
def mcp(request, nginx, server):
    processes = []

    def start(extra=""):
        gateway = nginx(f"""
            location / {{
                idempotency keys;
                idempotency_contract jsonrpc;
                idempotency_key body=/params/arguments/key;
                {extra}
                proxy_http_version 1.1;
                proxy_pass http://127.0.0.1:{server.port};
            }}""")
        processes.append(subprocess.Popen(["node", "mcp_client.mjs"], cwd=server.directory, stdin=subprocess.PIPE,
                                          stdout=subprocess.PIPE, text=True, env=dict(os.environ, PORT=str(gateway.port))))
        return Clients(processes[-1], request.param)

    yield start
    for process in processes:
        process.communicate()


def error(result):
    return result["error"], result["code"], result["data"]["code"]


def test_a_session_works_from_its_beginning_to_its_end(mcp, server, key):
    clients = mcp()
    assert clients("tools") == clients("tools") == ["charge"]
    assert not clients("charge", input={"key": key, "amount": 5})["failed"]
    assert clients("state")["errors"] == []
    assert clients("end") is None
    assert executions(server, key) == 1


def test_a_lost_answer_is_replayed_in_the_same_session_and_in_a_new_one(mcp, server, key):
    clients, call = mcp(), {"key": key, "amount": 5}
    assert clients("charge", input=call, progress=True, lose=True)["message"] == "fetch failed"
    retry = clients("charge", input=call, progress=True)
    assert retry["text"].endswith(" of 5") and retry["steps"] == ([1] if clients.path == "/events" else [])
    assert clients("state")["errors"] == ["fetch failed"]
    clients("end")
    other = clients("connect")
    before = clients("state", client=other)
    assert clients("charge", client=other, input=call) == {**retry, "steps": []}
    assert clients("state", client=other) == before and clients("tools", client=other) == ["charge"]
    assert executions(server, key) == 1


def test_a_duplicate_waits_for_the_result(mcp, server, key):
    clients, call = mcp(), {"key": key, "amount": 5, "then": "hold"}
    for _ in range(2):
        clients.send("charge", input=call)
    assert clients("tools") == ["charge"]
    wait_until(lambda: executions(server, key))
    request(server, "/open", method="GET", body=None)
    first, second = clients.receive(), clients.receive()
    assert first == second and first["text"].endswith(" of 5")
    assert executions(server, key) == 1


def test_a_duplicate_that_cannot_wait_gets_an_error(mcp, server, key):
    clients, call = mcp("idempotency_wait 0;"), {"key": key, "amount": 5, "then": "hold"}
    clients.send("charge", input=call)
    wait_until(lambda: executions(server, key))
    assert error(clients("charge", input=call)) == ("McpError", -32603, "in-progress")
    request(server, "/open", method="GET", body=None)
    assert clients.receive()["text"].endswith(" of 5")
    assert executions(server, key) == 1


def test_a_reused_key_and_a_missing_one_are_invalid_parameters(mcp, server, key):
    clients = mcp()
    clients("charge", input={"key": key, "amount": 5})
    assert error(clients("charge", input={"key": key, "amount": 6})) == ("McpError", -32602, "key-reused")
    assert error(clients("charge", input={"amount": 6})) == ("McpError", -32602, "key-missing")
    assert (executions(server, key), executions(server, None)) == (1, 0)


@pytest.mark.parametrize("then, expected", [
    ("500", {"error": "StreamableHTTPError", "code": 500}), ("throw", {"failed": True}),
    ("crash", {"error": "McpError", "data": {"code": "outcome-unknown"}})], ids=["500", "throw", "crash"])
def test_a_failure_is_not_executed_again(mcp, server, key, then, expected):
    clients = mcp()
    first, retry = (clients("charge", input={"key": key, "amount": 5, "then": then}) for _ in range(2))
    assert first == retry == {**first, **expected}
    assert executions(server, key) == 1


def test_a_call_in_an_expired_session_is_executed_in_the_next(mcp, server, key):
    clients, call = mcp(), {"key": key, "amount": 5}
    assert clients("expire") == 200
    assert clients("charge", input=call)["code"] == 404
    assert clients("charge", client=clients("connect"), input=call)["text"].endswith(" of 5")
    assert executions(server, key) == 1


@pytest.mark.parametrize("mcp", ["/events"], indirect=True)
def test_a_request_of_the_server_is_answered_once(mcp, server, key):
    clients, call = mcp(), {"key": key, "amount": 5, "then": "ping"}
    first = clients("charge", input=call)
    assert not first["failed"] and clients("charge", input=call) == first
    assert clients("state")["pings"] == executions(server, key) == 1


@pytest.mark.parametrize("mcp", ["/events"], indirect=True)
def test_a_cancelled_call_is_not_executed_again(mcp, server, key):
    clients, call = mcp("idempotency_wait 0;"), {"key": key, "amount": 5, "then": "linger"}
    assert clients("charge", input=call, progress="cancel")["error"] == "McpError"
    assert error(clients("charge", input=call))[2] == "in-progress"
    clients("end")
    other = clients("connect")
    wait_until(lambda: error(clients("charge", client=other, input=call))[2] == "outcome-unknown")
    assert executions(server, key) == 1
