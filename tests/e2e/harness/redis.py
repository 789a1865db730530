"""A real Redis server in a directory of its own, which ends with the tests."""
import atexit
import contextlib
import functools
import os
import re
import resource
import shutil
import signal
import socket
import subprocess
import tempfile

import redis as client

from .ports import free_port
from .postgres import place
from .wait import wait_until


def read_reply(stream):
    line = stream.readline()
    if not line:
        raise ConnectionError("Redis has closed the connection")
    kind, value = line[:1], line[1:-2]
    if kind == b"*":
        return b"\n".join(read_reply(stream) for _ in range(int(value)))
    if kind == b"$":
        return stream.read(int(value) + 2)[:-2] if int(value) >= 0 else b""
    return value


class Redis:
    """Answers on a Unix socket and on a TCP port; keeps nothing on the disk unless it is told to."""

    def __init__(self, *options, host="127.0.0.1", run=(), environment=(), start=True):
        """run: a command that runs the server's command. environment: variables that the server alone has."""
        self.host = host
        self.run = run
        self.environment = environment
        self.dir = tempfile.mkdtemp(prefix="idem-test-redis-", dir=place())
        self.socket = os.path.join(self.dir, "socket")
        self.port = free_port()
        self.options = options
        self.process = None
        atexit.register(self.stop)
        if start:
            self.start()

    def start(self):
        # it ends when we do, also when we are killed
        self.process = subprocess.Popen(
            [*self.run, "setpriv", "--pdeathsig", "KILL", "env", *self.environment, "redis-server", *self.arguments()],
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        wait_until(lambda: self.cli("PING", check=False) == "PONG", what="Redis to answer")
        return self

    def arguments(self):
        return ["--dir", self.dir, "--port", str(self.port), "--bind", self.host, "--unixsocket", self.socket,
                "--save", "", *self.options]

    def cli(self, *words, check=True):
        """Runs one command, and returns its answer or its error as redis-cli prints them. check: the server must answer."""
        if words[0].startswith("-"):  # only options are worth the start of that program
            return subprocess.run(["redis-cli", "-s", self.socket, *words], capture_output=True, text=True,
                                  check=check, timeout=30).stdout.rstrip("\n")
        with (contextlib.suppress(*([] if check else [ConnectionError, FileNotFoundError])),
              socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as stream):
            connection.settimeout(30)
            connection.connect(self.socket)
            connection.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in map(os.fsencode, words)))
            return read_reply(stream).decode().replace("\r\n", "\n").rstrip("\n")
        return ""

    def info(self, name):
        """One line of INFO."""
        return re.search(rf"^{name}:(.*?)\r?$", self.cli("INFO"), re.M).group(1)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def freeze(self):
        self.process.send_signal(signal.SIGSTOP)

    def thaw(self):
        self.process.send_signal(signal.SIGCONT)

    def refuse_connections(self):
        """Breaks all, and takes no new ones: ours is the only one that is allowed."""
        self.only = client.Redis(unix_socket_path=self.socket, single_connection_client=True)
        self.maxclients = self.only.config_get("maxclients")["maxclients"]
        self.only.config_set("maxclients", 1)
        for kind in ("normal", "pubsub"):
            self.only.execute_command("CLIENT", "KILL", "TYPE", kind)

    def take_connections(self):
        self.only.config_set("maxclients", self.maxclients)
        self.only.connection_pool.disconnect()

    def cut_off(self, others):
        """From its cluster and its replicas. Who is connected to it already stays so; nobody else is let in."""
        ids = [other.cli("CLUSTER", "MYID") for other in others]
        self.files = resource.prlimit(self.process.pid, resource.RLIMIT_NOFILE)
        with client.Redis(unix_socket_path=self.socket, single_connection_client=True, socket_timeout=30) as only:
            only.ping()
            resource.prlimit(self.process.pid, resource.RLIMIT_NOFILE, (1, self.files[1]))
            for one in ids:
                only.execute_command("DEBUG", "CLUSTERLINK", "KILL", "ALL", one)
            only.execute_command("CLIENT", "KILL", "TYPE", "replica")

    def rejoin(self):
        resource.prlimit(self.process.pid, resource.RLIMIT_NOFILE, self.files)

    def lose_replicas(self):
        """For good, because they do not know the password. Whoever is connected already needs none."""
        self.cli("CONFIG", "SET", "requirepass", "s3cret")
        self.cli("-a", "s3cret", "CLIENT", "KILL", "TYPE", "replica")

    def fill(self):
        """As if its memory were full."""
        self.cli("CONFIG", "SET", "maxmemory", "1")

    def make_room(self):
        self.cli("CONFIG", "SET", "maxmemory", "0")

    def connections(self):
        return int(self.info("connected_clients"))

    def stop(self):
        if self.process is not None:
            self.kill()
            self.process = None
        shutil.rmtree(self.dir, ignore_errors=True)

    def cells(self, prefix):
        """The cells whose keys begin so: name, bytes, and milliseconds to live, or -1 without end."""
        with client.Redis(unix_socket_path=self.socket, socket_timeout=30) as server:
            names = list(server.scan_iter(prefix + "*", 1000, _type="string"))
            asked = server.pipeline(transaction=False)
            for name in names:
                asked.get(name).pttl(name)
            answers = asked.execute()
        cells = zip((name.decode() for name in names), answers[::2], answers[1::2])
        # what has ended since it was listed is none
        return [cell for cell in cells if cell[1] is not None]

    def records(self, prefix):
        """The cells that are no pins."""
        return [cell for cell in self.cells(prefix) if b"idem pin, no key".hex() not in cell[0]]


class Sentinel(Redis):
    """Watches a master, together with others."""

    def __init__(self, master, number, quorum, down_after_ms=500):
        self.id = f"{number:040x}"
        self.watched = [f"sentinel myid {self.id}",
                        f"sentinel monitor main {master.host} {master.port} {quorum}",
                        f"sentinel down-after-milliseconds main {down_after_ms}",
                        "sentinel failover-timeout main 3000"]
        super().__init__(start=False)

    def knows(self, replicas, others):
        """What it would find out by itself in some seconds."""
        self.watched += [f"sentinel known-replica main {replica.host} {replica.port}" for replica in replicas]
        self.watched += [f"sentinel known-sentinel main {other.host} {other.port} {other.id}"
                         for other in others if other is not self]

    def arguments(self):
        path = os.path.join(self.dir, "sentinel.conf")
        if not os.path.exists(path):  # it writes there what it learns
            with open(path, "w", encoding="ascii") as conf:
                conf.write("\n".join(self.watched) + "\n")
        return [path, "--sentinel", *super().arguments()]


class Watched:
    """A master and its replicas, of which Sentinels make another one the master when it is gone."""

    def __init__(self, replicas=2, sentinels=3):
        master = Redis(*QUICK)
        self.servers = [master, *(Redis(*QUICK, "--replicaof", master.host, str(master.port)) for _ in range(replicas))]
        wait_until(lambda: following(master, replicas), what="the replicas to be there")
        # With 500 ms, a busy machine makes them replace the new master too. The next one has no replica for ten seconds.
        self.sentinels = [Sentinel(master, 1 + n, sentinels // 2 + 1, down_after_ms=2000) for n in range(sentinels)]
        for sentinel in self.sentinels:
            sentinel.knows(self.servers[1:], self.sentinels)
            sentinel.start()
        for sentinel in self.sentinels:
            wait_until(lambda: re.search(rf"slaves={replicas},sentinels={sentinels}", sentinel.cli("INFO", "sentinel")),
                       what="the Sentinels to know each other")

    def line(self, name="keys", options="", timeout="1s"):
        addresses = ",".join(f"{sentinel.host}:{sentinel.port}" for sentinel in self.sentinels)
        return f"idempotency_store {name} redis+sentinel://{addresses}/main{options} timeout={timeout};"

    def master(self):
        """The one that the Sentinels name, or nothing while they do not agree."""
        named = {s.cli("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "main").split("\n")[-1] for s in self.sentinels if s.process}
        return next((server for server in self.servers if named == {str(server.port)}), None)

    def replicas(self):
        return [server for server in self.servers if server.process and server is not self.master()]

    def stop(self):
        for server in self.sentinels + self.servers:
            server.stop()


class Cluster:
    """Three masters, each with a replica."""

    def __init__(self):
        self.servers = [Redis(*QUICK, "--cluster-enabled", "yes", "--cluster-node-timeout", "1000",
                              "--enable-debug-command", "yes", "--cluster-port", str(free_port())) for _ in range(6)]
        self.manage("create", *(self.address(server) for server in self.servers), "--cluster-replicas", "1")
        wait_until(lambda: all("cluster_state:ok" in s.cli("CLUSTER", "INFO") for s in self.servers), what="the cluster")
        wait_until(lambda: all(following(master, 1) for master in self.masters()), what="the replicas to be there")

    @staticmethod
    def address(server):
        return f"{server.host}:{server.port}"

    def settle(self):
        """Until all of them say the same of who has which slots."""
        wait_until(lambda: subprocess.run(["redis-cli", "--cluster", "check", self.address(self.masters()[0])],
                                          capture_output=True, timeout=60, check=False).returncode == 0,
                   what="the nodes to agree")

    def move(self, slots, source, target):
        """A hundred at a time: the time limit of manage() is for a command that hangs, not for a slow server."""
        for left in range(slots, 0, -100):
            self.settle()
            self.manage("reshard", self.address(source), "--cluster-from", source.cli("CLUSTER", "MYID"),
                        "--cluster-to", target.cli("CLUSTER", "MYID"), "--cluster-slots", str(min(left, 100)))

    @staticmethod
    def manage(*words):
        run = subprocess.run(["redis-cli", "--cluster", *words, "--cluster-yes"], capture_output=True, text=True, timeout=60,
                             check=False)
        assert run.returncode == 0, run.stdout[-2000:]

    def line(self, name="keys", options="", timeout="1s", seeds=1):
        addresses = ",".join(self.address(server) for server in self.servers[:seeds])
        return f"idempotency_store {name} redis+cluster://{addresses}{options} timeout={timeout};"

    def masters(self):
        return [server for server in self.servers if server.process.poll() is None and server.cli("ROLE").startswith("master")]

    def holder(self, key):
        """The master that has it."""
        return next(master for master in self.masters() if master.cli("EXISTS", key) == "1")

    def stop(self):
        for server in self.servers:
            server.stop()


# A full copy is made at once, not after five seconds, and an empty one needs no disk.
QUICK = ("--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "1")


def linked(master):
    return len(re.findall(r"slave\d+:.*state=online", master.cli("INFO", "replication")))


def following(master, replicas):
    """Whether so many replicas get what is written. One that is "online" gets nothing for up to a second more."""
    return len(re.findall(r"state=online,offset=[1-9]", master.cli("INFO", "replication"))) == replicas


def caught_up(master):
    """How many replicas have said that they have all that the master has."""
    said = master.cli("INFO", "replication")
    offset = re.search(r"master_repl_offset:(\d+)", said).group(1)
    return len(re.findall(rf"slave\d+:.*state=online,offset={offset},", said))


@functools.cache
def redis():
    """The one that all stories share. Idem would warn of one without an append-only file."""
    return Redis("--appendonly", "yes")
