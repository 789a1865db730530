"""A day in a service's life: its boot, its work, an outage's end, a deployment, and its stop."""
import contextlib
import re
import uuid
from concurrent.futures import ThreadPoolExecutor

from rows import HANG_UP
from services import choose_service, eventually
from store_states import DOWN_AT_BOOT, prepare_store

# The rules that a known issue can excuse.
EARLY_ALERT = "the alert store is logged before any guarded request"
OUTAGE = "an order while the store is down, and its runs"
QUIET_LOG = "the log has a crash"


class BrokenRule(Exception):
    pass


def expect(rule, seen, right):
    if seen != right:
        raise BrokenRule(f"{rule}: {seen}, not {right}")


def make_order(kind):
    return f"{kind}-{uuid.uuid4()}"


def meet_workers(service, when, former=frozenset()):
    """Returns the process ids of the new workers, once each of them has answered an unguarded request."""
    def visit_all():
        visits = [pool.submit(service.visit) for _ in range(3)]
        for answer, pid in (visit.result() for visit in visits):
            expect(f"an unguarded request {when}", answer, service.DONE)
            met.add(pid)
        return len(met - former) >= service.workers

    met = set()
    with ThreadPoolExecutor() as pool:
        expect(f"all workers answer {when}", eventually(visit_all), True)
    return met - former


def charge(service, order, right):
    """Returns the answer's body. After an outage, each worker reconnects in its own time."""
    def is_answered():
        answers.append(service.charge(order))
        return service.row.state != "late" or answers[-1][0] != service.STORE_IS_DOWN

    answers = []
    eventually(is_answered)
    answer, body = answers[-1]
    expect(f"the answer to a {order.partition('-')[0]} order, and its runs", (answer, service.count_runs(order)), (right, 1))
    return body


def expect_alert(service, code, rule=None):
    expect(rule or f"the alert {code} is logged", eventually(lambda: f"[{code}]" in service.read_log()), True)


def check_outage(service):
    order = make_order("refused")
    expect(OUTAGE, (service.charge(order)[0], service.count_runs(order)), (service.STORE_IS_DOWN, 0))
    expect_alert(service, "store")


def check_guarantees(service, order, body):
    expect("the replay has the first body", charge(service, order, service.REPLAYED) == body, True)
    failing = make_order("failing")
    charge(service, failing, service.FAILED)
    charge(service, failing, service.IN_DOUBT)
    expect_alert(service, "in-doubt")


def check_hang_up(service):
    order = make_order("abandoned")
    service.hang_up(order)
    charge(service, order, service.REPLAYED)


def check_stop(service, can_work):
    with ThreadPoolExecutor() as pool:
        running = None
        if can_work and not service.aborts_work_at_stop:
            order = make_order("slow")
            running = pool.submit(charge, service, order, service.DONE)
            eventually(lambda: service.count_runs(order) or running.done())
        service.stop()
        (service.folder / "stopping").touch()
        expect("the server ends", eventually(lambda: service.process.poll() is not None), True)
        if running:
            running.result()


def check_day(service, excused):
    row, has_idem = service.row, bool(service.store)
    workers = meet_workers(service, "after the boot")
    if has_idem and row.state != "healthy" and row.opening == "start" and EARLY_ALERT not in excused:
        expect_alert(service, "store", EARLY_ALERT)
    if has_idem and row.state in DOWN_AT_BOOT and OUTAGE not in excused:
        check_outage(service)
    if has_idem and row.state == "late":
        service.store.come_up()

    can_work, order = not has_idem or row.state not in ("refusing", "silent"), make_order("plain")
    if can_work:
        body = charge(service, order, service.DONE)
        if has_idem:
            check_guarantees(service, order, body)
        if has_idem and row == HANG_UP:
            check_hang_up(service)

    if row.ending != "stop":
        if row.ending == "reload":
            service.reload()
        else:
            service.replace_workers(workers)
        meet_workers(service, f"after the {row.ending}", workers)
        if can_work and has_idem:
            charge(service, order, service.REPLAYED)

    check_stop(service, can_work)
    if QUIET_LOG not in excused:
        crash = re.search(service.CRASHES, service.read_log())
        expect(QUIET_LOG, crash and crash[0], None)


def play(row, folder, *, has_idem, excused):
    """Returns the server's exit status, or the first rule that was broken. The folder keeps the program and its log."""
    with contextlib.ExitStack() as stack:
        store = prepare_store(row, folder, stack) if has_idem else None
        service = choose_service(row)(row, store, folder, stack)
        try:
            check_day(service, excused)
        except BrokenRule as broken:
            return str(broken)
        return service.process.returncode
