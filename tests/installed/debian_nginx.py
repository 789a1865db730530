"""Runs Debian's own nginx, with the module, in a machine of chroot.py."""
import os
import signal

from harness.client import request
from harness.ports import free_port
from harness.wait import wait_until

SITE = """
idempotency_store keys lmdb:/var/lib/idem;
server {{
    listen 127.0.0.1:{port};
    location / {{
        idempotency keys;
        proxy_pass http://127.0.0.1:{upstream};
    }}
}}
"""


class Nginx:
    """Starts nginx with Debian's configuration and one guarded site, which passes requests to the port `upstream`."""

    def __init__(self, machine, upstream):
        self.machine = machine
        self.port = free_port()
        machine.path("etc/nginx/sites-enabled/default").unlink(missing_ok=True)
        machine.path("etc/nginx/sites-enabled/api").write_text(SITE.format(port=self.port, upstream=upstream))
        machine("nginx")

    def read_pid(self):
        return int(self.machine.path("run/nginx.pid").read_text())

    def list_workers(self):
        """Returns the process ids of the workers, as a set of strings."""
        with open(f"/proc/{self.read_pid()}/task/{self.read_pid()}/children", encoding="ascii") as children:
            return set(children.read().split())

    def post(self, key):
        return request(self, "/charges", key, method="POST", body=b"{}", headers=[("Authorization", "alice")])

    def stop(self):
        pid = self.read_pid()
        os.kill(pid, signal.SIGTERM)
        wait_until(lambda: not os.path.exists(f"/proc/{pid}"), what="the end of nginx")
