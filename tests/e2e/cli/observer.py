"""A user who observes an API, reads the report, and runs what it prints."""
import contextlib
import json
import os
import shlex
import socket
import subprocess
import uuid

from harness.client import request
from harness.gateway import MODULE
from harness.idem import IDEM
from harness.manual import find_recipe
from harness.ports import free_ports
from harness.tally import Tally
from harness.wait import wait_until

OBSERVE, REPORT = find_recipe("sh", "observe-with-flags").replace("\\\n", "").splitlines()


class Api(Tally):
    """It has routes for the current user and for doubts, and takes the status from a header, which no fingerprint includes."""

    def _answer(self, connection, sent, number):
        if sent.path == "/me" and not sent.header("Authorization"):
            sent.query["status"] = ["401"]
            return super()._answer(connection, sent, number)
        if sent.path == "/me":
            sent.query["text"] = [json.dumps({"id": sent.header("Authorization")[0].split()[1]})]
        sent.query["status"] = sent.header("X-Status") or ["200" if sent.path == "/me" else "201"]
        if sent.path == "/never-ran":
            sent.query.update(status=["404"], h=["Idempotency-Outcome:not-executed"])
        if sent.path == "/https-only" and sent.header("X-Forwarded-Proto") != ["https"]:
            sent.query.update(status=["301"], h=[f"Location:https://{sent.header('Host')[0]}{sent.path}"])
        return super()._answer(connection, sent, number)


class User:
    """What only a test needs is in the environment of the observing gateway. The recommended one gets it from the log."""

    def __init__(self, home):
        self.home, self.api = home, Api()
        self.port, self.status_port = free_ports(2)
        self.env = {**os.environ, "PATH": f"{os.path.dirname(IDEM)}:{os.environ['PATH']}", "TMPDIR": str(home)}
        self.settings = {"LISTEN": f"127.0.0.1:{self.port}", "WORKERS": "1", "MODULE": MODULE, "STORE": "lmdb:keys", **({"USER": "root"} if os.getuid() == 0 else {})}

    def listens(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    @contextlib.contextmanager
    def gateway(self, command, **env):
        with subprocess.Popen(["sh", "-c", "exec " + command], cwd=self.home, env=self.env | env) as process:
            try:
                wait_until(self.listens, what="the gateway")
                yield process
            finally:
                process.terminate()
                try:
                    process.wait(60)
                finally:
                    process.kill()

    def observe(self, *options, upstream=None):
        command = OBSERVE.replace("http://127.0.0.1:9000", upstream or f"http://127.0.0.1:{self.api.port}")
        return self.gateway(f"{command} {shlex.join(options)}", **{f"IDEM_SERVE_{name}": value for name, value in self.settings.items()})

    def shell(self, command, code=0):
        done = subprocess.run(["bash", "-c", command], cwd=self.home, env=self.env, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def report(self):
        return json.loads(self.shell(REPORT + " --json"))

    def decide(self, *codes):
        """Returns the report in one line, and the options of its decisions."""
        text, decisions = " ".join(self.shell(REPORT).split()), self.report()["decisions"]
        assert [each["code"] for each in decisions] == list(codes) and text.startswith("Not ready"), text
        return text, [word for each in decisions for word in each["options"]]

    def read_ready_report(self):
        text = " ".join(self.shell(REPORT).split())
        assert text.startswith("Ready"), text
        return text

    def switch_on(self, report=REPORT):
        text = self.shell(report)
        assert text.startswith("Ready"), text
        return self.gateway(text.split("\n\n")[-1].replace("127.0.0.1:8081", f"127.0.0.1:{self.status_port}"))

    def write_file(self, *lines):
        """Writes idem.conf as "idem setup" does for live clients, but keys are required."""
        usual = [f"upstream http://127.0.0.1:{self.api.port}", f"status 127.0.0.1:{self.status_port}", "observe on", "log-format json",
                 "log-file idem.log", *(f"{name.lower()} {value}" for name, value in self.settings.items())]
        (self.home / "idem.conf").write_text("\n".join([*usual, *lines, ""]))

    def write_guard(self, *lines):
        self.write_file(*lines)
        self.rewrite("observe on", "observe off")

    def rewrite(self, old, new):
        file = self.home / "idem.conf"
        assert old in file.read_text()
        file.write_text(file.read_text().replace(old, new))

    def edit_file(self, lines, **blanks):
        """Makes a change that the report has advised, and fills in its blanks."""
        file, shown = self.home / "idem.conf", self.shell(REPORT)
        kept, added = file.read_text().splitlines(), "\n".join(lines["add"])
        assert all(line in shown for line in lines["remove"] + lines["add"])
        for line in lines["remove"]:
            kept.remove(line)
        for blank, value in blanks.items():
            added = added.replace(blank, value)
        file.write_text("\n".join([*kept, added, ""]))

    def serve_file(self):
        return self.gateway("idem serve --config idem.conf")

    def post(self, key, caller="ann", target="/pay", body=b"{}", **headers):
        fields = [(name.replace("_", "-"), value) for name, value in headers.items()]
        return request(self, target, key, body=body, headers=fields + [("Authorization", f"Bearer {caller}")] * bool(caller))

    def retry_as_two_callers(self, send=None):
        """Both use one key. Each is executed once, and gets its own response again."""
        send, key, before = send or self.post, f"order-{self.api.count()}", self.api.count() - self.api.count("/me")
        ann, bob, ann_again, bob_again = (send(key, caller) for caller in ("ann", "bob") * 2)
        assert (ann.status, bob.status) == (201, 201) and ann_again.body == ann.body != bob.body == bob_again.body
        assert self.api.count() - self.api.count("/me") - before == 2


def start_user(tmp_path):
    """The fixture "user" of the files that use this one."""
    one = User(tmp_path)
    yield one
    one.api.close()


def new_key():
    return str(uuid.uuid4())


def log_options(options):
    """The members that log these options. The id of the settings is their FNV-1a hash, with 0 as its basis."""
    number = 0
    for byte in options.encode():
        number = (number ^ byte) * 0x100000001b3 % 2**64
    return {"settings": f"{number:016x}", "options": f"1/1 {options}"}
