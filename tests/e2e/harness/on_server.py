"""What the stories of Redis and of PostgreSQL both ask of a gateway."""
import contextlib

from .client import Http1, request
from .gateway import stopped_timers
from .load import code
from .status import LOCATION, wait_for_waiters
from .wait import wait_until


def works(gateway, tally, key, is_waiting=None):
    """All that a gateway asks of a server: to execute, to replay, to release, to wait.

    If the gateway can stop its timers, the duplicate must be woken by a notification.
    is_waiting: a condition to await before the backend answers.
    """
    first = request(gateway, "/a", key)
    assert first.status == 200 and request(gateway, "/a", key).same_as(first)
    assert request(gateway, "/a?status=429", key + "-b").body != request(gateway, "/a?status=429", key + "-b").body
    with Http1(gateway.port) as one, Http1(gateway.port) as other:
        one.send("/c?gate=" + key, key + "-c")
        wait_until(lambda: tally.count("/c"))
        other.send("/c?gate=" + key, key + "-c")
        if is_waiting:
            wait_until(is_waiting, what="the duplicate to wait")
        elif LOCATION in gateway.parts["server"]:
            wait_for_waiters(gateway, 1)
        else:  # the status page asks the server too, which a story of rights cannot allow
            gateway.wait_until_idle()
        with stopped_timers(gateway) if gateway.stops_timers else contextlib.nullcontext():
            tally.open(key)
            done, again = one.read(), other.read()
        assert again.same_as(done), (again.status, again.body)
    assert tally.count("/a") == 3 and tally.count("/c") == 1


def refuses(gateway, tally, key, why):
    """Nothing is executed, and the log says why."""
    assert code(request(gateway, "/a", key)) == "store-unavailable" and tally.count() == 0
    wait_until(lambda: why in gateway.log(), 5, f"{why} in the log")
