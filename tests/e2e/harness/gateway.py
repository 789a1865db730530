"""A real nginx with the module, in a directory of its own, on free ports."""
import contextlib
import os
import pathlib
import re
import resource
import shutil
import signal
import subprocess
import time

from . import anonymous
from .ports import free_ports
from .stores import placed, store_line
from .wait import wait_until

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))
BUILD = os.environ.get("IDEM_BUILD", os.path.join(ROOT, "build"))
MODULE = os.environ.get("IDEM_MODULE", os.path.join(BUILD, "nginx", "ngx_http_idempotency_module.so"))
NGINX = os.environ.get("IDEM_NGINX", shutil.which("nginx") or "/usr/sbin/nginx")
# nginx warns of more connections than this.
OPEN_FILES = resource.getrlimit(resource.RLIMIT_NOFILE)[0]


def version():
    """That of nginx, as numbers."""
    told = subprocess.run([NGINX, "-v"], capture_output=True, text=True, check=True).stderr
    return tuple(int(number) for number in re.search(r"nginx/([0-9.]+)", told)[1].split("."))


# nginx warns of the first form since it has the second.
HTTP2 = "listen 127.0.0.1:{}; http2 on;" if version() >= (1, 25, 1) else "listen 127.0.0.1:{} http2;"
FRAME = """
{modules}
load_module {module};
{user}
worker_processes {workers};
pid {dir}/nginx.pid;
error_log {dir}/error.log info;
worker_shutdown_timeout {shutdown};
{main}
events {{ worker_connections {connections}; }}
http {{
    client_body_temp_path {dir}/body;
    proxy_temp_path {dir}/proxy;
    fastcgi_temp_path {dir}/fastcgi;
    uwsgi_temp_path {dir}/uwsgi;
    scgi_temp_path {dir}/scgi;
    default_type text/plain;
    proxy_http_version 1.1;
    keepalive_requests 1000000;
    log_format story '$request_method $uri $status $idempotency_result attempt=$idempotency_attempt '
                     'wait=$idempotency_wait_time store=$idempotency_store_time '
                     'type=$sent_http_content_type location=$sent_http_location';
    access_log {dir}/access.log story;
    {anonymous} {http}
    server {{
        listen 127.0.0.1:{port}{spread};
        {http2}
        {server}
    }}
}}
"""


def temp_paths(directory):
    """For http{}: only root may create nginx's default directories."""
    return " ".join(f"{kind}_temp_path {directory}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))


class Gateway:
    """nginx with http{} and server{} as a test gives them."""

    def __init__(self, directory, server, http=None, workers=2, main="", modules="", shutdown="30s", connections=512, stops_timers=False,
                 spread=False):
        """stops_timers: prepares it for stopped_timers().
        spread: the kernel spreads the connections over all workers. Otherwise nginx gives most to a few of them."""
        self.dir = str(directory)
        self.stops_timers = stops_timers
        self.parts = {"server": server, "http": store_line() if http is None else http, "workers": workers, "main": main,
                      "modules": modules, "shutdown": shutdown, "connections": min(connections, OPEN_FILES),
                      "spread": " reuseport" if spread else ""}
        self.port, self.port2 = free_ports(2)
        self.allowed_alerts = []
        self.running = False

    # life

    def write(self):
        parts = dict(self.parts, http=placed(self.parts["http"], self.dir))
        text = FRAME.format(module=MODULE, dir=self.dir, port=self.port, anonymous=anonymous.directives(parts["http"] + parts["server"]),
                            http2=HTTP2.format(self.port2), user="user root;" if os.getuid() == 0 else "", **parts)
        with open(self.path("nginx.conf"), "w", encoding="utf-8") as out:
            out.write(text)

    def path(self, name):
        return os.path.join(self.dir, name)

    def command(self, *arguments):
        return [NGINX, "-p", self.dir, "-c", self.path("nginx.conf"), *arguments]

    def test(self):
        """nginx -t: its exit code and what it said."""
        self.write()
        run = subprocess.run(self.command("-t"), capture_output=True, text=True, check=False)
        return run.returncode, run.stderr

    def start(self):
        """As in production: nginx goes into the background, so that a binary upgrade is allowed."""
        # Demand the library, because nginx would also start without it, and its timers would then run on.
        environment = {"LD_PRELOAD": os.path.realpath(os.path.join(BUILD, "tests/e2e/tools/libstopped_timers.so"), strict=True),
                       "IDEM_TIMERS_STOPPED": self.path("timers-stopped")} if self.stops_timers else {}
        for _ in range(5):
            self.write()
            with open(self.path("stderr"), "wb") as stderr:
                code = subprocess.call(self.command(), stdout=subprocess.DEVNULL, stderr=stderr, env={**os.environ, **environment})
            if code == 0 or "Address already in use" not in self.read("stderr"):
                break
            # somebody took a port between its finding and its use
            self.port, self.port2 = free_ports(2)
            os.unlink(self.path("error.log"))
        if code != 0:
            raise AssertionError("nginx did not start: " + self.read("stderr") + self.read("error.log"))
        self.running = True
        # Each worker, because reload() and others act on those that they find.
        wait_until(lambda: len(self.workers()) >= self.parts["workers"], what="nginx to start its workers")
        return self

    def stop(self, quick=True):
        if not self.running:
            return
        self.running = False
        pid = self.pid()
        os.kill(pid, signal.SIGTERM if quick else signal.SIGQUIT)
        wait_until(lambda: not alive(pid), 40, "nginx to end")
        self.check_log()

    def check_log(self):
        for line in self.read("error.log").splitlines() + self.read("stderr").splitlines():
            if re.search(r"\[alert\]|\[emerg\]|Sanitizer|runtime error", line):
                if not any(re.search(pattern, line) for pattern in self.allowed_alerts):
                    raise AssertionError("in nginx's log: " + line)

    def pid(self):
        """The master's; during a binary upgrade the file is away for a moment."""
        self.pid_was = int(wait_until(lambda: self.read("nginx.pid").strip(), what="the pid file"))
        return self.pid_was

    def workers(self, master=None):
        return children(master or self.pid())

    def kill(self):
        """SIGKILL to the master, which must be alive, and to each worker. start() may follow."""
        freeze(self.pid())  # or it could start a worker that survives
        pids = [self.pid(), *self.workers()]
        for pid in pids:
            try:
                os.kill(pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
        wait_until(lambda: not any(alive(pid) for pid in pids), what="nginx to be dead")
        self.running = False
        os.unlink(self.path("nginx.pid"))
        # nginx itself tries again, if a connection had the port for the moment
        self.allowed_alerts.append(r"\[emerg\].* bind\(\) to 127\.0\.0\.1:\d+ failed \(98:|still could not bind")

    def kill_worker(self, pid, number=signal.SIGKILL):
        self.allowed_alerts.append(rf"worker process {pid} exited on signal")
        os.kill(pid, number)

    def reload(self):
        """Writes the configuration and reloads; returns once new workers serve alone or it was refused."""
        old = set(self.workers())
        before = len(self.read("error.log"))
        self.write()
        os.kill(self.pid(), signal.SIGHUP)

        def done():
            log = self.read("error.log")
            if "[emerg]" in log[before:]:
                return "refused"
            # workers of an earlier reload may still be ending
            deaf = all(f"{pid}#{pid}: gracefully shutting down" in log for pid in old)
            return deaf and set(self.workers()) - old and "reloaded"

        return wait_until(done, 60, "the reload")

    def wait_until_idle(self):
        """Returns when the workers have dealt with all that has reached their sockets."""
        wait_until(lambda: all(map(is_idle, self.workers())), what="the workers to be idle")

    # what it says

    def read(self, name):
        try:
            with open(self.path(name), encoding="utf-8", errors="replace") as text:
                return text.read()
        except FileNotFoundError:
            return ""

    def log(self):
        return self.read("error.log")

    def results(self, count=None):
        """The access log, line by line; waits for count lines."""
        if count is not None:
            wait_until(lambda: len(self.read("access.log").splitlines()) >= count, what="the access log")
        return self.read("access.log").splitlines()


@contextlib.contextmanager
def stopped_timers(*gateways):
    """No timer expires meanwhile. So a waiting duplicate cannot poll, and only a notification can wake it."""
    assert all(gateway.stops_timers for gateway in gateways)
    with contextlib.ExitStack() as stack:
        for gateway in gateways:
            flag = pathlib.Path(gateway.path("timers-stopped"))
            flag.touch()
            stack.callback(flag.unlink)
        yield


def alive(pid):
    try:
        os.kill(pid, 0)
        with open(f"/proc/{pid}/stat", encoding="ascii", errors="replace") as stat:
            return stat.read().rpartition(")")[2].split()[0] != "Z"
    except (ProcessLookupError, FileNotFoundError):
        return False


def sleeps_in(pid):
    """The function of the kernel in which a process sleeps; "0" as soon as something wakes it."""
    with open(f"/proc/{pid}/wchan", encoding="ascii") as text:
        return text.read()


def freeze(pid):
    os.kill(pid, signal.SIGSTOP)
    wait_until(lambda: "signal" in sleeps_in(pid), what="the process to stop")


def is_idle(pid):
    return "poll" in sleeps_in(pid)


def children(pid):
    """Those that live: one that was killed is there until its parent has seen it."""
    try:
        with open(f"/proc/{pid}/task/{pid}/children", encoding="ascii") as text:
            return [int(child) for child in text.read().split() if alive(int(child))]
    except FileNotFoundError:
        return []


def open_files(pid):
    """What its descriptors lead to, by their place in /proc; some may be closed meanwhile."""
    links = {}
    for fd in os.listdir(f"/proc/{pid}/fd"):
        path = f"/proc/{pid}/fd/{fd}"
        try:
            links[path] = os.readlink(path)
        except FileNotFoundError:
            pass
    return links


def owner_of_upstream(gateway, port):
    """The worker with an open connection to the backend's port."""
    for worker in gateway.workers():
        with open(f"/proc/{worker}/net/tcp", encoding="ascii") as table:
            inodes = {line.split()[9] for line in table.readlines()[1:]
                      if line.split()[2].endswith(f":{port:04X}") and line.split()[3] == "01"}
        if any(f"socket:[{inode}]" in open_files(worker).values() for inode in inodes):
            return worker
    raise AssertionError("nobody is connected to the backend")


def unread(pid, port, closed=False):
    """How many connections to that port have data, or an end, that nobody has read yet. closed: only those with an end."""
    with open(f"/proc/{pid}/net/tcp", encoding="ascii") as table:
        rows = [line.split() for line in table.readlines()[1:] if not closed or " 08 " in line]
    return len({row[1] for row in rows if row[2].endswith(f":{port:04X}") and not row[4].endswith(":00000000")})


def rss_bytes(pid):
    """Memory of the process alone. Pages of a store are shared, also those that only it has touched so far."""
    with open(f"/proc/{pid}/smaps_rollup", encoding="ascii") as text:
        for line in text:
            if line.startswith("Anonymous:"):
                return int(line.split()[1]) * 1024
    return 0


def settle(seconds):
    """Only where time itself is the subject: a lease, a random instant, a promise that something does not happen."""
    time.sleep(seconds)
