"""The manual's examples where their readers run them: before the SDK of a webhook's sender, and in a worker of BullMQ."""
import base64
import contextlib
import hmac
import json
import pathlib
import re
import shutil
import subprocess
import time
import urllib.parse

import pytest

from harness.client import request
from harness.hooks import RECIPES
from harness.manual import find_recipe
from harness.node import EXAMPLES, NodeService, run_node
from harness.redis import Redis
from harness.served import Served
from harness.wait import wait_until

pytestmark = pytest.mark.release

SVIX_KEY = b"a secret that is only for tests"
SECRET = "whsec_" + base64.b64encode(SVIX_KEY).decode()


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    directory = shutil.copytree(pathlib.Path(__file__).with_name("receivers"), tmp_path_factory.mktemp("sdks") / "receivers")
    subprocess.run(["npm", "ci", "--ignore-scripts", "--prefer-offline", "--no-audit"], cwd=directory, check=True)
    return directory


# ---- webhooks ----


@pytest.fixture(scope="module")
def receiver(home):
    subprocess.run(["openssl", "genrsa", "-out", home / "sender.pem", "2048"], check=True)
    public = subprocess.check_output(["openssl", "pkey", "-in", home / "sender.pem", "-pubout"], text=True)
    service = NodeService(home, "express5", "memory:", home / "hooks.mjs", secret=SECRET, publicKey=public, recipes=RECIPES).start()
    yield service
    service.stop()


def sign(text, key=SECRET.encode()):
    return hmac.digest(key, text.encode(), "sha256")


def encode(data):
    return base64.b64encode(data).decode()


def standard(event, _attempt, _home, **more):
    body, now = json.dumps({"order": {"id": event}, "status": "paid", **more}), int(time.time())
    return body, {"webhook-id": event, "webhook-timestamp": now, "webhook-signature": "v1," + encode(sign(f"{event}.{now}.{body}", SVIX_KEY))}


def counting(event, attempt, home):
    return standard(f"{event}-{attempt}", attempt, home, order={"id": event}, attempt=attempt)


def stripe(event, attempt, _home):
    body, now = json.dumps({"id": event, "object": "event", "pending_webhooks": attempt, "data": {"object": {"id": event}}}), int(time.time())
    return body, {"Stripe-Signature": f"t={now},v1={sign(f'{now}.{body}').hex()}"}


def github(event, _attempt, _home):
    body = json.dumps({"after": event})
    return body, {"X-GitHub-Event": "push", "X-GitHub-Delivery": event, "X-Hub-Signature-256": "sha256=" + sign(body).hex()}


def shopify(event, _attempt, _home):
    body = json.dumps({"id": event})
    fields = {"Hmac-Sha256": encode(sign(body)), "Topic": "orders/paid", "Shop-Domain": "shop.example", "API-Version": "unstable",
              "Webhook-Id": event, "Event-Id": event}
    return body, {f"X-Shopify-{name}": value for name, value in fields.items()}


def cloudevent(event, attempt, _home):
    body = {"specversion": "1.0", "type": "paid", "source": "shop", "id": event, "time": f"2026-01-01T00:00:0{attempt}Z"}
    return json.dumps(body), {"Content-Type": "application/cloudevents+json"}


def batch(event, attempt, home):
    return f"[{cloudevent(event, attempt, home)[0]}]", {"Content-Type": "application/cloudevents-batch+json"}


def alipay(event, attempt, home):
    form = f"notify_id={event}&notify_time={attempt}"
    signature = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", home / "sender.pem"], input=form.encode())
    return f"{form}&sign={urllib.parse.quote_plus(encode(signature))}", {"Content-Type": "application/x-www-form-urlencoded"}


@contextlib.contextmanager
def open_route(receiver, route, directory):
    """route: a path of the receiver, or the name of a gateway's lines in the manual. Yields the function that delivers there."""
    def deliver(body, headers):
        return request(host, path, body=body.encode(), headers=list({"Content-Type": "application/json", **headers}.items()))

    receiver.forget()
    host, path = receiver, route
    with contextlib.ExitStack() as stack:
        if not route.startswith("/"):
            lines = find_recipe("text", route)
            (directory / "idem.conf").write_text(lines)
            path = lines.split()[2]
            host = stack.enter_context(Served(directory, "--config", directory / "idem.conf", "--store", "memory:",
                                              upstream=f"http://127.0.0.1:{receiver.port}", scope=None))
        yield deliver


EARLY = "early-answer"


@pytest.mark.parametrize("sender, route", [
    (standard, "webhook-route"), (standard, "/guarded/hooks"), (counting, "other-sender"), (counting, "/job/hooks/shop"),
    (stripe, "stripe-twins"), (stripe, "/guarded/checkouts"), (shopify, "shopify-twins"), (shopify, "/guarded/shop"),
    (github, EARLY), (github, "/guarded/github"), (github, "/job/github"),
    (cloudevent, "dapr-events"), (cloudevent, "/guarded/events"), (batch, "event-batches"), (alipay, "form-webhook")])
def test_an_event_runs_until_it_has_succeeded(receiver, home, tmp_path, key, sender, route):
    def is_accepted(body, headers):
        answer = deliver(body, headers)
        return answer.status == 200 and answer.body != b"fail"

    with open_route(receiver, route, tmp_path) as deliver:
        if sender not in (cloudevent, batch):  # These have no signature.
            body, headers = sender(key, 0, home)
            assert not is_accepted(body + " " if sender != alipay else body.replace("time=0", "time=9"), headers)
        (receiver.directory / "fail").touch()
        assert [is_accepted(*sender(key, attempt, home)) for attempt in range(3)] == [False, True, True], receiver.said()
        assert receiver.count() == 1
        assert is_accepted(*sender(f"{key}-next", 0, home)) and receiver.count() == 2


def test_the_job_runs_for_each_status_of_an_order(receiver, home, tmp_path, key):
    with open_route(receiver, "/job/hooks/shop", tmp_path) as deliver:
        assert {deliver(*standard(key, 0, home, status=status)).body for status in ("paid", "refunded", "paid")} == {b"success"}
    assert receiver.count() == 2


@pytest.mark.parametrize("route, runs", [("/github", 1), ("/job/github", 1), (EARLY, 1), ("/guarded/github", 0)])
def test_a_redelivery_after_a_failure_behind_octokits_202(receiver, home, tmp_path, key, route, runs):
    hold, fail = receiver.directory / "hold", receiver.directory / "fail"
    with open_route(receiver, route, tmp_path) as deliver:
        hold.touch()
        fail.touch()
        first = deliver(*github(key, 0, home))
        hold.unlink()
        wait_until(lambda: not fail.exists())
        deliver(*github(key, 1, home))
    assert (first.status, receiver.count()) == (202, runs)


# ---- BullMQ ----

JOBS = {**EXAMPLES, **RECIPES, "loop": re.sub(r": (string|unknown)(\[\])?", "", EXAMPLES["loop"]) + 'await mailAll("may", ["ann", "bob"]);',
        "first-jobs": EXAMPLES["first-jobs"].partition("const channel")[0] + "await handle(sale);"}


def queue_twice(home, recipe, failures):
    server = Redis()
    try:
        config = {"uri": f"unix:{server.socket}?timeout=10s", "socket": str(server.socket), "worker": EXAMPLES["bullmq"],
                  "recipe": JOBS[recipe], "failures": failures}
        return json.loads(run_node(home / "queue.cjs", json.dumps(config)))
    finally:
        server.stop()


@pytest.mark.parametrize("recipe, failing, effects, end", [
    ("first-jobs", "sendReceipt", "payOut sendReceipt sendReceipt sendReceipt", "completed"),
    ("first-jobs", "payOut", "payOut", "failed"),
    ("loop", "ann", "ann bob ann ann", "completed"),
    ("schedule", "sendReport", "sendReport sendReport sendReport", "completed"),
    ("batch", "openTicket", "openTicket openTicket openTicket", "completed"),
    ("steps", "ship", "charge ship", "failed"),
    ("job", "ship", "ship", "failed")])
def test_bullmq_shows_the_error_of_the_work(home, recipe, failing, effects, end):
    tried, first, second = queue_twice(home, recipe, [failing] * 2)
    assert (first["state"], first["reason"].split("\n")[0]) == ("failed", f"{failing} is refused") and "tryEffect" in first["stack"]
    assert (tried, second["state"]) == (effects.split(), end)
