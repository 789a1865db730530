"""The stores, each on small disks of its own and configured as docs/operate/stores.md says for losing nothing."""
import contextlib
import ctypes
import errno
import os
import pathlib
import re
import shutil
import signal
import tempfile
import time

from harness.postgres import Postgres, Standby
from harness.redis import QUICK, Redis, Sentinel, Watched, following

GATEWAYS = 3
MS_REMOUNT = 32
# Each gateway has a user of its own, so that it alone can be locked out.
USERS = [f"gateway{number}" for number in range(GATEWAYS)]


def eventually(condition, what, seconds=120):
    """Like wait_until(), for conditions that are expensive to ask for."""
    deadline = time.monotonic() + seconds
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {seconds} s for {what}")
        time.sleep(0.4)
    return value


def mount(path, size="4g", flags=0):
    """A tmpfs takes only the memory that its files need."""
    was = os.stat(path)
    options = f"size={size}" + ("" if flags else f",mode={was.st_mode & 0o7777:o}")
    if ctypes.CDLL(None, use_errno=True).mount(b"tmpfs", path.encode(), b"tmpfs", ctypes.c_ulong(flags), options.encode()):
        raise OSError(ctypes.get_errno(), f"cannot mount a tmpfs: {os.strerror(ctypes.get_errno())}", path)
    if os.geteuid() == 0:
        os.chown(path, was.st_uid, was.st_gid)


@contextlib.contextmanager
def full_disk(path):
    disk = os.statvfs(path)
    mount(path, (disk.f_blocks - disk.f_bfree) * disk.f_frsize + (20 << 20), MS_REMOUNT)
    with tempfile.TemporaryFile(dir=path, buffering=0) as ballast:
        try:
            while True:
                ballast.write(bytes(1 << 20))
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise
        yield
    mount(path, flags=MS_REMOUNT)


class Lmdb:
    """It is its own primary, and has no server to repair."""

    def __init__(self, _):
        self.dir = tempfile.mkdtemp()
        self.primary = self
        self.uris = [f"lmdb:{self.dir}/keys"] * GATEWAYS
        mount(self.dir)

    def repair(self):
        pass


class RedisStore:
    options = (*QUICK, "--appendonly", "yes", "--appendfsync", "always",
               *(word for user in USERS for word in ("--user", user, "on", "nopass", "~*", "&*", "+@all")))

    def _server(self, *options):
        server = Redis(*self.options, *options, start=False)
        mount(server.dir)
        server.start()
        server.options = self.options  # only a master is killed, and it returns as one
        return server

    def cut_gateways(self):
        with contextlib.suppress(TimeoutError):  # the other fault has frozen it
            answers = [self.primary.cli("CLIENT", "KILL", "USER", user, check=False) for user in USERS]
            return sum(int(answer) for answer in answers if answer.isdigit())
        return 0

    def admit(self, gateway, admitted):
        self.primary.cli("ACL", "SETUSER", USERS[gateway], "+@all" if admitted else "-@all")
        if not admitted:
            self.primary.cli("CLIENT", "KILL", "USER", USERS[gateway])


class SingleRedis(RedisStore):
    """One server. It gets batches, which wait_replicas rules out."""
    options = (*RedisStore.options, "--auto-aof-rewrite-percentage", "0")  # for count_batches()

    def __init__(self, _):
        self.primary = self._server()
        self.uris = [f"redis://{user}:secret@{self.primary.host}:{self.primary.port}?batch=on" for user in USERS]

    def repair(self):
        if self.primary.process.poll() is not None:
            self.primary.start()

    def count_batches(self):
        """The transactions with several cells, in the append-only file."""
        log = b"".join(path.read_bytes() for path in pathlib.Path(self.primary.dir).glob("*/*.aof"))
        return sum(writes.count(b"\r\nidem/1 ") > 1 for writes in re.findall(rb"(?is)\nMULTI\r\n(.*?)\nEXEC\r\n", log))


class Sentinels(RedisStore, Watched):
    """A master, two replicas and three Sentinels."""

    def __init__(self, synchronous):
        self.primary = self._server()
        self.servers = [self.primary, *(self._server("--replicaof", self.primary.host, str(self.primary.port)) for _ in range(2))]
        self.sentinels = [Sentinel(self.primary, 1 + n, 2) for n in range(3)]
        for sentinel in self.sentinels:
            sentinel.knows(self.servers[1:], self.sentinels)
            sentinel.watched.append("sentinel down-after-milliseconds main 2000")
            sentinel.start()
        uri = self.line(options="?wait_replicas=2,700" if synchronous else "").split()[2]
        self.uris = [uri.replace("://", f"://{user}:secret@") for user in USERS]
        self.repair()

    def standbys(self):
        return [server for server in self.servers if server is not self.primary]

    def cut_standbys(self):
        self.primary.cli("CLIENT", "KILL", "TYPE", "replica")

    def promote(self):
        eventually(lambda: self.master() not in (None, self.primary), "the Sentinels to promote a replica")

    def repair(self):
        """The Sentinels turn an old master into a replica by themselves."""
        def whole():
            for server in self.servers:
                if server.process.poll() is not None:
                    server.start()
            master = self.master()
            return master and following(master, 2) and master.info("role") == "master" and master

        self.primary = eventually(whole, "a master with two replicas")


class Node(Standby):
    """A PostgreSQL server that is a primary at one time and a standby at another."""

    def __init__(self, primary=None):
        self.primary = primary
        Postgres.__init__(self, "wal_keep_size=64MB", "max_wal_size=128MB", "shared_buffers=16MB", "wal_retrieve_retry_interval=500ms")

    def make_data(self):
        if not os.path.ismount(self.dir):
            mount(self.dir)
        shutil.rmtree(self.dir + "/data", ignore_errors=True)
        (Standby if self.primary else Postgres).make_data(self)


class Pair:
    """A PostgreSQL primary and its standby."""

    def __init__(self, synchronous):
        self.primary = Node()
        self.primary.need("idem")
        self.primary.sql("".join(f"CREATE ROLE {user} LOGIN IN ROLE gateway;" for user in USERS))
        self.state = "sync" if synchronous else "async"
        if synchronous:  # each standby copies the setting, so no commit goes unreplicated after a promotion either
            self.primary.sql("ALTER SYSTEM SET synchronous_standby_names = '*'; SELECT pg_reload_conf()")
        self.standby = Node(self.primary)
        self.promoted = False
        self.uris = [f"postgres://{user}@127.0.0.1:{self.primary.port},127.0.0.1:{self.standby.port}/postgres" for user in USERS]
        self.repair()

    def standbys(self):
        return [self.standby]

    def cut_gateways(self, users="gateway_"):
        return int(self.primary.sql(f"SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE usename LIKE '{users}'", check=False) or 0)

    def admit(self, gateway, admitted):
        self.primary.sql(f"ALTER ROLE {USERS[gateway]} CONNECTION LIMIT {-1 if admitted else 0}")
        if not admitted:
            self.cut_gateways(USERS[gateway])

    def cut_standbys(self):
        self.primary.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_replication")

    def promote(self):
        assert self.standby.sql("SELECT pg_promote()") == "t"
        self.promoted = True

    def repair(self):
        if self.promoted:
            self.primary, self.standby, self.promoted = self.standby, self.primary, False
            self.standby.process.send_signal(signal.SIGQUIT)
            self.standby.process.wait()
            self.standby.primary = self.primary
            self.standby.make_data()

        def whole():
            for server in (self.primary, self.standby):
                if server.process.poll() is not None:
                    server.start()
            return self.primary.sql("SELECT state, sync_state FROM pg_stat_replication", check=False) == f"streaming|{self.state}"

        eventually(whole, "a primary with its standby")


STORES = {"lmdb": Lmdb, "redis": Sentinels, "redis-single": SingleRedis, "postgres": Pair}
