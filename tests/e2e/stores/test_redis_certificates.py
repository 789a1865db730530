"""Loading the trusted certificates is slow, so no request waits for it."""
import os
import subprocess

import pytest

from harness.client import request
from harness.gateway import open_files
from harness.ports import free_port
from harness.redis import Redis
from harness.wait import wait_until



@pytest.fixture
def server(tmp_path):
    subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out crt -subj /CN=store "
                   "-addext subjectAltName=IP:127.0.0.1".split(), cwd=tmp_path, check=True)
    port = free_port()
    redis = Redis("--tls-port", str(port), "--tls-cert-file", f"{tmp_path}/crt", "--tls-key-file", f"{tmp_path}/key", "--tls-auth-clients", "no")
    yield port
    redis.stop()


def test_each_worker_loads_them_before_its_first_request(guarded, server, tmp_path):
    gateway = guarded(http=f"idempotency_store keys rediss://127.0.0.1:{server}?ca={tmp_path}/crt timeout=10s;", workers=2)

    def all_have_connected():
        with open("/proc/net/tcp", encoding="ascii") as table:
            sockets = {f"socket:[{row[9]}]" for row in map(str.split, table) if row[2].endswith(f":{server:04X}")}
        return all(sockets & set(open_files(pid).values()) for pid in gateway.workers())

    wait_until(all_have_connected)


def test_verify_none_does_not_read_them(guarded, server, key, tmp_path):
    bundle = tmp_path / "bundle"
    os.mkfifo(bundle)  # Reading it would block the worker.
    with open(bundle, "r+b", buffering=0):
        gateway = guarded(main=f"env SSL_CERT_FILE={bundle};", http=f"idempotency_store keys rediss://127.0.0.1:{server}?verify=none timeout=10s;")
        assert request(gateway, "/", key).status == 200
