"""The faults and their schedule. A fault returns whether it had an effect."""
import concurrent.futures
import contextlib
import os
import random
import signal
import time

from checker import LEASE
from harness.gateway import freeze
from servers import GATEWAYS, full_disk

# A server is killed when the thread that has started it ends, so a fault's own thread must not start one.
STARTER = concurrent.futures.ThreadPoolExecutor(1)


class Fault:
    def __init__(self, kind, gateway, delay, seconds):
        self.kind, self.gateway, self.delay, self.seconds = kind, gateway, delay, seconds
        self.workers = []  # those that it killed or froze
        self.world = self.key = self.start = None

    def __str__(self):
        return self.kind + ("" if self.gateway is None else f" {self.gateway}")

    def inject(self, world, key):
        """key: that of a slow request, whose worker is the preferred victim."""
        time.sleep(self.delay)
        self.world, self.key, self.start = world, key, time.monotonic()
        return bool(getattr(self, self.kind.replace("-", "_"))())

    def _repeat(self, pause, action):
        effects = []
        while not effects or time.monotonic() < self.start + self.seconds:
            effects.append(action())
            time.sleep(pause)
        return any(effects)

    def _executing(self):
        return self.world.backend.executing(self.gateway)

    def _signal_worker(self, number):
        """Picks a worker that is executing a request."""
        nginx = self.world.gateways[self.gateway]
        for execution in sorted(self._executing(), key=lambda execution: execution["key"] != self.key):
            if execution["worker"] not in self.workers:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(execution["worker"], number)
                    self.workers.append(execution["worker"])
                    if number == signal.SIGKILL:
                        nginx.allowed_alerts.append(rf"worker process {execution['worker']} exited on signal 9")
                    return True
        return False

    def _refusals(self):
        """Waits out the fault, and for a client to be refused."""
        time.sleep(self.seconds)
        while not any(event.get("code") == "store-unavailable" and event["start"] > self.start for event in self.world.history[-2000:]):
            if time.monotonic() > self.start + 3 * self.seconds:
                return False
            time.sleep(0.2)
        return True

    # Of one gateway. They have an effect if they hit a running execution.

    def kill_worker(self):
        return self._repeat(1.5, lambda: self._signal_worker(signal.SIGKILL))

    def freeze_worker(self):
        hit = self._signal_worker(signal.SIGSTOP)
        time.sleep(self.seconds)
        for worker in self.workers:
            with contextlib.suppress(ProcessLookupError):
                os.kill(worker, signal.SIGCONT)
        return hit

    def kill_gateway(self):
        nginx = self.world.gateways[self.gateway]
        freeze(nginx.pid())  # so that the list of workers stays complete
        self.workers, hit = nginx.workers(), self._executing()
        nginx.kill()
        time.sleep(self.seconds / 2)  # it starts while the other fault lasts
        nginx.start()
        return hit

    def reload(self):
        nginx = self.world.gateways[self.gateway]

        def once():
            hit = self._executing()
            if not nginx.running:
                return False
            with contextlib.suppress(ProcessLookupError):
                os.kill(nginx.pid(), signal.SIGHUP)
            return hit

        before = set(nginx.workers())
        return self._repeat(1.5, once) and set(nginx.workers()) - before

    def cut_backend(self):
        return self._repeat(1, lambda: self.world.backend.cut(self.gateway))

    # Of the store. They have an effect if connections break or clients are refused.

    def cut_store(self):
        return self._repeat(0.8, self.world.store.cut_gateways)

    def lock_out(self):
        """One gateway loses the store for longer than a lease, while the others go on and take its keys over."""
        self.world.store.admit(self.gateway, False)
        self.seconds += 2
        try:
            return self._refusals()
        finally:
            self.world.store.admit(self.gateway, True)

    def full_disk(self):
        with full_disk(self.world.store.primary.dir):
            return self._refusals()

    def kill_store(self):
        """It returns at once, which may be before or during a failover."""
        self.world.store.primary.kill()
        time.sleep(self.seconds / 2)
        STARTER.submit(self.world.store.primary.start).result()
        self.seconds /= 2
        return self._refusals()

    def freeze_store(self):
        self.world.store.primary.freeze()
        try:
            return self._refusals()
        finally:
            self.world.store.primary.thaw()

    def _fail_over(self, stop):
        """The primary first loses its standbys, so that it has writes which they lack."""
        store = self.world.store
        for standby in store.standbys():
            standby.freeze()
        store.cut_standbys()
        time.sleep(1)
        stop()
        for standby in store.standbys():
            standby.thaw()
        store.promote()

    def failover_of_dead_primary(self):
        self._fail_over(self.world.store.primary.kill)
        self.seconds /= 2
        return self._refusals()

    def failover_of_frozen_primary(self):
        """The old primary wakes up, and believes that it still is one."""
        self._fail_over(self.world.store.primary.freeze)
        self.world.store.primary.thaw()
        self.seconds /= 2
        return self._refusals()


OF_GATEWAY = ["kill-worker", "freeze-worker", "kill-gateway", "reload", "cut-backend"]
OF_SERVER = ["full-disk", "kill-store", "freeze-store"]
OF_MACHINE = [*OF_SERVER, "failover-of-dead-primary", "failover-of-frozen-primary"]


def kinds(store):
    """Their number is even."""
    if store == "lmdb":
        return [*OF_GATEWAY, "full-disk"]
    return [*OF_GATEWAY, "cut-store", "lock-out", *(OF_SERVER if store == "redis-single" else OF_MACHINE)]


def schedule(store, seed):
    """Pairs of faults without end, dealt like cards so that each kind soon has its turn.

    A pair never fails two of the store's machines, because docs/operate/stores.md promises to survive the failure of one.
    Nor does it lock a gateway out of a store that fails for all.
    """
    dice = random.Random(f"{seed} {store}")
    while True:
        deck = dice.sample(kinds(store), len(kinds(store)))
        pairs = list(zip(deck[::2], deck[1::2]))
        if any(set(pair) <= {*OF_MACHINE, "lock-out"} for pair in pairs):
            continue
        for pair in pairs:
            yield [Fault(kind, dice.randrange(GATEWAYS) if kind in (*OF_GATEWAY, "lock-out") else None,
                         dice.uniform(0, 0.6), LEASE + dice.uniform(1, 2)) for kind in pair]
