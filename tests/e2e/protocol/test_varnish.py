"""Varnish between Idem and the API. Its own 503 has Retry-After, even if the API has done the work."""
import pytest

from harness.client import request
from harness.fronts import start_varnish
from harness.outcomes import describe

VARNISH = "status=503&h=Retry-After:5&reason=Backend%20fetch%20failed"


@pytest.mark.parametrize("script, runs", [
    (VARNISH, 1), (f"{VARNISH}&h=Idempotency-Outcome:not-executed", 2), ("status=503&h=Retry-After:5&reason=Service%20Unavailable", 2)])
def test_its_status_line_leaves_the_key_in_doubt(guarded, tally, key, script, runs):
    gateway = guarded()
    statuses = [request(gateway, f"/a?{script}", key).status for _ in range(2)]
    assert (statuses, tally.count("/a")) == ([503, 503 if runs == 2 else 409], runs)


@pytest.mark.sweep
def test_a_retry_does_not_run_after_a_real_varnish_has_timed_out(nginx, tally, tmp_path, key):
    varnish = start_varnish(tmp_path, tally.port, "} sub vcl_backend_fetch { set bereq.first_byte_timeout = 1s;")
    try:
        gateway = nginx(f"location / {{ idempotency keys; proxy_http_version 1.1; proxy_pass http://127.0.0.1:{varnish.port}; }}")
        assert request(gateway, "/slow?gate=never", key).status == 503
        assert describe(request(gateway, "/slow?gate=never", key)) == "409 outcome-unknown"
        assert [request(gateway, "/busy?status=503&h=Retry-After:5", f"{key}-2").status for _ in range(2)] == [503, 503]
    finally:
        varnish.stop()
    assert [tally.count("/slow"), tally.count("/busy")] == [1, 2]
