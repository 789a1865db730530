"""A real Pgpool-II that sends the reads of a PostgreSQL server to a standby."""
import contextlib
import pathlib
import subprocess
import tempfile

from .ports import free_port
from .postgres import PROGRAMS, Standby
from .wait import wait_until


@contextlib.contextmanager
def pgpool(server):
    """Yields its port."""
    with tempfile.TemporaryDirectory(prefix="idem-test-pgpool-") as directory, contextlib.ExitStack() as stack:
        standby = Standby(server)
        stack.callback(standby.stop)
        port = free_port()
        settings = {
            "backend_clustering_mode": "streaming_replication", "sr_check_period": 0, "num_init_children": 12,
            "backend_hostname0": server.host, "backend_port0": server.port, "backend_weight0": 0, "backend_flag0": "ALWAYS_PRIMARY",
            "backend_hostname1": standby.host, "backend_port1": standby.port, "backend_weight1": 1,
            "listen_addresses": "127.0.0.1", "port": port, "pcp_listen_addresses": "", "pool_passwd": "",
            "socket_dir": directory, "pcp_socket_dir": directory, "logdir": directory, "pid_file_name": f"{directory}/pid",
        }
        file = pathlib.Path(directory, "pgpool.conf")
        file.write_text("".join(f"{name} = {value!r}\n" for name, value in settings.items()), "ascii")
        ask = [PROGRAMS + "pg_isready", "-q", "-h", "127.0.0.1", "-p", str(port), "-U", "owner", "-d", "postgres"]
        with subprocess.Popen(["setpriv", "--pdeathsig", "INT", "pgpool", "-n", "-f", file, "-F", "/dev/null"]) as process:
            try:
                wait_until(lambda: subprocess.call(ask) == 0, what="Pgpool-II to answer")
                yield port
            finally:
                process.terminate()
