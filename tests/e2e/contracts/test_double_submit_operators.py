"""An operator's purge or copy leaves double submits guarded."""
import pytest

from harness.clicks import RAN, RENEWING, REPLAYED, post, send
from harness.idem import idem, uri

pytestmark = pytest.mark.disk_only
FORMS = "idempotency_contract double-submit; proxy_http_version 1.1; idempotency_window 1h;"


@pytest.mark.parametrize("with_key", [False, True], ids=["keyless", "with a key"])
def test_a_purge_of_orphans_between_two_clicks_changes_nothing(guarded, key, with_key):
    gateway, key = guarded(FORMS), key if with_key else None
    assert send(gateway, RENEWING, key=key) == RAN
    assert idem("purge", "--orphans", uri(gateway)) == "0 pins removed\n"
    second = post(gateway, RENEWING, key=key)
    assert second.replayed and len(second.all("Set-Cookie")) == 1


def test_a_visitor_who_posts_between_two_copies_is_guarded_by_the_new_store(guarded, tmp_path):
    old, copy = guarded(FORMS), f"lmdb:{tmp_path}/copy?size=8m"
    idem("init", copy)
    for body in b"n=1", b"n=2":
        assert send(old, RENEWING, body) == RAN
        idem("copy", uri(old), copy)
    new = guarded(FORMS, http=f"idempotency_store keys {copy};")
    assert [send(new, RENEWING, b"n=2"), send(new, RENEWING, b"n=1")] == [REPLAYED, RAN]
    idem("copy", uri(old), copy)
    assert send(new, RENEWING, b"n=1") == REPLAYED
