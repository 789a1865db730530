"""Counting the keys of a large LMDB store costs a gateway little."""
import pathlib
import re
import shutil
import subprocess

import pytest

from harness.client import Http1, request
from harness.status import LOCATION, store
from harness.tools import tool
from harness.wait import wait_until

pytestmark = pytest.mark.disk_only
KEYS = 150000


@pytest.fixture
def gateway(guarded, tmp_path):
    uri = f"lmdb:{tmp_path}/keys?size=1g"
    subprocess.run([tool("fill_store"), uri, str(KEYS)], check=True)
    shutil.copy(tmp_path / "keys/data.mdb", tmp_path / "filled.mdb")
    return guarded("", LOCATION, workers=1, http=f"idempotency_store keys {uri} timeout=10s;")


def outdate_list(directory):
    """Has the effect of a write by a version without the list of unfinished keys."""
    subprocess.run(["mdb_load", "-T", directory], input=b"coverage\nnone\n", check=True)


def damage_finished_keys(directory):
    """LMDB asserts that the sibling of a leaf is a leaf. This clears the flags of the leaves in the middle of the file.
    It spares those that the gateway has written, because LMDB puts them into any free page."""
    filled = (directory.parent / "filled.mdb").read_bytes()
    with open(directory / "data.mdb", "r+b") as file:
        data = file.read()
        for page in range(len(data) // 4096 // 3, len(data) // 4096 // 2):
            if data[4096 * page + 10] == 2 and data.startswith(filled[4096 * page:4096 * (page + 1)], 4096 * page):
                file.seek(4096 * page + 10)
                file.write(b"\0")


def count_keys(gateway):
    keys = wait_until(lambda: (keys := store(gateway)["keys"])["whole"] and keys, 60)
    return keys["done"], keys["in_doubt"]


@pytest.mark.release
def test_finished_keys_are_counted_without_being_read(gateway, tmp_path):
    request(gateway, "/lost?rst=1", "lost")
    damage_finished_keys(tmp_path / "keys")
    assert gateway.reload() == "reloaded"
    assert count_keys(gateway) == (KEYS, 1)


@pytest.mark.release
def test_a_search_of_all_keys_leaves_none_in_the_workers_memory(gateway, tmp_path):
    request(gateway, "/lost?rst=1", "lost")
    outdate_list(tmp_path / "keys")
    assert count_keys(gateway) == (KEYS, 1)
    maps = pathlib.Path(f"/proc/{gateway.workers()[0]}/smaps").read_text("utf-8")
    assert 1024 * int(re.search(r"/data\.mdb\n.*?Rss: +(\d+)", maps, re.S)[1]) < (tmp_path / "keys/data.mdb").stat().st_size / 3


@pytest.mark.release
def test_a_file_that_crashes_the_search_does_not_kill_one_worker_after_another(gateway, tmp_path):
    gateway.allowed_alerts.append("exited on signal")
    damage_finished_keys(tmp_path / "keys")
    outdate_list(tmp_path / "keys")
    wait_until(lambda: "keys in doubt will not be counted for the next hour" in gateway.log(), 60)
    assert gateway.log().count("exited on signal") == 2


@pytest.mark.release
def test_frequent_reloads_do_not_postpone_the_first_count(guarded, tally, key):
    gateway = guarded("idempotency_lease 3s;", workers=1)
    with Http1(gateway.port) as client:
        client.send("/killed?gate=never", key)
        wait_until(lambda: tally.count("/killed"))
        gateway.kill()
    gateway.start()
    wait_until(lambda: gateway.reload() and "cause gateway-died" in gateway.log(), 30)
