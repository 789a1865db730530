"""The servers that stores need, started for one measurement."""
import contextlib
import ctypes
import glob
import itertools
import os
import pathlib
import pwd
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

TREE = pathlib.Path(__file__).resolve().parents[1]
SCHEMA = "src/stores/postgres/schema.sql"

TEST_MODULE = "nginx/ngx_http_idempotency_module.so"
PACKAGED_MODULE = "packaging/ngx_http_idempotency_module.so"

LIBC = ctypes.CDLL(None)
NGINX = shutil.which("nginx") or "/usr/sbin/nginx"
# As in the README's first example. With a random key, a first request in this scope also writes a pin.
SCOPE = "idempotency_scope $http_authorization required;"

# Debian has a directory for each version, and none of them in PATH.
PROGRAMS = os.path.join(os.environ.get("IDEM_POSTGRES", "") or max(glob.glob("/usr/lib/postgresql/*/bin"), default=""), "")


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def tree_of(build: str) -> pathlib.Path:
    """The sources of a build directory. A baseline needs its own schema, and programs that are written for its interface."""
    parent = pathlib.Path(build).absolute().parent
    return parent if (parent / SCHEMA).exists() else TREE


def tree_of_module(module: str) -> pathlib.Path:
    return tree_of(os.path.dirname(os.path.dirname(module)))


def is_stale(build: pathlib.Path) -> bool:
    """Whether the tests have rebuilt their module and left the packaged one behind. Newer sources alone are fine for a baseline."""
    if not (build / TEST_MODULE).exists() or (build / TEST_MODULE).stat().st_mtime <= (build / PACKAGED_MODULE).stat().st_mtime:
        return False
    return "no work to do" not in subprocess.check_output(["ninja", "-C", build, "-n", PACKAGED_MODULE], text=True)


def module_of(given: str) -> str:
    """The module that a build directory would install. A module's own path is accepted, too."""
    path = pathlib.Path(given).resolve()
    build = path if path.is_dir() else path.parent.parent
    if path == build:
        path = build / PACKAGED_MODULE
    if not path.is_file():
        sys.exit(f'{path} does not exist; run "make" first')
    if path == build / TEST_MODULE:
        sys.exit(f"{path} is for tests, and lacks link-time optimization; name {build} instead")
    if path == build / PACKAGED_MODULE and is_stale(build):
        sys.exit(f'{path} is out of date; run "make" first')
    return str(path)


def answers(address: str) -> bool:
    """The path of a socket, or HOST:PORT."""
    host, colon, port = address.partition(":")
    with socket.socket(socket.AF_INET if colon else socket.AF_UNIX) as client:
        return client.connect_ex((host, int(port)) if colon else address) == 0


def wait_for(what: str, is_there: Callable[[], bool]) -> None:
    for _ in range(600):
        if is_there():
            return
        time.sleep(0.05)
    sys.exit(f"{what} did not start")


def children(pid: int) -> list[int]:
    return [*map(int, pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text("ascii").split())]


def read_cpu_clock(pid: int) -> float:
    """Short rounds need this clock, because /proc counts only hundredths of a second."""
    clock = ctypes.c_int()
    if error := LIBC.clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, os.strerror(error))
    return time.clock_gettime(clock.value)


def cpu_seconds(pid: int) -> float:
    """With its threads and all its descendants, including those that have ended."""
    ticks_of_ended = sum(map(int, pathlib.Path(f"/proc/{pid}/stat").read_text("ascii").rpartition(")")[2].split()[13:15]))
    seconds = read_cpu_clock(pid) + ticks_of_ended / os.sysconf("SC_CLK_TCK")
    for child in children(pid):
        with contextlib.suppress(OSError):  # It has just ended.
            seconds += cpu_seconds(child)
    return seconds


class Server:
    process: subprocess.Popen[bytes]

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait()


class Redis(Server):
    """On a socket in that directory. Without options, it keeps nothing on the disk."""

    def __init__(self, directory: str, wrapper: Sequence[str] = (), options: Sequence[str] = ()) -> None:
        path = os.path.join(directory, "redis.socket")
        self.process = subprocess.Popen([*wrapper, "redis-server", "--port", "0", "--dir", directory, "--unixsocket", path,
                                         "--unixsocketperm", "777", "--save", "", *options], stdout=subprocess.DEVNULL)
        wait_for("redis-server", lambda: answers(path))
        self.socket = path

    def ask(self, *words: object) -> str:
        return subprocess.check_output(["redis-cli", "-e", "-s", self.socket, *map(str, words)], text=True)

    @contextlib.contextmanager
    def count_calls(self) -> Iterator[Callable[[], list[int]]]:
        """Gives a function that returns the server's reads from connections and its commands, without those of that function."""
        own_calls = itertools.count()

        def read_counters() -> list[int]:
            client.sendall(b"INFO stats\r\n")
            length, own = int(replies.readline()[1:]), next(own_calls)
            stats = dict(line.split(":", 1) for line in replies.read(length + 2).decode().splitlines() if ":" in line)
            return [int(stats[name]) - own for name in ("total_reads_processed", "total_commands_processed")]

        with socket.socket(socket.AF_UNIX) as client, client.makefile("rb") as replies:
            client.connect(self.socket)
            yield read_counters


class Postgres(Server):
    """With PostgreSQL's own defaults: each commit waits for the disk. On a socket in that directory, and on the port, if one is given."""

    def __init__(self, directory: str, wrapper: Sequence[str] = (), port: int = 0, tree: pathlib.Path = TREE) -> None:
        data = os.path.join(directory, "postgres")
        os.mkdir(data)
        user: dict[str, Any] = {}
        if os.geteuid() == 0: # it takes no orders from root
            owner = pwd.getpwnam("nobody")
            user = {"user": owner.pw_uid, "group": owner.pw_gid, "extra_groups": []}
            os.chown(data, owner.pw_uid, owner.pw_gid)
            os.chmod(directory, 0o755)
        subprocess.run([PROGRAMS + "initdb", "-D", data + "/data", "-A", "trust", "-U", "owner", "--encoding", "UTF8",
                        "--locale", "C"], check=True, stdout=subprocess.DEVNULL, cwd="/", **user)
        port_option = ["-p", str(port)] if port else []
        psql = ["psql", "-X", "-q", "-v", "ON_ERROR_STOP=1", "-h", data, *port_option, "-U", "owner"]

        def start(*prefix: str) -> None:
            self.process = subprocess.Popen(
                [*prefix, PROGRAMS + "postgres", "-D", data + "/data", "-h", "127.0.0.1" if port else "", *port_option, "-c",
                 "unix_socket_directories=" + data], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, cwd="/", **user)
            wait_for("PostgreSQL", lambda: subprocess.run([*psql, "-c", "SELECT 1", "postgres"], capture_output=True,
                                                          check=False).returncode == 0)

        start()
        subprocess.run([*psql, "-c", "CREATE ROLE gateway LOGIN", "postgres"], check=True)
        subprocess.run([*psql, "-v", "gateway=gateway", "-f", str(tree / SCHEMA), "postgres"], check=True,
                       stdout=subprocess.DEVNULL)
        if wrapper:  # Under valgrind, the schema would take long.
            self.stop()
            start(*wrapper)
        self.psql, self.directory = psql, data


def server_of(store: str, directory: str, wrapper: Sequence[str] = (), tree: pathlib.Path = TREE) -> Server | None:
    """Starts the server for a name in stores.STORES; None: it needs none. wrapper: a command that runs it. tree: it has the schema."""
    if store in ("redis", "redis-batches"):
        return Redis(directory, wrapper)
    if store == "redis-durable":  # as docs/operate/redis.md prescribes
        return Redis(directory, wrapper, ["--appendonly", "yes", "--appendfsync", "always"])
    return Postgres(directory, wrapper, tree=tree) if store == "postgres" else None
