"""The contract repeatable-requests, by the specification and with a client of Azure."""
import concurrent.futures
import contextlib
import email.utils
import time
import uuid

import pytest

from harness.client import request
from harness.sdks import commands
from harness.wait import wait_until
from harness.wire import Wire


def test_each_request_is_accepted_or_rejected_as_specified(guarded, tally):
    gateway = guarded("idempotency_contract repeatable-requests;")
    now, earlier, forgotten = (email.utils.formatdate(time.time() - age, usegmt=True) for age in (0, 60, 2 * 86400))

    def send(key, date, target="/", **more):
        fields = [("Repeatability-Request-ID", key), ("Repeatability-First-Sent", date)]
        answer = request(gateway, target, headers=[field for field in fields if field[1]], **more)
        return answer.status, *answer.all("Repeatability-Result")

    for method in ("PUT", "PATCH", "DELETE", "POST"):
        used = str(uuid.uuid4())
        assert send(used, now, method=method) == send(used.upper(), now, method=method) == (200, "accepted")
    new = str(uuid.uuid4())
    for words in ((used, earlier), (used, now, "/other"), (new, None), (new, "today"), ("1", now), (None, now)):
        assert send(*words) == (400, "rejected"), words
    assert send(new, forgotten) == (412, "rejected") and tally.count() == 4
    assert send(None, None) == send(new, forgotten, method="GET", body=None) == (200,)
    assert send(new, now, "/lost?rst=1") == send(new, now, "/lost?rst=1") == (500, "accepted") and tally.count("/lost") == 1


@pytest.mark.parametrize("extra, status", [("", 503), ("idempotency_whoami /me?status=500 /id;", 503), ("idempotency_scope $http_authorization required;", 400)])
def test_nothing_is_promised_of_a_request_whose_key_was_not_looked_up(guarded, tmp_path, key, extra, status):
    gateway = guarded(f"idempotency_contract repeatable-requests; {extra}", http=f"idempotency_store keys unix:{tmp_path}/down;")
    answer = request(gateway, "/", headers=[("Repeatability-Request-ID", key), ("Repeatability-First-Sent", email.utils.formatdate(usegmt=True))])
    assert (answer.status, answer.all("Repeatability-Result")) == (status, [])
    assert (b"An earlier one may have been" in answer.body) == (status == 503)


@pytest.mark.sweep
def test_azures_client_gets_its_room_after_a_lost_answer(guarded, tally, tmp_path_factory):
    tally.bodies["room"] = b'{"id":"room_1"}'
    # The client signs each try anew, so Authorization cannot be the scope.
    gateway = guarded("""idempotency_contract repeatable-requests; idempotency_scope shared;
                         set $args is=room&status=201&h=Content-Type:application/json;""")
    with commands(tmp_path_factory, "apis.mjs") as sdk, contextlib.closing(Wire(gateway.port)) as wire, concurrent.futures.ThreadPoolExecutor() as pool:
        wire.left = 0
        room = pool.submit(sdk, "room", port=wire.port)
        wait_until(tally.count, 120)
        assert " replayed " in gateway.results(2)[1]
        wire.left = None
        assert room.result() == "room_1" and tally.count() == 1
