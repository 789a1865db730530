"""What lies in packaging/ goes with the metrics that the module has."""
import json
import os
import re
import subprocess

import pytest

import sources
from harness.manual import ROOT
from machine import BUILD

PACKAGING = ROOT / "packaging"
DASHBOARD = PACKAGING / "grafana-dashboard.json"


def promtool(*arguments, **more):
    run = subprocess.run(["promtool", *arguments], capture_output=True, text=True, check=False, **more)
    assert run.returncode == 0, run.stdout + run.stderr


def names(text):
    """The metrics that an expression names, without what a histogram adds."""
    return {re.sub(r"_(bucket|sum|count)$", "", name) for name in re.findall(r"\bidempotency_\w+", text)}


def expressions():
    return [target["expr"] for panel in json.loads(DASHBOARD.read_text())["panels"] for target in panel["targets"]]


@pytest.mark.release
def test_the_alerts_are_rules_that_fire_when_they_should():
    promtool("check", "rules", str(PACKAGING / "prometheus-alerts.yml"))
    promtool("test", "rules", str(PACKAGING / "prometheus-alerts-test.yml"))


@pytest.mark.release
def test_the_service_can_do_little_harm():
    run = subprocess.run(["systemd-analyze", "security", "--offline=true", "--threshold=20", "--no-pager",
                          str(PACKAGING / "idem.service")], capture_output=True, text=True, check=False)
    assert run.returncode == 0 and "Overall exposure level for idem.service: 1." in run.stdout, run.stdout + run.stderr


def test_the_service_runs_what_is_there(tmp_path):
    unit = (PACKAGING / "idem.service").read_text()
    words = re.search(r"^ExecStart=/usr/bin/idem (.*)$", unit, re.M).group(1).split()
    conf = tmp_path / "idem.conf"
    conf.write_text("".join(re.findall(r"^#       (upstream .*\n|listen .*\n|tls-.*\n)", unit, re.M)))
    assert conf.read_text().count("\n") == 4
    words[words.index("/etc/idem/idem.conf")] = str(conf)
    env = dict(os.environ, **dict(re.findall(r"^Environment=(\w+)=(.*)$", unit, re.M)))
    run = subprocess.run([str(BUILD / "cli" / "idem"), *words, "--print-config"], capture_output=True, text=True, check=False,
                         env=env)
    assert run.returncode == 0 and "ssl_certificate" in run.stdout and "lmdb:/var/lib/idem" in run.stdout, run.stderr


def test_the_alerts_name_metrics_that_are_there():
    told = re.findall(r"expr: (?:>-\n\s+)?(.*?)(?=\n\s+(?:for|labels):)", (PACKAGING / "prometheus-alerts.yml").read_text(),
                      re.S)
    assert len(told) == (PACKAGING / "prometheus-alerts.yml").read_text().count("alert: ") > 5
    assert names("\n".join(told)) <= sources.metrics()


@pytest.mark.release
def test_the_dashboard_shows_every_metric_there_is_by_expressions_that_are_valid(tmp_path):
    told = expressions()
    assert names("\n".join(told)) == sources.metrics()
    rules = {"groups": [{"name": "dashboard", "rules": [
        {"record": f"panel:{n}", "expr": each.replace("$__rate_interval", "5m").replace("$instance", ".*").replace("$store", ".*")}
        for n, each in enumerate(told)]}]}
    (tmp_path / "rules.yml").write_text(json.dumps(rules))  # JSON is YAML
    promtool("check", "rules", str(tmp_path / "rules.yml"))
