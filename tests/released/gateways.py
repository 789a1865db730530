"""For the check_*.py files, which lanes.py runs in a release's tree: gateways and schemas of that release and of today."""
import contextlib
import os
import pathlib
import tempfile
import uuid

from harness.gateway import MODULE, Gateway
from harness.idem import idem
from harness.postgres import postgres
from harness.redis import redis
from releases import ROOT, SCHEMA

RELEASE = os.environ["IDEM_RELEASE"]
ORIGINAL = pathlib.Path("original").resolve()
MODULES = {"old": ORIGINAL / "module.so", "new": pathlib.Path(MODULE).resolve()}


class OldGateway(Gateway):
    def write(self):
        super().write()
        conf = pathlib.Path(self.path("nginx.conf"))
        conf.write_text(conf.read_text().replace(MODULE, str(MODULES["old"])))


@contextlib.contextmanager
def gateway(age, directory, store, backend, directives=""):
    started = (OldGateway if age == "old" else Gateway)(
        tempfile.mkdtemp(prefix=age, dir=directory),
        f"location / {{ idempotency keys; {directives} proxy_pass http://127.0.0.1:{backend.port}; }}",
        f"idempotency_store keys {store} timeout=10s;", workers=1).start()
    try:
        assert str(MODULES[age]) in pathlib.Path(f"/proc/{started.pid()}/maps").read_text()
        yield started
    finally:
        started.stop()


def create_schema(age, version=None):
    """version: an older one than the newest that these files create."""
    name = f"{age}_{uuid.uuid4().hex}"
    files = (ORIGINAL if age == "old" else ROOT) / SCHEMA
    steps = (files / "schema.sql").read_text("ascii").replace(f"\\ir postgres-{version + 1}.sql" if version else "\0", "")
    postgres().psql("-v", f"schema={name}", "-v", "gateway=gateway", "-v", "service=service", "-f", "-", input=steps, cwd=files)
    return name


def init_schema(*words):
    name = f"init_{uuid.uuid4().hex}"
    idem("init", postgres().uri(name).replace("gateway@", "owner@"), *words, "--role", "gateway", "--service", "service")
    return name


def with_fast_path(schema):
    postgres().psql("-1", "-v", f"schema={schema}", "-f", ROOT / SCHEMA / "postgres-fast.sql")
    return schema


STORES = {
    "lmdb": lambda directory: f"lmdb:{directory}/keys?size=32m",
    "redis": lambda directory: f"unix:{redis().socket}?prefix={directory.name}:",
    "old_schema": lambda _: postgres().uri(create_schema("old")),
    "old_schema_fast_path": lambda _: postgres().uri(with_fast_path(create_schema("old"))),
    "new_schema": lambda _: postgres().uri(create_schema("new")),
}
