"""A worker keeps the memory that its next requests need."""
import contextlib
import pathlib
import uuid

from harness.client import Http1
from harness.gateway import children
from harness.wait import wait_until


def count_page_faults(served):
    return sum(int(pathlib.Path(f"/proc/{worker}/stat").read_text("ascii").rpartition(")")[2].split()[7]) for worker in children(served.master))


def send_burst(served, clients, tally):
    """Returns the page faults of simultaneous requests. Their keys are released, so that the store takes no new pages."""
    gate, before, faults = uuid.uuid4(), tally.count(), count_page_faults(served)
    for client in clients:
        client.send(f"/a?status=429&len=30000&gate={gate}", uuid.uuid4())
    wait_until(lambda: tally.count() == before + len(clients))
    tally.open(str(gate))
    assert {client.read().status for client in clients} == {429}
    return count_page_faults(served) - faults


def test_bursts_reuse_their_pages(serve, tally):
    served = serve("--store", "memory:?size=1m").ready()
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Http1(served.port)) for _ in range(64)]
        # The first bursts grow the heap. A heap that shrinks in between costs several faults for each request.
        assert any(send_burst(served, clients, tally) < len(clients) / 2 for _ in range(20))
