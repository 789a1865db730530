"""Real servers behind "idem serve", with or without the recipes of docs/gateway/backends.md.

A request's body is its key. Each backend notes "start KEY PID" in the ledger, works for 40 ms (or ?ms=N), notes "commit KEY PID", and
answers 201 with the key 20 ms later. For test_recipes.py, ?hold=1 waits for the file "go", and ?status=N changes the status.
/health gets 200 at once (in Python, 503 while the file "sick" exists), and /by-key is the lookup of docs/operate/doubts.md.
For calm.py, /me names the caller, and ?block=1 makes the work block an event loop.
For troubles.py, the ASGI application throws after it has answered /bug with 500, or /task with 200.
"""
import contextlib
import http.client
import os
import pathlib
import re
import shlex
import signal
import subprocess
import tempfile

import backends
from harness.client import Http1
from harness.gateway import BUILD, NGINX, ROOT, temp_paths
from harness.idem import IDEM
from harness.manual import find_recipe, read
from harness.ports import free_port, listener
from harness.redis import Redis
from harness.served import Served
from harness.wait import wait_until

PATIENCE = 90
# Each gateway's number of workers, and whether the connections are spread over all of them.
WORKERS = {"workers": int(os.environ.get("IDEM_WORKERS", "2")), "spread": os.environ.get("IDEM_SPREAD") == "1"}
GRACE = 10  # A supervisor kills a server so many seconds after TERM.
# A server gets TERM if the thread that started it dies. Its own session makes it a group of processes.
TIED = ("setsid", "setpriv", "--pdeathsig", "TERM")

LANGUAGES = {"setup": "text", "nginx": "nginx", "haproxy": "haproxy", "rename-serve": "text", "rename-module": "nginx",
             "uvicorn": "python", "gateway": "sh", "gunicorn": "sh", "node": "js"}
RECIPES = {name: find_recipe(language, name).rstrip() for name, language in LANGUAGES.items()}
RECIPES["uvicorn"] = read("examples/backends/limiter.py") + RECIPES["uvicorn"]
# What stands in their places otherwise.
PLAIN = {"gateway": "idem serve --upstream http://127.0.0.1:9000", "nginx": "", "haproxy": "", "uvicorn": "",
         "gunicorn": "gunicorn --bind 127.0.0.1:9000 --threads 8 shop:application",
         "node": "server.listen(9000, '127.0.0.1'); process.once('SIGTERM', () => server.close());"}
# The file of "idem setup", without any recipe; without its probe too; and with only the recipe for "ask=".
SET_UP = {**PLAIN, "gateway": "idem setup http://127.0.0.1:9000 --yes --observe off"}
NO_PROBE = {**SET_UP, "gateway": SET_UP["gateway"] + " --probe off"}
ASKING = {**SET_UP, "gateway": SET_UP["gateway"] + " --ask /by-key --ask-proof strict"}

NGINX_CONF = """
daemon off; master_process off; pid nginx.pid; error_log stderr;
events {{}}
http {{
    {temp} access_log off;
    {recipe}
    upstream shop {{ server 127.0.0.1:{backend} max_fails=0; {upstream} }}
    server {{
        listen 127.0.0.1:{port};
        location / {{ proxy_pass http://shop; }}
        {more}
    }}
}}
"""
HAPROXY_CONF = """
global
    nbthread 1
    maxconn 400
defaults
    mode http
    timeout connect 5s
    timeout client 60s
    timeout server 60s
frontend idem
    bind 127.0.0.1:{port}
    default_backend shop
backend shop
    {recipe}
    {more}
    server one 127.0.0.1:{backend} {check}
"""


def charge(server, key, query="", patience=PATIENCE, **more):
    """Returns the response, or None if the connection failed or the client gave up."""
    with contextlib.suppress(ConnectionError, TimeoutError), Http1(server.port, patience) as client:
        client.send(f"/charges?{query}", key, key.encode(), headers=[("Authorization", "ann")], **more)
        return client.read()
    return None


def read(server, method, path="/health"):
    """Returns the status and the body of a page."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", server.port, timeout=PATIENCE)) as client:
        client.request(method, path)
        response = client.getresponse()
        return response.status, response.read()


def kill(process):
    if process.poll() is None:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def fetch(name):
    directory = pathlib.Path(BUILD, "servers", name)
    subprocess.run([f"{ROOT}/scripts/server", name, directory], check=True)
    return directory / "bin" / name


def prepare_traefik(directory, port, backend, setting):
    (directory / "routes.yaml").write_text(f"""
http:
  routers: {{shop: {{rule: "PathPrefix(`/`)", service: shop}}}}
  services: {{shop: {{loadBalancer: {{serversTransport: shop, servers: [url: "http://127.0.0.1:{backend}"]}}}}}}
  serversTransports: {{shop: {{serverName: shop, {setting}}}}}
""")
    return f"{fetch('traefik')} --global.checkNewVersion=false --entryPoints.web.address=127.0.0.1:{port} --providers.file.filename=routes.yaml"


def prepare_caddy(directory, port, backend, setting):
    (directory / "Caddyfile").write_text(f"""
{{
    admin off
}}
http://:{port} {{
    bind 127.0.0.1
    reverse_proxy 127.0.0.1:{backend} {{
        transport http {{
            {setting}
        }}
    }}
}}
""")
    return f"env XDG_CONFIG_HOME=. XDG_DATA_HOME=. {fetch('caddy')} run"


class Server:
    """Supervises a command as systemd does, with a kept socket if it is given one."""

    def __init__(self, scene, command, port, kept=None):
        self.scene, self.command, self.port, self.kept = scene, command, port, kept
        self.start()

    def start(self):
        socket = "exec 3<&0 < /dev/null; export LISTEN_FDS=1 LISTEN_PID=$$;" if self.kept else ""
        self.process = subprocess.Popen([*TIED, "sh", "-c", f"{socket} exec {self.command} >> log 2>&1"], cwd=self.scene.dir,
                                        stdin=self.kept or subprocess.DEVNULL)
        self.scene.callback(kill, self.process)
        wait_until(self._answers, PATIENCE, f"an answer of {self.command}")

    def _answers(self):
        assert self.process.poll() is None, f"{self.command} has ended:\n{self.scene.log()}"
        return (response := charge(self, "probe")) and response.status == 201

    def stop(self):
        self.process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(GRACE)
        self.kill()

    def kill(self):
        kill(self.process)


class Scene(contextlib.ExitStack):
    """Starts servers, each in front of the one before, and ends them at its exit."""

    def __init__(self, texts, keep_sockets=False):
        super().__init__()
        self.texts, self.keep_sockets = texts, keep_sockets
        self.dir = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="idem-doubt-")))
        (self.dir / "ledger").touch()
        self.front = self.gateway = self.redis = None

    def backend(self, name, options="", keep_socket=True):
        kept = self.enter_context(listener()) if keep_socket and self.keep_sockets and name != "waitress" else None
        port = kept.getsockname()[1] if kept else free_port()
        text = self.texts.get(name, "").replace("9000", str(port))
        self.front = Server(self, f"{backends.prepare(name, self.dir, port, text, bool(kept))} {options}", port, kept)
        return self.front

    def proxy(self, name, more="", upstream="", check="check inter 200ms"):
        port = free_port()
        if prepare := {"traefik": prepare_traefik, "caddy": prepare_caddy}.get(name):
            self.front = Server(self, prepare(self.dir, port, self.front.port, ""), port)
            return
        frame, command = {"nginx": (NGINX_CONF, f"{NGINX} -e stderr -p {self.dir} -c"), "haproxy": (HAPROXY_CONF, "haproxy -db -f")}[name]
        (self.dir / "proxy.conf").write_text(frame.format(recipe=self.texts[name], port=port, backend=self.front.port, more=more,
                                                          upstream=upstream, check=check, temp=temp_paths(self.dir)))
        self.front = Server(self, command + " proxy.conf", port)

    def serve(self, *options, **workers):
        """Starts a gateway, to which the clients then turn. workers: replaces members of WORKERS."""
        if not self.redis:
            self.redis = Redis("--appendonly", "yes", run=["setsid"])
            self.callback(self.redis.stop)
        directory, store = tempfile.mkdtemp(dir=self.dir), f"--store=redis://127.0.0.1:{self.redis.port}"
        _, command, *words = shlex.split(self.texts["gateway"].replace("9000", str(self.front.port)))
        if command == "setup":
            words = self.set_up(directory, *words, store)
        gateway = Served(directory, *words, store, *options, scope=None, run=TIED, own_store=False, **WORKERS | workers)
        self.callback(self.kill_gateway, gateway)
        wait_until(lambda: gateway.masters() or gateway.process.poll() is not None, PATIENCE, "a gateway")
        assert gateway.process.poll() is None, gateway.said()
        self.gateway = gateway

    @staticmethod
    def set_up(directory, *words):
        """Returns the options of a gateway that runs the new file."""
        file = pathlib.Path(directory, "idem.conf")
        words += (f"--listen=127.0.0.1:{free_port()}", f"--status=127.0.0.1:{free_port()}", *["--user=root"] * (os.geteuid() == 0))
        done = subprocess.run([IDEM, "setup", *words], cwd=directory, capture_output=True, text=True, check=False)
        assert done.returncode == 0 and re.search("\nprobe (/health|off)\n", file.read_text()), done.stdout + done.stderr
        file.write_text(re.sub(r"\n(listen|workers) .*", "", file.read_text()))  # Served chooses the port and the workers.
        return ["--config", str(file)]

    @staticmethod
    def kill_gateway(gateway):
        for master in gateway.masters() if gateway.process.poll() is None else []:
            os.killpg(os.getpgid(master), signal.SIGKILL)
        kill(gateway.process)

    def starts(self):
        """The key and the process of each execution."""
        return re.findall(r"^start (\S+) (\d+)\n", (self.dir / "ledger").read_text(), re.M)

    def list_repeats(self):
        """The keys that ran twice. With a lookup, an attempt that has not committed may be repeated."""
        counts_after, ran, repeats = "commit" if self.texts is ASKING else "start", set(), set()
        for step, key in re.findall(r"^(\w+) (order-\d+) ", (self.dir / "ledger").read_text(), re.M):
            if step == "start" and key in ran:
                repeats.add(key)
            if step == counts_after:
                ran.add(key)
        return repeats

    def list_warnings(self):
        """The codes in the log of the last gateway. One event has a wrong probe on purpose."""
        codes = re.findall(r"\[([a-z]+(?:-[a-z]+)+)\]$", self.gateway.said(), re.M)
        return [code for code in codes if code != "probe-wrong" or not (self.dir / "sick").exists()]

    def log(self):
        return (self.dir / "log").read_text()
