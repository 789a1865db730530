"""nginx, the idem command and idem_store_check() accept the same store URIs."""
import os
import pathlib
import subprocess

import pytest

from harness.gateway import BUILD
from harness.idem import idem
from harness.redis import Redis

CHECK_URI = os.path.join(BUILD, "tests", "calls", "check_uri")
REDIS, POSTGRES = "redis://127.0.0.1:1", "postgres://app@127.0.0.1:1/app"
ALL, NONE = {"nginx", "idem", "library"}, set()

# Each URI, with the hosts that accept it.  A relative path begins at nginx's prefix, or at the working directory.
URIS = {
    "lmdb:store": ALL,
    "lmdb:a%20b#c/?": ALL,
    "lmdb:store?size=2M&sync=process&timeout=1m": ALL,
    "lmdb:store?size=0": ALL,
    "lmdb:store?size=2m&size=3m": ALL,
    "lmdb:store?key_file=records.keys": ALL,
    "lmdb:": NONE,
    "LMDB:store": NONE,
    "lmdb:store?size=1k": NONE,
    "lmdb:store?size=17t": NONE,
    "lmdb:store?sync=never": NONE,
    "lmdb:store?prefix=a": NONE,
    "lmdb:store&size=2m": NONE,
    "lmdb:store?key_file=missing.keys": NONE,
    "lmdb:store?key_file=records.keys&key_file=records.keys": NONE,
    "memory:store": NONE,
    "memory:?size=0": NONE,
    "memory:?size=2m&size=3m": NONE,
    f"{REDIS}/2?prefix=a%3Ab&timeout=1s500ms&key_file=records.keys": ALL,
    "valkeys+sentinel://127.0.0.1:1/main": ALL,
    "unix:/nowhere/socket?db=1": ALL,
    "redis://": NONE,
    "redis://user:cut": NONE,
    f"{REDIS}?timeout=61s": NONE,
    f"{REDIS}?prefix=a&prefix=b": NONE,
    f"{REDIS}?size=2m": NONE,
    f"{POSTGRES}?schema=keys&timeout=2&sslmode=disable": ALL,
    f"{POSTGRES}?schema=Keys": NONE,
    f"{POSTGRES}?colour=red": NONE,
    "mysql://127.0.0.1:1/app": NONE,

    # The known differences.  idem_store_check() has no region for a memory store.
    "memory:": {"nginx", "idem"},
    "memory:?size=2m&timeout=300ms": {"nginx", "idem"},
    # The wait must be below the timeout, whose default is 5 s for the command and 1 s elsewhere.
    f"{REDIS}?wait_replicas=1,2000": {"idem"},
}


@pytest.mark.parametrize("uri", URIS)
def test_a_uri_gets_the_same_verdict_from_every_host(nginx, tmp_path, uri):
    gateway = nginx("", http=f'idempotency_store keys "{uri}";', run=False)
    for directory in (tmp_path, pathlib.Path(gateway.dir)):
        (directory / "records.keys").write_text("0123456789abcdef" * 4 + "\n")

    # With --print, the command reads a server's URI without connecting.
    idem("init", uri, *([] if uri.startswith("lmdb:") else ["--print"]), code=None, cwd=tmp_path)
    checked = subprocess.run([CHECK_URI, uri], capture_output=True, text=True, check=False, cwd=tmp_path)
    results = {"nginx": gateway.test(), "idem": (idem.code, idem.said), "library": (checked.returncode, checked.stderr)}

    assert {host for host, (code, _) in results.items() if code == 0} == URIS[uri], results
    assert all(code == 0 or (code > 0 and said.strip()) for code, said in results.values()), results


@pytest.mark.parametrize("directory, store", [("a&b", "memory:?key_file=keys"), ("a?b", "lmdb:keys")])
def test_the_gateway_refuses_a_working_directory_that_would_end_a_path(tmp_path, directory, store):
    (tmp_path / directory).mkdir()
    (tmp_path / directory / "keys").touch()
    said = idem("serve", "--upstream", "http://127.0.0.1:1", "--store", store, "--print-config", cwd=tmp_path / directory, code=None)
    assert not said and f'the working directory\'s path contains a "{directory[1]}"' in idem.said


def test_a_line_break_after_a_prefix_is_refused_and_can_be_spelled_out():
    redis = Redis()
    try:
        store = f"redis://127.0.0.1:{redis.port}?prefix=shop:"
        idem("stats", f"{store}\n", code=3)
        assert "a line break in prefix" in idem.said and "%0A" in idem.said
        assert "~shop:\n*" in idem("init", "--print", f"{store}%0A")
    finally:
        redis.stop()


def test_the_command_drops_a_final_line_break_except_from_a_password():
    redis = Redis()
    try:
        idem("stats", f"redis://127.0.0.1:{redis.port}\n")
        redis.cli("CONFIG", "SET", "requirepass", "hunter2\n")
        idem("stats", f"redis://127.0.0.1:{redis.port}?password=hunter2\n")
    finally:
        redis.stop()
