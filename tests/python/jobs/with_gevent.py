"""Jobs in greenlets."""

from gevent import monkey

monkey.patch_all()

import logging  # noqa: E402
import os  # noqa: E402
import uuid  # noqa: E402

import gevent  # noqa: E402
import gevent.event  # noqa: E402

from idem_middleware._engine.loop import Loop  # noqa: E402
from tools import NAME, by_order, expect, leave_doubt, list_codes, run_case  # noqa: E402


def check_greenlets_run_each_job_once_also_after_a_fork(idem):
    @idem.once(NAME, key=by_order)
    def ship(order):
        gevent.sleep(0.01)
        return str(uuid.uuid4())

    def race(orders):
        results = [greenlet.get() for greenlet in [gevent.spawn(ship, order) for order in [*orders] * 3]]
        expect((len(set(results)), list_codes()), (len(orders), []))

    race(range(20))
    child = os.fork()
    race(range(10, 100))
    if child:
        expect(os.waitpid(child, 0)[1], 0)
        race(range(100, 120))


def check_a_fork_during_a_login_prints_no_error(idem):
    """Under gevent, the thread of a login or of a name's lookup runs on in the child."""
    loop, gate = Loop(), gevent.event.Event()
    loop.offload(gate.wait, lambda result: None)
    gevent.idle()
    child = os.fork()
    loop.is_inherited = not child
    gate.set()
    gevent.idle()
    if child:
        expect(os.waitpid(child, 0)[1], 0)


def check_a_filter_that_hangs_stops_no_job_and_a_fork_leaves_its_lines_to_the_parent(idem):
    def hang(record):
        begun.append(record)
        gate.wait()

    begun, gate = [], gevent.event.Event()
    logging.getLogger("idem").addFilter(hang)
    with gevent.Timeout(30):
        for order in range(3):
            leave_doubt(idem, order)
        expect((idem.once(NAME, key=by_order)(by_order)("paid"), len(begun)), ("paid", 1))
        child = os.fork()
        gate.set()
        if not child:
            leave_doubt(idem, "of the child")
        idem.close()
        expect(len(begun), 3 if child else 2)
    if child:
        expect(os.waitpid(child, 0)[1], 0)


run_case(globals())
