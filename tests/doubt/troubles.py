"""Sends the same payments to an API that stalls or has a failing page: directly, and through the file of "idem setup".

A customer tries once, and after a failure again when the trouble is over. If that retry is refused, the customer is blocked.
"""
import collections
import concurrent.futures
import contextlib
import os
import random
import signal
import statistics
import subprocess
import time

from events import LEASE
from harness.outcomes import problem
from harness.wait import wait_until
from scene import GRACE, NO_PROBE, PATIENCE, SET_UP, Scene, charge, read
from table import show

GATEWAYS = {"directly": None, "`idem setup`": SET_UP["gateway"], "without its probe": NO_PROBE["gateway"],
            "with `upstream-idle 0`": SET_UP["gateway"] + " --upstream-idle 0"}
RATE, BUSY_RATE = 5, 20  # payments per second
PAGE_RATE = 4  # failing pages per second
TIMEOUTS = (10, 60)  # half of the customers wait for so many seconds each
SLOW = 2  # seconds

Payment = collections.namedtuple("Payment", "key began seconds is_paid")
# later: the payments that began after the recovery. slow_for: the seconds from the recovery until the last slow payment began.
Result = collections.namedtuple("Result", "sent failed blocked unreached twice later slow_for")


class Customers(concurrent.futures.ThreadPoolExecutor):
    def __init__(self, scene):
        super().__init__(1000)
        self.server, self.chance, self.payments = scene.gateway or scene.front, random.Random(1), []

    def arrive(self, seconds, rate=RATE, page=None):
        """Starts payments at random for so long, and between them visits to the page."""
        began = time.monotonic()
        kinds = ["payment"] * (seconds * rate) + ["page"] * (seconds * PAGE_RATE if page else 0)
        for start, kind in sorted((self.chance.uniform(0, seconds), kind) for kind in kinds):
            time.sleep(max(0, began + start - time.monotonic()))
            if kind == "page":
                self.submit(read, self.server, "GET", page)
            else:
                self.payments.append(self.submit(self._pay, len(self.payments)))

    def _pay(self, number):
        key, began = f"order-{number}", time.monotonic()
        response = charge(self.server, key, patience=TIMEOUTS[number % 2])
        return Payment(key, began, time.monotonic() - began, response is not None and response.status == 201)


@contextlib.contextmanager
def stalled(scene, customers, seconds):
    """The API stalls for so long under traffic, and recovers at the block's end."""
    customers.arrive(2)
    scene.front.process.send_signal(signal.SIGSTOP)
    customers.arrive(seconds)
    yield
    scene.front.process.send_signal(signal.SIGCONT)


def stop_gateway(scene):
    """Stops it as Docker does. Without a gateway, as much time passes."""
    if not scene.gateway:
        time.sleep(GRACE)
        return
    master, = scene.gateway.masters()  # It is not found once a worker has ended.
    scene.gateway.process.terminate()
    try:
        scene.gateway.process.wait(GRACE)
    except subprocess.TimeoutExpired:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(os.getpgid(master), signal.SIGKILL)
        scene.kill_gateway(scene.gateway)


def stall(scene, customers, seconds):
    """Returns the time of the recovery."""
    with stalled(scene, customers, seconds):
        pass
    recovered = time.monotonic()
    customers.arrive(seconds + 15)
    return recovered


def stop_in_stall(scene, customers, seconds):
    with stalled(scene, customers, seconds):
        stop_gateway(scene)


def stop_after_stall(scene, customers, seconds):
    with stalled(scene, customers, seconds):
        pass
    stop_gateway(scene)


def failing_page(_, customers, path):
    customers.arrive(30, BUSY_RATE, path)


STALL, BACKLOG = 45, 10
# A row's title, its server, and its event with an argument.
ROWS = {
    "stall": (f"a stall of {STALL} s", "go", stall, STALL),
    "stall-stop": ("a stop 15 s into a stall", "go", stop_in_stall, 15),
    "stall-backlog": ("a stop just after a stall of 25 s", "go", stop_after_stall, 25),
    "page-500": ("an unguarded page throws on uvicorn", "uvicorn", failing_page, "/bug"),
    "page-task": ("its background task throws", "uvicorn", failing_page, "/task"),
}


def is_blocked(gateway, key):
    def retry():
        response = charge(gateway, key)
        return response and (response.status == 201 or response.replayed or problem(response) == "outcome-unknown") and response

    return wait_until(retry, PATIENCE, f"a final answer for {key}").status != 201


def play(name, gateway):
    _, server, event, argument = ROWS[name]
    with Scene({**SET_UP, "gateway": gateway}) as scene:
        scene.backend(server)
        if gateway:
            scene.serve(LEASE)
        with Customers(scene) as customers:
            recovered = event(scene, customers, argument)
        assert event is not failing_page or "a planted bug" in scene.log(), "no page has failed"
        if gateway and scene.gateway.process.poll() is not None:
            scene.serve(LEASE)
        payments = [future.result() for future in customers.payments]
        failed = [payment.key for payment in payments if not payment.is_paid]
        blocked = {key for key in failed if gateway and is_blocked(scene.gateway, key)}
        unreached = blocked - {key for key, _ in scene.starts()}
        later = [payment for payment in payments if recovered and payment.began > recovered]
        slow_for = max((payment.began - recovered for payment in later if payment.seconds > SLOW), default=0)
        return Result(len(payments), len(failed), len(blocked), len(unreached), len(scene.list_repeats()), later, slow_for)


def show_head(text, *titles):
    print(f"\n{text}:\n")
    show(*titles, *GATEWAYS)
    print("|---" * (len(titles) + len(GATEWAYS)) + "|")


def show_recovery(row):
    show_head(f"The {len(row[0].later)} payments that began after the stall of {STALL} s", "after the recovery")
    for title, summarize in (("median latency", statistics.median), ("longest latency", max)):
        show(title, *(f"{summarize(payment.seconds for payment in result.later):.2f} s" for result in row))
    show(f"time until none takes over {SLOW} s", *(f"{result.slow_for:.0f} s" for result in row))
    show("failed payments", *(str(sum(not payment.is_paid for payment in result.later)) for result in row))


def measure(names):
    """Prints each row when it is ready. The setups run side by side, so a busy machine affects them alike."""
    rows = {}
    show_head("Payments that failed, and in brackets the customers who stay blocked", "event", "payments")
    with concurrent.futures.ThreadPoolExecutor(len(GATEWAYS)) as threads:
        for name in names:
            row = rows[name] = list(threads.map(lambda gateway: play(name, gateway), GATEWAYS.values()))
            show(ROWS[name][0], str(row[0].sent), *(f"{result.failed} ({result.blocked})" for result in row))
    if "stall" in rows:
        show_recovery(rows["stall"])
    return rows


def targets(rows):
    """Yields whether each target was met, and its figures."""
    twice = sum(result.twice for row in rows.values() for result in row)
    yield not twice, f"No stall or failing page runs a key twice: {twice}."
    for name, (_, set_up, _, without_reuse) in rows.items():
        if name in ("stall-stop", "stall-backlog"):
            yield not set_up.unreached, f"In the row {name}, no customer is blocked whose payment was not sent: {set_up.unreached}."
        elif name == "page-task":
            yield not without_reuse.blocked, f"With upstream-idle 0, a failing task blocks no customer: {without_reuse.blocked}."
        else:
            yield not set_up.blocked, f"In the row {name}, no customer is blocked: {set_up.blocked}."
        if name == "stall":
            yield set_up.slow_for <= BACKLOG, f"After the stall of {STALL} s, new payments are slow for at most {BACKLOG} s: {set_up.slow_for:.0f} s."
