"""The contract openai, byte by byte and with the official client."""
import concurrent.futures
import json

import pytest

from harness.client import request
from harness.sdks import commands
from harness.stores import store_line
from harness.wait import wait_until

JSON, EVENTS = "is=a&h=Content-Type:application/json", "is=a&h=Content-Type:text/event-stream&chunked=1"
OVERLOADED = {"error": {"type": "service_unavailable_error", "code": "server_is_overloaded", "message": "Overloaded."}}
TOKEN = {"id": "c", "object": "chat.completion.chunk", "choices": [{"delta": {"content": "Hello"}}]}
BASE64_OF_2_MB = 2796204
IMAGE = json.dumps({"data": [{"b64_json": "A" * BASE64_OF_2_MB}]}).encode()


def stream(*events):
    return "".join(f"data: {text}\n\n" for text in (*map(json.dumps, events), "[DONE]")).encode()


@pytest.fixture
def model(guarded):
    return lambda script, extra="": guarded(f"idempotency_contract openai; proxy_http_version 1.1; set $args {script}; {extra}", http=store_line(size="8m"))


def test_a_stream_that_ends_in_an_error_is_not_recorded(model, tally):
    gateway = model(EVENTS)
    for key, (events, expected) in enumerate([
            ([TOKEN], "replayed"), ([{"type": "response.completed", "response": {"error": None}}], "replayed"),
            ([OVERLOADED], "executed"), ([{"type": "error", "error": {"type": "overloaded_error"}}], "executed"),
            ([TOKEN, OVERLOADED], "outcome-unknown"), ([TOKEN | OVERLOADED], "outcome-unknown"), ([{"error": {}}], "outcome-unknown"),
            ([{"type": "error"}], "outcome-unknown"), ([{"type": "response.failed"}], "outcome-unknown")]):
        tally.bodies["a"] = stream(*events)
        first, retry = (request(gateway, "/", str(key)) for _ in range(2))
        assert first.body == tally.bodies["a"]
        assert (json.loads(retry.body)["error"]["code"] if retry.status != 200 else "replayed" if retry.replayed else "executed") == expected, events


@pytest.mark.each_store("ci")
def test_an_image_and_a_job_with_an_error_are_replayed(model, tally):
    gateway = model(JSON)
    for key, tally.bodies["a"] in (("image", IMAGE), ("job", json.dumps({"id": "job"} | OVERLOADED).encode())):
        first, retry = (request(gateway, "/", key) for _ in range(2))
        assert retry.replayed and retry.same_as(first) and retry.get("X-Should-Retry") == "false"
    assert not request(gateway, "/", "job", headers=[("OpenAI-Project", "other")]).replayed


@pytest.fixture(scope="module")
def sdk(tmp_path_factory):
    with commands(tmp_path_factory, "apis.mjs") as call:
        yield call


@pytest.mark.sweep
@pytest.mark.parametrize("events, extra", [([OVERLOADED], ""), ([TOKEN, OVERLOADED], "idempotency_in_doubt retry;")])
def test_the_client_gets_its_text_after_an_overload(model, sdk, tally, key, events, extra):
    port = model(EVENTS, extra).port
    tally.bodies["a"] = stream(*events)
    assert sdk("chat", port=port, key=key)["code"] == "server_is_overloaded"
    tally.bodies["a"] = stream(TOKEN)
    assert [sdk("chat", port=port, key=key) for _ in range(2)] == ["Hello"] * 2 and tally.count() == 2


@pytest.mark.sweep
@pytest.mark.parametrize("script, code", [("rst=1", "outcome-unknown"), (JSON + "&status=500", "broken")])
def test_the_client_shows_a_final_error_and_does_not_repeat_it(model, sdk, tally, key, script, code):
    gateway = model(script)
    tally.bodies["a"] = b'{"error":{"code":"broken","message":"Sorry."}}'
    for prompt, expected in (("a", (500, code)), ("a", (500, code)), ("b", (422, "key-reused"))):
        error = sdk("image", port=gateway.port, key=key, prompt=prompt)
        assert (error["status"], error["code"]) == expected and error["message"].endswith(".")
    assert (tally.count(), len(gateway.results(3))) == (1, 3)


@pytest.mark.sweep
def test_the_client_repeats_a_duplicate_until_it_gets_the_image(model, sdk, tally, key):
    gateway = model(JSON + "&gate=g", "idempotency_wait 0;")
    tally.bodies["a"] = IMAGE
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(request, gateway, "/images/generations", key, body=b'{"prompt": "a cat"}', headers=[("Authorization", "Bearer test")])
        wait_until(tally.count)
        assert sdk("image", port=gateway.port, key=key, retries=0)["code"] == "in-progress"
        duplicate = pool.submit(sdk, "image", port=gateway.port, key=key, retries=30)
        gateway.results(2)
        tally.open("g")
    assert duplicate.result() == BASE64_OF_2_MB and tally.count() == 1
