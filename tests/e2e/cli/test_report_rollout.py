"""A roll-out with real gateways: observe, read the report, and run what it prints."""
import json
import re
import subprocess
import uuid

import pytest

from harness.client import Http1, request
from harness.idem import idem
from harness.served import Served
from harness.wait import wait_until


class Traffic:
    def __init__(self, gateway, tally):
        self.gateway, self.tally, self.answers, self.before = gateway, tally, [], tally.count()

    def post(self, agent, target, key=None, body="{}", auth=("Authorization", "Bearer ann")):
        self.answers.append(request(self.gateway, target, key, body=body.encode(), headers=[("User-Agent", agent), auth]))
        if isinstance(self.gateway, Served):
            # The report depends on the order of the lines, and a worker writes its line after the response.
            self.gateway.logged(len(self.answers))

    def time_out_and_retry(self, agent, path):
        key, before = new_key(), self.tally.count()
        with Http1(self.gateway.port) as client:
            client.send(f"{path}?gate={key}", key, headers=[("User-Agent", agent), ("Authorization", "Bearer ann")])
            wait_until(lambda: self.tally.count() > before)
        self.answers.append(None)
        self.tally.open(key)
        self.post(agent, f"{path}?gate={key}", key)

    def refusals(self):
        return [json.loads(answer.body)["code"] for answer in self.answers if answer and b'"code"' in answer.body]

    def prevented(self):
        return len(self.answers) - (self.tally.count() - self.before)


def new_key():
    return str(uuid.uuid4())


def five_clients(traffic):
    """Eleven duplicates: six with their key, four without a key, and one under a new key."""
    for number in range(3):
        traffic.time_out_and_retry("impatient", f"/api/payments/{number}/capture")
    for body in "aabbbccd":
        traffic.post("keyless", "/api/payments", body=body)
    for body in "ef":
        key = new_key()
        for token in ("old", "new"):
            traffic.post("renewing", "/api/payments", key, body, ("Authorization", f"Bearer {token}"))
    for key, body in [(new_key(), "g")] * 2 + [(new_key(), "h"), (new_key(), "h")]:
        traffic.post("cookies", "/api/cart", key, body, ("Cookie", "session=1"))
    key = new_key()
    for number in range(3):
        traffic.post("reusing", f"/api/orders/{number}", key)
    traffic.post("impatient", "/api/orders", new_key())
    traffic.post("impatient", "/API/payments", new_key())
    return traffic


def last_paragraph(*words):
    return idem("report", *words).split("\n\n")[-1]


def through_shell(text):
    return subprocess.check_output(["sh", "-c", r"printf '%s\0'" + text], text=True).split("\0")[:-1]


@pytest.fixture
def roll_out(serve, tally, tmp_path):
    """Returns the observed log, its report and that of the guarded log. Both gateways have one store."""
    def run(clients, *options, refused=()):
        def start(name, *words):
            (tmp_path / name).mkdir()
            with serve(*words, "--log-format", "json", "--store", f"lmdb:{tmp_path}/keys", scope=None, directory=tmp_path / name) as gateway:
                traffic = clients(Traffic(gateway, tally))
                gateway.logged(len(traffic.answers))
            return gateway.out, traffic, json.loads(idem("report", "--json", gateway.out))

        log, traffic, observed = start("observed", *options, "--observe")
        assert traffic.prevented() == 0
        words = through_shell(last_paragraph(log, "--", "idem", "serve", "--observe", "on", *options))[2:]
        _, traffic, guarded = start("guarded", *words)
        assert traffic.refusals() == list(refused)
        assert traffic.prevented() == observed["recommendation"]["prevents"] == guarded["duplicates"]["prevented"]
        return log, observed, guarded
    return run


def test_the_report_finds_all_duplicates_and_its_options_and_directives_refuse_only_duplicates(roll_out, nginx, tally):
    log, report, guarded = roll_out(five_clients, "--guard", "/api/", refused=["caller-changed"] * 2)

    assert {row["client"]: (row["with_key"], row["duplicates"]["keyed"], row["duplicates"]["keyless"], row["keys_reused"], row["credential_changed"])
            for row in report["clients"]} == \
        {"impatient": (8, 3, 0, 0, 0), "keyless": (0, 0, 4, 0, 0), "renewing": (4, 2, 0, 0, 2), "cookies": (4, 1, 1, 0, 0), "reusing": (3, 0, 0, 2, 0)}
    for each in (report, guarded):
        assert (each["duplicates"]["keyed"], each["duplicates"]["keyless"], each["in_doubt"]) == (6, 5, 0)
    assert [tuple(row.values()) for row in report["refusals"]] == [
        (8, "key-missing", "POST /api/payments", "keyless"), (4, "scope-missing", "POST /api/cart", "cookies"),
        (2, "caller-changed", "POST /api/payments", "renewing"), (2, "key-reused", "POST /api/orders/{id}", "reusing")]
    assert [row["route"] for row in report["unguarded_keys"]] == ["POST /API/payments"]
    assert report["recommendation"]["prevents"] == 5
    assert re.search(r"optional on /api/.*8 requests had none.*/api/cart.*whoami.*/api/orders/", " ".join(report["recommendation"]["unguarded"]))
    assert [each["options"][0] for each in report["decisions"] if each["code"] == "caller-changed"] == ["--whoami"]

    own = f"idempotency_scope $http_authorization required; proxy_pass http://127.0.0.1:{tally.port}; }}"
    traffic = five_clients(Traffic(nginx(("location / { }" + last_paragraph("--nginx", log)).replace("}", own)), tally))
    assert traffic.refusals() == ["caller-changed"] * 2 and traffic.prevented() == 5


def test_rules_hold_for_odd_paths_contracts_and_doubts(roll_out):
    def clients(traffic):
        for path in ("/a//x/../%62", "/a/it's$(id);%20{", "/a/caf%C3%A9", "/a/caf\xe9", "/a/files/a1b2c3", "/a/n%0Al", "/a/" + "long" * 900):
            traffic.post("stray", path, new_key(), auth=("X-Api-Key", "1"))
        traffic.post("stray", "/shop/items", new_key() * 8)
        traffic.post("good", "/a/files/a", new_key())
        for path in ("/a", "/a/b/good", "/shop", "/shop/1"):
            key = new_key()
            for each in (None, key, key):
                traffic.post("good", path, each)
        traffic.post("outside", "/about", new_key(), auth=("Cookie", "a=1"))
        key = new_key()
        for _ in range(2):
            traffic.post("unlucky", "/a/bank?status=504", key)
        key = new_key()
        for path in ("/a/coffee", "/a/tea", "/a/coffee"):
            traffic.post("constant", path, key)
        return traffic

    _, report, _ = roll_out(clients, "--guard", "/a/", "--guard", "/shop", "--contract", "/shop acp", "--set", "required=on",
                            refused=["outcome-unknown"])
    assert report["recommendation"]["prevents"] == 5
    assert [row["cause"] for row in report["doubts"]] == ["status-504"]
    assert '"scope $http_x_api_key required"' in " ".join(report["recommendation"]["unguarded"])
    assert "Keys become optional on /shop/*" in " ".join(report["recommendation"]["unguarded"])
    assert "1 duplicate had no response to replay" in " ".join(report["warnings"])


def test_the_whole_command_replaces_earlier_rules_and_a_stray_request_spares_known_routes(roll_out):
    def clients(traffic):
        traffic.post("stray", "/", new_key(), auth=("Accept", "*/*"))
        traffic.post("keyless", "/pay")
        traffic.time_out_and_retry("good", "/pay")
        traffic.time_out_and_retry("good", "/pay/mended")
        return traffic

    log, report, _ = roll_out(clients, "--set=/pay required=on", "--set", "/pay/mended idempotency=keys observe", "--set", "label='$uri x'")
    assert report["recommendation"]["prevents"] == 2
    assert report["warnings"][0].startswith("THE GUARD STAYS OFF for /*")
    assert "Your --set '/pay required=on' is replaced" in idem("report", log, "--", "idem", "serve", "--set=/pay required=on")
