"""Jobs in greenlets."""

from gevent import monkey

monkey.patch_all()

import os  # noqa: E402
import uuid  # noqa: E402

import gevent  # noqa: E402

from tools import NAME, by_order, expect, list_codes, run_case  # noqa: E402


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


run_case(globals())
