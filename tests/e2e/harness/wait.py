"""Waiting for what can be observed, instead of sleeping and hoping."""
import time


def wait_until(condition, seconds=20.0, what="the condition"):
    """Returns the first true value of condition(); fails loudly when time is over."""
    deadline, pause = time.monotonic() + seconds, 0.002
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() > deadline:
            raise AssertionError(f"{what} did not come true within {seconds} s")
        time.sleep(pause)
        pause = min(pause * 1.3, 0.03)  # most events come at once, and to ask for a late one costs processor time
