"""Chat completions through the unmodified openai client (HTTP/1.1) and through Node's HTTP/2 client."""
import contextlib
import json
import shutil
import subprocess

import pytest

from harness import status
from harness.apps import APPS
from harness.streams import Backend
from harness.wait import wait_until
from harness.wire import Wire

pytestmark = pytest.mark.sweep
DONE = b"data: [DONE]\n\n"
WHOLE = ["one", "two", "complete"]


def token(text):
    chunk = {"id": "chat-1", "object": "chat.completion.chunk", "choices": [{"index": 0, "delta": {"content": text}}]}
    return f"data: {json.dumps(chunk)}\n\n".encode()


def rest(client):
    return client.stdout.read().split()


class Chat:
    """A client program, a wire that can be cut, a gateway and a backend."""

    def __init__(self, stack, nginx, program, kind, key):
        self.stack, self.nginx, self.program, self.kind, self.key = stack, nginx, program, kind, key
        self.backend = stack.enter_context(Backend())

    def start(self, extra=""):
        self.gateway = self.nginx(f"""{status.LOCATION}
            location / {{ idempotency keys; {extra} proxy_pass http://127.0.0.1:{self.backend.port}; }}""", workers=1)
        self.wire = Wire(self.gateway.port if self.kind == "openai" else self.gateway.port2)
        self.stack.callback(self.wire.close)

    def call(self):
        command = ["node", self.program, self.kind, f"http://127.0.0.1:{self.wire.port}", self.key]
        client = self.stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
        self.stack.callback(client.kill)
        return client

    def open(self):
        client, execution = self.call(), self.backend.accept().start()
        execution.send(token("one"))
        assert client.stdout.readline() == "one\n"
        return client, execution


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    directory = shutil.copytree(APPS / "openai", tmp_path_factory.mktemp("openai"), dirs_exist_ok=True)
    subprocess.run(["npm", "ci", "--ignore-scripts", "--prefer-offline", "--no-audit"], cwd=directory, check=True)
    return directory / "chat.js"


@pytest.fixture(params=["openai", "http2"])
def chat(request, nginx, program, key):
    with contextlib.ExitStack() as stack:
        yield Chat(stack, nginx, program, request.param, key)


def test_after_a_cut_connection_the_retry_gets_the_whole_completion(chat):
    chat.start()
    client, execution = chat.open()
    chat.wire.left = 0
    execution.send(token("two"))
    assert rest(client) == ["broken"]
    chat.wire.left = None
    retry = chat.call()
    status.wait_for_waiters(chat.gateway, 1)
    execution.finish(DONE)
    assert rest(retry) == WHOLE


@pytest.mark.parametrize("fault", ["dead backend", "killed worker"])
@pytest.mark.parametrize("policy", ["reject", "retry"])
def test_a_broken_completion_raises_an_error_and_is_in_doubt(chat, fault, policy):
    chat.start(f"idempotency_lease 1s; idempotency_in_doubt {policy};")
    client, execution = chat.open()
    if fault == "dead backend":
        execution.close()
    else:
        chat.gateway.kill_worker(*chat.gateway.workers())
    assert rest(client) == ["broken"]
    if policy == "reject":
        assert rest(chat.call()) == ["409"]
        wait_until(lambda: " 409 in_doubt " in chat.gateway.read("access.log"))
    else:
        client, execution = chat.open()
        execution.finish(token("two"), DONE)
        assert rest(client) == WHOLE[1:] and rest(chat.call()) == WHOLE


def test_a_completion_survives_a_reload(chat):
    chat.start()
    client, execution = chat.open()
    assert chat.gateway.reload() == "reloaded"
    execution.finish(token("two"), DONE)
    assert rest(client) == WHOLE[1:] and rest(chat.call()) == WHOLE
    wait_until(lambda: len(chat.gateway.workers()) == 1, what="the old worker to end")


@pytest.mark.parametrize("chat", ["openai"], indirect=True)
def test_openai_retries_in_progress_by_itself(chat):
    chat.start("idempotency_wait 0;")
    _, execution = chat.open()
    duplicate = chat.call()
    assert " 409 in_progress " in chat.gateway.results(1)[0]
    execution.finish(token("two"), DONE)
    assert rest(duplicate) == WHOLE
