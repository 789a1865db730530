"""Runs idem check."""
import json

import pytest

from .idem import idem
from .shop import Shop

ALICE = ("-H", "Authorization: Bearer alice-token")
CHARGE = ("-H", "Content-Type: application/json", "-d", '{"amount":100}')
CALLERS = ("--other-caller", "Authorization: Bearer bob-token", "--renewed", "Authorization: Bearer alice-renewed")
CODES = {"passed": 0, "failed": 1, "cannot_be_told": 4}
# The query for a scripted handler. An instant one leaves the check no time to hang up while it runs. The check then hangs up
# at once, and gives no verdict on that rule if the server drops the request.
SLOW_ENOUGH = "pause=0.3"


@pytest.fixture
def shop(tmp_path):
    shops = []

    def start(**settings):
        shops.append(Shop(tmp_path, **settings))
        return shops[-1]

    yield start
    for each in shops:
        each.close()


def run(*words, code, **more):
    """Everything that it prints. A request that used a proxy would fail."""
    proxies = dict.fromkeys(("http_proxy", "https_proxy", "all_proxy", "HTTPS_PROXY", "ALL_PROXY"), "unusable://")
    env = {**proxies, "no_proxy": "", "NO_PROXY": ""}
    run.out = idem("check", *words, code=None, env=env, **more)
    assert code in (idem.code, None), run.out + idem.said
    return idem.said + run.out


class Report:
    """The result of a check, with the names of the rules by verdict."""

    def __init__(self, url, *words, count=None, settle="100ms"):
        run(url, "--yes", "--json", *(("--count", count, "--settle", settle) if count else ()), *words, code=None)
        self.json = json.loads(run.out)
        assert "error" not in self.json
        assert idem.code == CODES[self.json["verdict"]]
        self.evidence = {rule["rule"]: rule["evidence"] for rule in self.json["rules"]}
        self.passed, self.failed, self.untold = (
            {rule["rule"] for rule in self.json["rules"] if rule["verdict"] == verdict} for verdict in CODES)
        self.not_tried = {rule["rule"] for rule in self.json["not_tried"]}
        assert f"at most {self.json['request_limit']} real requests" in idem.said

    def __repr__(self):
        return json.dumps(self.json, indent=1)


def check(api, *words, counted=True, **more):
    """Checks a shop, which must get exactly the requests that are reported, and no more than were announced."""
    report = Report(api.url, *(words or (*ALICE, *CHARGE, *CALLERS)), count=api.count if counted else None, **more)
    print(report)
    assert len(api.requests) == report.json["requests"] <= report.json["request_limit"]
    return report
