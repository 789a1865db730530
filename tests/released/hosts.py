"""Runs the module and the gateway of a release or of today's build. The harness adds nothing to their configurations."""
import contextlib
import os
import pathlib
import socket
import subprocess
import tempfile
import types
from collections.abc import Iterator

from harness.gateway import NGINX, Gateway, temp_paths
from harness.ports import free_port
from harness.tally import Tally
from harness.wait import wait_until
from releases import LAST, TODAY, Version
from storage import create_store

IS_ROOT = os.getuid() == 0


class Nginx(Gateway):
    def __init__(self, version: Version, directory: pathlib.Path, store: str, server: str) -> None:
        super().__init__(tempfile.mkdtemp(prefix=f"{version.version}-", dir=directory), server,
                         f"idempotency_store keys {store};", workers=1)
        self.module = version.module

    def write(self) -> None:
        pathlib.Path(self.path("nginx.conf")).write_text(f"""
            load_module {self.module};
            {"user root;" if IS_ROOT else ""}
            pid {self.dir}/nginx.pid;
            error_log {self.dir}/error.log info;
            events {{}}
            http {{
                {temp_paths(self.dir)}
                access_log off;
                proxy_http_version 1.1;
                {self.parts["http"]}
                server {{
                    listen 127.0.0.1:{self.port};
                    {self.parts["server"]}
                }}
            }}""", "utf-8")


def guard(path: str, backend: Tally, directives: str = "") -> str:
    return f"location {path} {{ idempotency keys; {directives} proxy_pass http://127.0.0.1:{backend.port}; }}"


@contextlib.contextmanager
def run_nginx(version: Version, directory: pathlib.Path, store: str, server: str) -> Iterator[Nginx]:
    """server: the directives of the only server, whose store is named "keys"."""
    nginx = Nginx(version, directory, store, server).start()
    try:
        yield nginx
    finally:
        nginx.stop()


@contextlib.contextmanager
def run_both(kind: str, directory: pathlib.Path, directives: str) -> Iterator[types.SimpleNamespace]:
    """Runs the modules of the last release and of today on one new store, before one backend."""
    store = create_store(kind, directory)
    with contextlib.closing(Tally()) as tally:
        server = guard("/", tally, directives)
        with run_nginx(LAST, directory, store, server) as old, run_nginx(TODAY, directory, store, server) as new:
            yield types.SimpleNamespace(old=old, new=new, store=store, tally=tally)


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def write_config(directory: pathlib.Path, store: str, backend: Tally, *lines: str) -> pathlib.Path:
    config = directory / "idem.conf"
    config.write_text("\n".join([f"upstream http://127.0.0.1:{backend.port}", f"store {store}", *lines, ""]), "utf-8")
    return config


@contextlib.contextmanager
def run_gateway(version: Version, config: pathlib.Path) -> Iterator[types.SimpleNamespace]:
    """Runs "idem serve" with that file."""
    port = free_port()
    command = [version.idem, "serve", "--config", config, "--nginx", NGINX, "--module", version.module, "--workers", "1",
               "--listen", f"127.0.0.1:{port}", *(["--user", "root"] if IS_ROOT else [])]
    with subprocess.Popen(command, env={**os.environ, "TMPDIR": str(config.parent)}) as process:
        try:
            wait_until(lambda: is_listening(port) or process.poll() is not None, 60, "the gateway to listen")
            assert process.poll() is None, f"the gateway of {version.version} did not start"
            yield types.SimpleNamespace(port=port)
        finally:
            process.terminate()
