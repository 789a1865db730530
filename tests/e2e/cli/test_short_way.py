"""The production file and the commands of the gateway's guide run as the manual has them."""
import json
import os
import re
import signal
import subprocess
import uuid

import pytest

from harness.client import request as send
from harness.idem import IDEM
from harness.manual import find_recipe
from harness.ports import free_port
from harness.redis import Redis
from harness.tools import Server
from harness.wait import wait_until

pytestmark = pytest.mark.release

REFUNDS = "/users/7/refunds"


class Reader:
    """Follows the manual. Only addresses and directories differ, and what root needs."""

    def __init__(self, home, api, redis):
        self.home, self.api, self.gateways, self.front = home, api, [], None
        self.store = f"redis://127.0.0.1:{redis.port}"
        self.env = os.environ | {"PATH": f"{os.path.dirname(IDEM)}:{os.environ['PATH']}", "TMPDIR": str(home), "no_proxy": "*",
                                 "IDEM_SERVE_WORKERS": "1", **({"IDEM_SERVE_USER": "root"} if os.getuid() == 0 else {})}
        self.places = {"127.0.0.1:9000": f"127.0.0.1:{api.port}", "https://login.example.com": f"http://127.0.0.1:{api.port}",
                       "10.0.0.0/24": "127.0.0.1", "rediss://:PASSWORD@keys.internal:6379": self.store, "/var/lib/idem": f"{home}/state"}

    def recipe(self, name, language="sh"):
        text = find_recipe(language, name)
        for theirs, ours in self.places.items():
            text = text.replace(theirs, ours)
        return text

    def run(self, script, **variables):
        done = subprocess.run(["bash", "-ec", script], cwd=self.home, env=self.env | variables, capture_output=True, text=True, timeout=60, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def serve(self, command, port):
        self.gateways.append(Server(command.split(), port, cwd=self.home, env=self.env))
        return self.gateways[-1]

    def token(self, user="ann"):
        return send(self.api, f"/token/{user}").body.decode()

    def post(self, target, key, user="ann", crash=None):
        """Each request has a new token."""
        headers = [("Authorization", f"Bearer {self.token(user)}"), ("Content-Type", "application/json"), *([("X-Crash", crash)] if crash else [])]
        return send(self.front, target, key, headers=headers, body=b'{"amount":10}')

    def count_provider_charges(self):
        return json.loads(send(self.api, "/provider", method="GET", body=None).body)["count"]

    def leave_in_doubt(self, target, crash="after"):
        key = str(uuid.uuid4())
        assert self.post(target, key, crash=crash).status == 502
        return key


@pytest.fixture
def reader(application, tmp_path):
    redis = Redis("--maxmemory", "1gb", "--appendonly", "yes", "--appendfsync", "always")
    made = Reader(tmp_path, application("short_way.py"), redis)
    yield made
    for gateway in made.gateways:
        gateway.process.send_signal(signal.SIGINT)  # SIGTERM would wait for the drain delay.
        gateway.process.wait(30)
    redis.stop()


@pytest.fixture
def production(reader, nginx):
    """Two replicas, which get the balancer's requests in turn."""
    ports = {"idem.conf": free_port(), "second.conf": free_port()}
    for name, port in ports.items():
        text = reader.recipe("idem.conf", "text").replace("listen 8080", f"listen 127.0.0.1:{port}")
        text = text.replace("route POST /charges\n", reader.recipe("gateway-ask", "text"))
        (reader.home / name).write_text(text.replace("10.0.1.5:8081", f"127.0.0.1:{free_port()}"))
    reader.run(reader.recipe("secrets"))
    for name, port in ports.items():
        reader.serve(f"idem serve --config {name}", port)
    replicas = " ".join(f"server 127.0.0.1:{port};" for port in ports.values())
    reader.front = nginx("""location / { proxy_pass http://replicas; proxy_set_header Host $http_host;
                                         proxy_set_header X-Forwarded-Proto https; }""", http=f"upstream replicas {{ {replicas} }}", workers=1)
    reader.places["localhost:8080"] = f"127.0.0.1:{reader.front.port}"
    return reader


def test_the_production_file_guards_users_and_webhooks_without_a_warning(production):
    for user, replays in (("ann", 1), ("bob", 0)):
        printed = production.run(production.recipe("renewed"), FIRST_TOKEN=production.token(), SECOND_TOKEN=production.token(user))
        assert (printed.count("HTTP/1.1 201"), printed.count("Idempotent-Replayed: true")) == (2, replays)
    assert json.loads(production.post(REFUNDS, str(uuid.uuid4())).body)["scheme"] == "https"
    assert [production.post(target, None).status for target in (REFUNDS, "/login")] == [400, 201]
    event = {"body": b'{"id":"evt_1"}', "headers": [("Content-Type", "application/json")]}
    assert [send(production.front, "/hooks/stripe", **event).replayed for _ in range(2)] == [False, True]
    assert re.findall("^(?:warning|problem).*", production.run("idem doctor idem.conf"), re.M) == []


def test_the_api_is_asked_about_a_doubt(production):
    keys = (production.leave_in_doubt("/charges", crash) for crash in ("before", "after", "during"))
    retries = [production.post("/charges", f'"{key}"') for key in keys]  # Quotes make no other key.
    assert [(retry.status, retry.replayed) for retry in retries] == [(201, False), (201, True), (201, False)]
    assert [json.loads(retry.body)["id"] for retry in retries] == [1, 2, 3]
    assert production.count_provider_charges() == 3


def test_the_retry_of_a_500_finishes_the_charge(production):
    assert [production.post("/charges", "order-1", crash=crash).status for crash in ("error", "error", None)] == [500, 500, 201]
    assert production.count_provider_charges() == 1


def test_two_users_with_one_key_are_both_charged_by_the_provider(production):
    assert [production.post("/charges", "order-1", user).status for user in ("ann", "bob")] == [201, 201]
    assert production.count_provider_charges() == 2


def test_a_doubt_is_resolved_by_hand(production):
    for recipe, replayed in (("retry", False), ("done", True)):
        key = production.leave_in_doubt(REFUNDS)
        assert production.post(REFUNDS, key).status == 409
        row = re.search(f".*{key} POST {REFUNDS}.*", production.run(production.recipe("list")))[0]
        assert len(re.findall(r"\d{4}-\d\d-\d\dT", row)) == 3, "the last change, the request, and the start of the doubt"
        production.run(production.recipe(recipe).rstrip() + " --yes", ID=row.split()[0])
        retry = production.post(REFUNDS, key)
        assert (retry.status, retry.replayed, b"ch_1" in retry.body) == (201, replayed, replayed)


def test_the_four_steps_of_a_rollout(reader):
    def retry_is_replayed():
        key = str(uuid.uuid4())
        return reader.post(REFUNDS, key).body == reader.post(REFUNDS, key).body

    def edit(old, new):
        file.write_text(file.read_text().replace(f"\n{old}\n", f"\n{new}\n"))
        reader.front.process.send_signal(signal.SIGHUP)

    file, port = reader.home / "idem.conf", free_port()
    setup, serve = reader.recipe("observe").splitlines()
    reader.run(f"{setup} --yes --caller 'oidc http://127.0.0.1:{reader.api.port}/ audience=payments' --store {reader.store} "
               f"--route 'POST /users/{{id}}/refunds' --listen 127.0.0.1:{port} --status 127.0.0.1:{free_port()}")
    reader.front = reader.serve(serve, port)
    assert not retry_is_replayed()
    assert "\nReady: " in reader.run(reader.recipe("report"))
    edit("observe on", "observe off")
    wait_until(retry_is_replayed)
    assert reader.post(REFUNDS, None).status == 201
    edit("required off", "")
    wait_until(lambda: reader.post(REFUNDS, None).status == 400)
