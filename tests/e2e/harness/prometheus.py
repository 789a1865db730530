"""A real Prometheus that scrapes applications and evaluates the alerts of packaging/.

    with Prometheus(port) as prometheus:
        ...
        prometheus.wait_for_alert("IdempotencyKeysInDoubt")

Its first scrape comes after about five seconds. A test that uses it needs the mark "extra" or "release".
"""
import json
import pathlib
import re
import subprocess
import tempfile
import time
import urllib.parse
import urllib.request

from .gateway import ROOT
from .ports import free_port
from .wait import wait_until

OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Prometheus:
    """Scrapes these ports of 127.0.0.1. The alerts lack their "for", so they fire at once."""

    def __init__(self, *ports, path="/metrics"):
        self.port = free_port()
        self.directory = tempfile.TemporaryDirectory(prefix="idem-test-prometheus-")
        folder = pathlib.Path(self.directory.name)
        rules = pathlib.Path(ROOT, "packaging/prometheus-alerts.yml").read_text("utf-8")
        (folder / "alerts.yml").write_text(re.sub(r"(?m)^ +for: \w+\n", "", rules), "utf-8")
        targets = [f"127.0.0.1:{port}" for port in ports]
        (folder / "prometheus.yml").write_text(json.dumps({
            "global": {"scrape_interval": "2s", "evaluation_interval": "1s"},
            "rule_files": ["alerts.yml"],
            "scrape_configs": [{"job_name": "shop", "metrics_path": path, "static_configs": [{"targets": targets}]}],
        }), "utf-8")
        # It ends when we do, also when we are killed.
        self.process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data",
             f"--web.listen-address=127.0.0.1:{self.port}", "--log.level=warn"], cwd=folder)

    def __enter__(self):
        try:
            wait_until(self._is_ready, 60, "Prometheus's start")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.directory.cleanup()

    def _is_ready(self):
        assert self.process.poll() is None, "Prometheus ended"
        try:
            return self.query("vector(1)")
        except OSError:
            return False

    def _ask(self, path):
        with OPENER.open(f"http://127.0.0.1:{self.port}/api/v1/{path}", timeout=30) as response:
            return json.load(response)["data"]

    def query(self, expression):
        """Returns the labels and the value of each series."""
        found = self._ask("query?" + urllib.parse.urlencode({"query": expression}))["result"]
        return [(series["metric"], float(series["value"][1])) for series in found]

    def wait_for(self, expression, seconds=120):
        """Returns the first result of query() that has a series."""
        deadline = time.monotonic() + seconds
        while not (found := self.query(expression)):
            if time.monotonic() > deadline:
                scrapes = [target["lastError"] or target["health"] for target in self._ask("targets")["activeTargets"]]
                raise AssertionError(f"{expression} had no series within {seconds} s. The last scrapes: {scrapes}")
            time.sleep(0.25)
        return found

    def alerts(self):
        """Returns the names of those that fire."""
        return {labels["alertname"] for labels, _ in self.query('ALERTS{alertstate="firing"}')}

    def wait_for_alert(self, name, seconds=120):
        return self.wait_for(f'ALERTS{{alertname="{name}", alertstate="firing"}}', seconds)
