"""An LMDB store without a size follows its disk."""
import re
import resource
import shutil
import subprocess

import pytest

from harness.client import Http1, request
from harness.idem import idem
from harness.status import LOCATION, store
from harness.wait import wait_until

pytestmark = pytest.mark.disk_only

MB, GB = 1 << 20, 1 << 30


@pytest.fixture
def on_disk(guarded, small_disk):
    """A gateway whose store has a file system of that size to itself. It takes memory only as it is filled."""

    def start(disk, options="", directives=""):
        subprocess.run(["mount", "-o", f"remount,size={disk}", small_disk], check=True)
        return guarded(directives, LOCATION, http=f"idempotency_store keys lmdb:{small_disk}/keys{options} timeout=10s;", workers=1)

    return start


@pytest.mark.root
@pytest.mark.parametrize("disk,options,limit", [
    (100 * GB, "", 16 * GB), (10 * GB, "", 8 * GB), (1100 * MB, "", GB), (500 * MB, "", 465 * MB),
    (17 * GB, "?size=16g", 16 * GB), (500 * MB, "?size=1g", 465 * MB),
])
@pytest.mark.release
def test_the_limit_is_what_the_store_can_reach(on_disk, disk, options, limit):
    """New keys are refused at 15/16 of the limit, and on a small disk 64 MB before its end."""
    assert store(on_disk(disk, options))["bytes"]["limit"] == pytest.approx(limit, abs=MB)


@pytest.mark.root
@pytest.mark.parametrize("options", ["", "?size=10g"])
@pytest.mark.release
def test_a_small_disk_warns_before_the_first_refusal_and_advises_no_smaller_size(on_disk, key, options):
    gateway = on_disk(80 * MB, options)
    next(n for n in range(2000) if request(gateway, "/a?len=200000", f"{key}-{n}").status == 503)
    before, refused, _ = gateway.log().partition("new keys are refused")
    assert refused and re.search(r"is filling up: 8\d percent .* on its disk", before)
    found = store(gateway)
    assert found["bytes"]["used"] > 0.85 * found["bytes"]["limit"] and found["capacity"]["filling"]


@pytest.mark.root
@pytest.mark.release
def test_a_disk_that_others_have_filled_shows_as_a_full_store_that_needs_no_other_size(on_disk, small_disk, key):
    gateway = on_disk(80 * MB, "?size=10g")
    assert request(gateway, "/a", key).status == 200
    (small_disk / "others").write_bytes(bytes(30 * MB))
    found = store(gateway)
    assert found["bytes"]["used"] == found["bytes"]["limit"]
    assert found["capacity"]["advice"] == "free 64 MB or more on its disk"


@pytest.mark.root
@pytest.mark.release
def test_a_store_of_the_former_default_size_grows_and_keeps_its_keys(on_disk, small_disk, key):
    gateway = on_disk(10 * GB, "?size=1g")
    request(gateway, "/a", key)
    gateway.parts["http"] = gateway.parts["http"].replace("?size=1g", "")
    assert gateway.reload() == "reloaded"
    assert request(gateway, "/a", key).get("Idempotent-Replayed") == "true"
    assert store(gateway)["bytes"]["limit"] == pytest.approx(8 * GB, abs=MB)
    request(gateway, "/a", key + "-2")
    assert "data.mdb may grow by 8" in idem("doctor", f"lmdb:{small_disk}/keys", code=None)


@pytest.mark.root
@pytest.mark.sweep
def test_it_leaves_a_fifth_of_the_disk_and_still_records_running_requests(on_disk, small_disk, tally, key):
    gateway = on_disk(1500 * MB, directives="proxy_read_timeout 10m;")  # a busy machine needs minutes to fill the disk
    with Http1(gateway.port) as running:
        running.send("/running?gate=g&len=900000", key)
        wait_until(lambda: tally.count("/running"))
        count = next(n for n in range(2000) if request(gateway, "/a?len=900000", f"{key}-{n}").status == 503)
        assert count * 900000 > GB and shutil.disk_usage(small_disk).free > 300 * MB
        assert "a store without a size leaves the last" in gateway.log()
        (small_disk / "others").write_bytes(bytes(200 * MB))
        tally.open("g")
        assert running.read().status == 200
    replay = request(gateway, "/running?gate=g&len=900000", key)
    assert replay.get("Idempotent-Replayed") == "true" and len(replay.body) >= 900000
    subprocess.run(["mount", "-o", "remount,size=3g", small_disk], check=True)
    wait_until(lambda: request(gateway, "/a", key + "-later").status == 200, what="the larger disk to be used")


def test_a_worker_with_little_address_space_gets_the_former_default_size(guarded, tmp_path, key):
    gateway = guarded("", LOCATION, http=f"idempotency_store keys lmdb:{tmp_path}/keys timeout=10s;", workers=1)
    (worker,) = gateway.workers()
    with open(f"/proc/{worker}/statm", encoding="ascii") as statm:
        most = int(statm.read().split()[0]) * resource.getpagesize() + 4 * GB
    resource.prlimit(worker, resource.RLIMIT_AS, (most, most))
    assert request(gateway, "/a", key).status == 200
    assert store(gateway)["bytes"]["limit"] <= GB
