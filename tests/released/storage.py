"""Makes stores as a release made them, and upgrades them."""
import functools
import pathlib
import re
import secrets
import uuid
from collections.abc import Sequence

from harness.idem import idem
from harness.postgres import postgres
from harness.redis import redis
from releases import LAST, Release, Version, run

KINDS = "lmdb", "redis", "postgres"
# Since this release, a new PostgreSQL schema needs no upgrade.
CURRENT_SCHEMA_SINCE = "0.6.0"
INCLUDE = re.compile(r"^\\ir postgres-.*\n", re.M)


@functools.cache
def read_sql(release: Release) -> dict[str, str]:
    """Returns the release's files by the names "schema", "upgrade", "2", "3", "fast" and "doubts", as far as it has them."""
    folder = f"{release.commit}:src/stores/postgres"
    files = [name for name in run("git", "ls-tree", "--name-only", folder).decode().split() if name.endswith(".sql")]
    return {name.removeprefix("postgres-").removesuffix(".sql"): run("git", "show", f"{folder}/{name}").decode() for name in files}


def join_parts(release: Release, parts: Sequence[str]) -> str:
    """Returns those files as one text. No file includes another one any more."""
    return "".join(INCLUDE.sub("", read_sql(release)[part]) for part in parts)


def write_script(release: Release, parts: Sequence[str]) -> str:
    """Returns the release's schema.sql, with these parts instead of those that it includes."""
    first, *others = INCLUDE.split(read_sql(release)["schema"])
    return first + join_parts(release, parts) + "".join(others[-1:])


def list_default_parts(release: Release) -> list[str]:
    return [part for part in ("2", "3", "fast", "doubts") if part in read_sql(release)]


def run_script(schema: str, script: str) -> None:
    postgres().psql("-v", f"schema={schema}", "-v", "gateway=gateway", "-v", "service=service", "-f", "-", input=script)


def name_schema() -> str:
    return f"keys_{uuid.uuid4().hex}"


def create_schema(version: Version) -> str:
    """Returns the name of a new schema, which has all that this version creates by default."""
    schema = name_schema()
    if isinstance(version, Release):
        run_script(schema, write_script(version, list_default_parts(version)))
    else:
        idem("init", postgres().uri(schema, "owner"), "--role", "gateway", "--service", "service")
    return schema


def create_store(kind: str, directory: pathlib.Path, version: Version = LAST, is_encrypted: bool = False) -> str:
    """Returns the URI of an empty store. A busy machine would exceed the default timeout."""
    if kind == "postgres":
        uri = postgres().uri(create_schema(version))
    elif kind == "redis":
        uri = f"unix:{redis().socket}?prefix={uuid.uuid4().hex}:"
    else:
        uri = f"lmdb:{directory}/keys?size=32m"
    if is_encrypted:
        secret = directory / "secret"
        secret.touch(0o600)
        secret.write_text(secrets.token_hex(32), "ascii")
        uri += f"&key_file={secret}"
    return uri + "&timeout=10s"


def upgrade_store(uri: str, release: Release) -> None:
    """Does what the owner of a store of that release must do before today's build opens it."""
    if uri.startswith("postgres:") and not release.is_since(CURRENT_SCHEMA_SINCE):
        idem("init", "--upgrade", uri.replace("gateway@", "owner@"))
