"""Real applications go from "idem setup" to a guard that passes "idem check", with one observation and no word of nginx's."""
import base64
import contextlib
import json
import os
import re
import ssl
import urllib.request
import uuid

import pytest

from harness.check import Report
from harness.gateway import MODULE
from harness.idem import IDEM, idem
from harness.ports import free_port
from harness.redis import Redis
from harness.tools import Server

pytestmark = pytest.mark.release

ROUTE, TARGET = "POST /orders/{id}/refunds", "/orders/7/refunds"


class Rollout:
    """Clients use url. Only the ports, the home and what root needs differ from a user's commands."""

    def __init__(self, home, api, replicas=1):
        self.home, self.api, self.file = home, f"http://127.0.0.1:{api.port}", home / "idem.conf"
        self.ports = [free_port() for _ in range(replicas)]
        self.url, self.ca_file = f"http://127.0.0.1:{self.ports[0]}", None
        self.env = {"TMPDIR": str(home), "IDEM_SERVE_WORKERS": "1", "IDEM_SERVE_MODULE": MODULE}

    def run(self, *words, **more):
        text = idem(*words, cwd=self.home, env=self.env, code=None, **more)
        assert idem.code == 0, text + idem.said
        return text

    def post(self, url, body, headers):
        tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.ca_file) if self.ca_file else None)
        with urllib.request.build_opener(urllib.request.ProxyHandler({}), tls).open(urllib.request.Request(url, body, headers)) as response:
            return response.headers, response.read()

    def refund(self, credential, key, amount):
        headers = {"Content-Type": "application/json", **credential, **({"Idempotency-Key": key} if key else {})}
        return self.post(self.url + TARGET, b'{"amount":%d}' % amount, headers)[1]

    def set_up(self, *answers, credential):
        return self.run("setup", self.api, "--yes", *answers, "--listen", f"127.0.0.1:{self.ports[0]}", "--status", f"127.0.0.1:{free_port()}",
                        *["--user", "root"] * (os.getuid() == 0), "--credential-file", "-", input=as_lines(credential).encode())

    def copy_file(self, port):
        """A replica on the same machine needs its own ports."""
        copy, common = self.home / f"{port}.conf", re.sub(r"^(listen|status) .*", "", self.file.read_text(), flags=re.M)
        copy.write_text(f"{common}listen 127.0.0.1:{port}\nstatus 127.0.0.1:{free_port()}\n")
        return copy.name

    @contextlib.contextmanager
    def serve(self):
        with contextlib.ExitStack() as stack:
            for port in self.ports:
                words = ["--config", self.copy_file(port)] if port != self.ports[0] else []
                process = Server([IDEM, "serve", *words], port, cwd=self.home, env=os.environ | self.env).process
                stack.callback(process.wait)
                stack.callback(process.terminate)
            yield

    def observe(self, sign_in):
        """Each caller retries once, after signing in again, and has an old client that sends no key."""
        with self.serve():
            for caller in ("ann", "bob"):
                key = str(uuid.uuid4())
                assert self.refund(sign_in(caller), key, 10) != self.refund(sign_in(caller), key, 10)
                self.refund(sign_in(caller), None, 20)
            self.run("doctor")
        text = self.run("report", "idem.log")
        assert text.startswith("Ready: change 1 line") and " 2 double executions" in text and "Warnings" not in text, text

    def switch_on(self):
        lines = json.loads(self.run("report", "idem.log", "--json"))["recommendation"]["lines"]
        (old,), (new,) = lines["remove"], lines["add"]
        self.file.write_text(self.file.read_text().replace(f"\n{old}\n", f"\n{new}\n"))
        assert not re.search(r"\$|^set\b|^\w+_\w+ |;$", self.file.read_text(), re.M)

    def check(self, sign_in, renews=True):
        with self.serve():
            words = ["-H", "Content-Type: application/json", "-d", '{"amount":100}', *(["--cacert", self.ca_file] if self.ca_file else [])]
            for option, caller in [("--header", "ann"), ("--other-caller", "bob")] + [("--renewed", "ann")] * renews:
                (self.home / option[2:]).write_text(as_lines(sign_in(caller)))
                words += [option, f"@{self.home / option[2:]}"]
            found = Report(self.url + TARGET, *words, count=f"curl -s --noproxy '*' {self.api}/count")
            assert idem.code == 0 and len(found.not_tried) == (not renews), str(found)
            self.refund(sign_in("ann"), str(uuid.uuid4()), 30)
        text = self.run("report", "idem.log")
        assert text.startswith("Ready: the guard is on") and " 2 double executions" in text, text

    def finish(self, sign_in, **how):
        self.observe(sign_in)
        self.switch_on()
        self.check(sign_in, **how)


def as_lines(headers):
    return "".join(f"{name}: {value}\n" for name, value in headers.items())


def test_fastapi_with_api_keys(application, tmp_path):
    def sign_in(caller):
        return {"X-Api-Key": f"key-of-{caller}"}

    rollout = Rollout(tmp_path, application("setup_keys.py"))
    rollout.set_up("--caller", "header X-Api-Key", "--route", ROUTE, "--store", "lmdb:keys", credential=sign_in("ann"))
    rollout.finish(sign_in, renews=False)


def test_flask_with_oauth_and_two_replicas(application, nginx, request, tmp_path):
    def sign_in(caller):
        secret = base64.b64encode(f"{caller}:secret".encode()).decode()
        _, body = rollout.post(f"{rollout.api}/token", b"grant_type=client_credentials", {"Authorization": f"Basic {secret}"})
        return {"Authorization": f"Bearer {json.loads(body)['access_token']}"}

    rollout, redis = Rollout(tmp_path, application("setup_oauth.py"), replicas=2), Redis("--appendonly", "yes")
    request.addfinalizer(redis.stop)
    replicas = " ".join(f"server 127.0.0.1:{port};" for port in rollout.ports)
    balancer = nginx("location / { proxy_pass http://replicas; proxy_next_upstream off; }", http=f"upstream replicas {{ {replicas} }}", workers=1)
    rollout.url = f"http://127.0.0.1:{balancer.port}"
    assert "ann" in rollout.set_up("--caller", f"oidc {rollout.api}/ audience=payments", "--route", ROUTE, "--trusted-proxy", "127.0.0.1",
                                   "--store", f"redis://127.0.0.1:{redis.port}", credential=sign_in("ann"))
    rollout.finish(sign_in)
    assert len({json.loads(line)["settings"] for line in (tmp_path / "idem.log").read_text().splitlines()}) == 4  # Both replicas, in both rounds.


def test_django_with_sessions_behind_a_tls_balancer(application, nginx, certificate, tmp_path):
    def sign_in(caller, url=None):
        headers, _ = rollout.post(f"{url or rollout.url}/login", f"user={caller}".encode(), {"X-Forwarded-Proto": "https"} if url else {})
        cookies = "; ".join(field.split(";")[0] for field in headers.get_all("Set-Cookie"))
        return {"Cookie": cookies, "X-CSRFToken": re.search(r"csrftoken=(\w+)", cookies)[1], "Origin": rollout.url, "Referer": rollout.url + "/"}

    rollout, port = Rollout(tmp_path, application("setup_sessions.py")), free_port()
    nginx(f"""listen 127.0.0.1:{port} ssl; ssl_certificate {certificate[0]}; ssl_certificate_key {certificate[1]};
              location / {{ proxy_pass {rollout.url}; proxy_set_header Host $http_host; proxy_set_header X-Forwarded-Proto $scheme; }}""", http="")
    rollout.url, rollout.ca_file = f"https://127.0.0.1:{port}", certificate[0]
    rollout.set_up("--caller", "whoami /me /id", "--trusted-proxy", "127.0.0.1", "--store", "lmdb:keys", credential=sign_in("ann", rollout.api))
    rollout.finish(sign_in)
