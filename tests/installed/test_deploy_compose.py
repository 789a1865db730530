"""packaging/compose: the services as Compose reads them, run as processes, with a real HAProxy and a real Redis."""
import collections
import contextlib
import ipaddress
import json
import os
import pathlib
import re
import socketserver
import struct
import subprocess
import threading
import types

import pytest

from chroot import run
from container import with_bundle
from deploy import CALLER, ENTRYPOINT, Replica, StrictLoad
from harness.client import request
from harness.manual import ROOT
from harness.ports import free_port
from harness.redis import Redis
from harness.tools import Server
from harness.wait import wait_until

CONFIG = ["docker-compose", "--file", ROOT / "packaging/compose/compose.yaml", "config", "--format", "json"]
RESTARTS = 20


@pytest.fixture(scope="module")
def services():
    return json.loads(run(*CONFIG, env={**os.environ, "UPSTREAM": "http://api:9000"}))["services"]


def start(replica, service):
    """As "docker compose up --wait" does."""
    kind, *check = service["healthcheck"]["test"]
    assert kind == "CMD"
    replica.start(*ENTRYPOINT, *service["command"] or ()).wait_until(lambda: replica.succeeds(*check))


def seconds(duration):
    return sum(int(number) * {"m": 60, "s": 1}[unit] for number, unit in re.findall(r"(\d+)([ms])", duration))


def start_balancer(service, directory, changes):
    """changes: from a text in haproxy.cfg to what replaces it."""
    port = free_port()
    text = pathlib.Path(service["volumes"][0]["source"]).read_text()
    for old, new in {f"bind :{service['ports'][0]['target']}": f"bind 127.0.0.1:{port}", **changes}.items():
        assert text.count(old) == 1, old
        text = text.replace(old, new)
    (directory / "haproxy.cfg").write_text(text)
    return Server(["haproxy", "-db", "-dW", "-f", str(directory / "haproxy.cfg")], port)


class EngineDns(socketserver.BaseRequestHandler):
    """As on a network with IPv6, every name has an address of each family. The server's "address" is that of IPv4."""

    def handle(self):
        query, channel = self.request
        end = query.index(0, 12) + 5
        kind = query[end - 4:end - 2]
        address = ipaddress.ip_address(self.server.address if kind == b"\0\1" else "::1").packed
        answer = b"\xc0\x0c" + kind + struct.pack("!HIH", 1, 600, len(address)) + address
        channel.sendto(query[:2] + struct.pack("!5H", 0x8180, 1, 1, 0, 0) + query[12:end] + answer, self.client_address)


@pytest.fixture
def stack(services, bundle, tally, tmp_path):
    system, replicas = with_bundle(tmp_path / "root", bundle), {}
    with contextlib.ExitStack() as later:
        redis = Redis(*services["redis"]["command"][1:])
        later.callback(redis.stop)
        for name in services["balancer"]["depends_on"]:
            # The balancer's address is on a private network there, and loopback here.
            environment = {key: value.replace("172.16.0.0/12", "127.0.0.0/8") for key, value in services[name]["environment"].items()}
            replicas[name] = Replica(system, tmp_path / name, environment, {9000: tally.port, 6379: redis.port}, mounts=services[name]["tmpfs"])
            later.callback(replicas[name].close)
            start(replicas[name], services[name])
        balancer = start_balancer(services["balancer"], tmp_path, {
            "parse-resolv-conf": f"nameserver unused 127.0.0.1:{free_port()}",
            # A second try would hide a gateway that stops too early.
            "option redispatch": "retries 0", "check port 8081": "check",
            **{f"{name}:8080": f"127.0.0.1:{replica.port} port {replica.ports[8081]}" for name, replica in replicas.items()}})
        later.callback(balancer.stop)
        yield types.SimpleNamespace(port=balancer.port, replicas=replicas, store=f"redis://127.0.0.1:{redis.port}")


def test_without_an_upstream_compose_says_what_is_missing():
    done = subprocess.run(CONFIG, env={**os.environ, "UPSTREAM": ""}, capture_output=True, text=True, check=False)
    assert done.returncode != 0 and "set it to the URL of your API" in done.stderr


def test_only_the_balancer_is_published_and_the_gateways_are_built_from_the_containerfile(services):
    assert [name for name, service in services.items() if "ports" in service] == ["balancer"]
    build = services["idem-1"]["build"]
    assert pathlib.Path(build["context"], build["dockerfile"]) == ROOT / "packaging/Containerfile"


def test_the_gateways_have_a_name_for_the_engines_host(services):
    assert services["idem-1"]["extra_hosts"] == ["host.docker.internal=host-gateway"]


def test_a_client_cannot_forge_what_the_balancer_tells_the_api(stack, tally):
    forged = [("X-Forwarded-For", "192.0.2.1"), ("X-Forwarded-Proto", "https"), ("X-Forwarded-Host", "forged.test"), ("Forwarded", "for=192.0.2.1"),
              ("X-Real-IP", "192.0.2.1"), ("X_Forwarded_For", "192.0.2.1")]
    assert request(stack, "/charges", "once", headers=CALLER + forged).status == 200
    seen, = tally.seen("/charges")
    assert seen.header("X-Forwarded-Proto") == ["http"] and not re.search(r"192\.0\.2\.1|forged", str(seen.headers))


def test_the_balancer_follows_a_gateway_to_its_new_ipv4_address(services, tally, tmp_path):
    with socketserver.UDPServer(("127.0.0.1", free_port()), EngineDns) as dns, contextlib.ExitStack() as later:
        dns.address = "127.0.0.2"  # nothing listens there
        threading.Thread(target=dns.serve_forever).start()
        later.callback(dns.shutdown)
        balancer = start_balancer(services["balancer"], tmp_path, {
            "parse-resolv-conf": f"nameserver engine 127.0.0.1:{dns.server_address[1]}", "libc,none": "127.0.0.2", "check port 8081": "check",
            **{f"{name}:8080": f"{name}:{tally.port}" for name in services["balancer"]["depends_on"]}})
        later.callback(balancer.stop)
        assert request(balancer, "/charges", "once").status == 503
        dns.address = "127.0.0.1"
        wait_until(lambda: request(balancer, "/charges", "once").status == 200, 20, what="the new address")


def test_twenty_restarts_under_load_fail_no_request_repeat_no_execution_and_leave_no_doubt(stack, services, tally):
    names = list(stack.replicas)
    load = StrictLoad(stack, "/pay?keep=1&sleep=0.05")
    try:
        for number in range(RESTARTS):
            name = names[number % len(names)]
            replica = stack.replicas[name]
            wait_until(lambda: "/pay" in replica.output.read_text(), 60, what=f"a request at {name}")
            replica.terminate()
            assert replica.process.wait(seconds(services[name]["stop_grace_period"])) == 0
            start(replica, services[name])
    finally:
        load.stop()
    assert not load.wrong and not load.broken, (load.wrong[:5], load.broken)
    executions = collections.Counter(seen.header("Idempotency-Key")[0] for seen in tally.seen("/pay"))
    assert set(executions.values()) == {1} and load.requests > len(executions) == len(load.answers) > RESTARTS
    assert replica("idem", "list", "--store", stack.store, "--state", "in_doubt", "--json") == ""
    print(f"{load.requests} requests for {len(executions)} keys")
