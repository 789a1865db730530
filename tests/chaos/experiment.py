"""The run over one store. run.py starts it in namespaces of its own, whose end removes all that it has started."""
import concurrent.futures
import contextlib
import fcntl
import functools
import glob
import os
import pathlib
import shutil
import signal
import socket
import struct
import sys
import tempfile
import threading
import time
import traceback

import checker
from faults import kinds, schedule
from harness.admin import admin_location
from harness.gateway import BUILD, MODULE, Gateway
from operators import Operator
from servers import GATEWAYS, STORES, eventually, mount
from visitors import start_visitors
from workload import PATIENCE, Backend, Clients, save

HTTP = """
    idempotency_store keys {uri} timeout={timeout}s;
    log_format chaos '$http_x_request_id $pid $idempotency_result';
    map $cookie_sessionid $user_of_session {{ ~^(.+)[.][0-9]+$ $1; }}
"""
SERVER = """
    access_log {{dir}}/results.log chaos;
    idempotency_lease {lease}s;
    idempotency_wait 1s;
    idempotency_ttl 30d;
    {mistake}
    proxy_set_header X-Gateway {number};
    proxy_set_header X-Worker $pid;
    auth_request /access;
    location = /access {{ if ($http_x_revoked) {{ return 403; }} return 204; }}
    location = /reject {{ idempotency keys; proxy_pass http://127.0.0.1:{port}; }}
    location = /retry  {{ idempotency keys; idempotency_in_doubt retry; proxy_pass http://127.0.0.1:{port}; }}
    location /late/ {{
        proxy_read_timeout {read_timeout:.0f}ms;
        location = /late/reject {{ idempotency keys; proxy_pass http://127.0.0.1:{port}; }}
        location = /late/retry  {{ idempotency keys; idempotency_in_doubt retry; proxy_pass http://127.0.0.1:{port}; }}
    }}
"""
# Requests without a key must cut this lease down to checker.FORM_LEASE.
FORMS = """
    location /form/ {{
        idempotency_lease 1m;
        location = /form/edits {{
            idempotency keys;
            idempotency_contract double-submit;
            idempotency_window 5s;
            proxy_pass http://127.0.0.1:{port};
        }}
        location = /form/creates {{
            idempotency keys;
            idempotency_contract double-submit;
            idempotency_scope $user_of_session verified;
            idempotency_edits off;
            proxy_pass http://127.0.0.1:{port};
        }}
    }}
"""
MISTAKES = {"pass": "idempotency_store_error pass;", "scope": "idempotency_scope shared;", "impatient": "idempotency_late 200ms;",
            "unpinned": "idempotency_new_credential execute;"}
# The master of nginx can be writing to a worker just when that is killed.
EXPECTED_ALERTS = [r"sendmsg\(\) failed \((32|9):"]


def isolate():
    """Switches the loopback interface on, and makes a private place for all files."""
    assert os.getppid() == 1, "start tests/chaos/run.py instead"
    set_flags, up = 0x8914, 1  # netdevice(7)
    with socket.socket() as any_socket:
        fcntl.ioctl(any_socket, set_flags, struct.pack("16sH22x", b"lo", up))
    mount("/dev/shm")


def processor_seconds():
    """Of all processes in this namespace, including those that have ended."""
    ticks = 0
    for path in glob.glob("/proc/[0-9]*/stat"):
        with contextlib.suppress(OSError), open(path, encoding="ascii", errors="replace") as stat:
            ticks += sum(map(int, stat.read().rpartition(")")[2].split()[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


class OtherVersion(Gateway):
    def __init__(self, module, *arguments, **options):
        super().__init__(*arguments, **options)
        self.module = module

    def write(self):
        super().write()
        conf = pathlib.Path(self.path("nginx.conf"))
        # 0.5.0 does not know that option.
        conf.write_text(conf.read_text("utf-8").replace(MODULE, self.module).replace("?batch=on", ""), "utf-8")


class World:
    def __init__(self, name, seed):
        self.name, self.seed, self.start = name, seed, time.monotonic()
        self.history, self.gateways, self.store = [], [], None
        self.backend = Backend(self.history)
        self.clients = Clients(self.history, self.gateways, seed)
        threading.excepthook = lambda failure: self.trouble("".join(traceback.format_exception(failure.exc_value)))
        threading.Thread(target=self._watch_for_stalls, daemon=True).start()

    def trouble(self, text):
        self.history.append({"type": "trouble", "start": time.monotonic(), "text": text})

    def _watch_for_stalls(self):
        """A machine that stands still is a fault like any other: stores time out and leases expire."""
        while True:
            before = time.monotonic()
            time.sleep(0.1)
            if time.monotonic() - before > checker.STALL:
                self.history.append({"type": "fault", "kind": "stall", "gateway": None, "workers": [], "start": before, "end": time.monotonic()})

    def run(self, seconds, plant, beside):
        self.store = STORES[self.name](plant != "async")
        with_forms = range(1 if beside else 0, GATEWAYS)  # another version may not know their directives
        for number in range(GATEWAYS):
            directory = tempfile.mkdtemp()
            server = SERVER.format(lease=checker.LEASE, mistake=MISTAKES.get(plant, ""), number=number, port=self.backend.port,
                                   read_timeout=1000 * checker.READ_TIMEOUT) + admin_location(pathlib.Path(directory), "access_log off;")
            if number in with_forms:
                server += FORMS.format(port=self.backend.port)
            http = HTTP.format(uri=self.store.uris[number], timeout=checker.TIMEOUT)
            make = functools.partial(OtherVersion, beside) if beside and number == 0 else Gateway
            workers = {"workers": 16, "spread": True} if number == GATEWAYS - 1 else {"workers": 8 if self.name == "lmdb" else 2}
            self.gateways.append(make(directory, server.replace("{dir}", directory), http, **workers))
            self.gateways[-1].allowed_alerts += EXPECTED_ALERTS
            self.gateways[-1].start()
        self.recover()
        self.clients.start()
        start_visitors(self.clients, with_forms, self.store.uris[0])
        untried = set(kinds(self.name))
        for number, pair in enumerate(schedule(self.name, self.seed)):
            # A fault can hide the effect of its partner, so it gets two more turns.
            if time.monotonic() > self.start + seconds and (not untried or number >= 3 * len(kinds(self.name)) // 2):
                break
            print(f"  {time.monotonic() - self.start:5.0f} s  {pair[0]} + {pair[1]}")
            untried -= self.inject(pair)
            time.sleep(3)
            self.store.repair()  # Sentinels on a busy machine can fail over unasked
        self.clients.stop()
        self.clients.outlast_timeout()
        time.sleep(checker.LEASE)
        self.clients.audit()
        eventually(lambda: not self.backend.running, "the last executions to end")
        for gateway in self.gateways:
            gateway.stop(quick=False)  # fails if a worker has crashed, or cannot finish
        if self.name == "redis-single":
            batches = self.store.count_batches()
            print(f"  {batches:,} scripts wrote several cells.")
            assert batches, "the run did not reach the scripts for batches"

    def inject(self, pair):
        """Returns the kinds that had an effect."""
        keys = [self.clients.provoke(fault.gateway or 0) for fault in pair]
        for fault in pair:
            for script in (f"{checker.LEASE + 2}-", "2-busy", "0-lost", "1-busy.lost,lost"):
                Operator(self.clients, self.backend, fault.gateway or 0, script)
        time.sleep(0.3)
        with concurrent.futures.ThreadPoolExecutor() as threads:
            effects = [threads.submit(fault.inject, self, key) for fault, key in zip(pair, keys)]
        events = [{"type": "fault", "kind": fault.kind, "gateway": fault.gateway, "workers": fault.workers, "start": fault.start,
                   "end": float("inf"), "effect": False} for fault in pair]
        self.history += events
        for event, effect in zip(events, effects):
            event["effect"] = effect.result()
        self.store.repair()
        repaired = time.monotonic()
        self.recover()
        for event in events:
            event.update(end=time.monotonic(), recovery=time.monotonic() - repaired)
        return {event["kind"] for event in events if event["effect"]}

    def recover(self):
        for number in range(GATEWAYS):
            eventually(lambda: self.clients.probe(number), f"gateway {number} to execute a new key after the faults had ended", PATIENCE)

    def read_logs(self):
        results = {}
        for gateway in self.gateways:
            results.update((int(number), (int(worker), result)) for number, worker, result in map(str.split, gateway.read("results.log").splitlines()))
            for line in [line for line in gateway.log().splitlines() if "has lost data" in line or "is another server" in line][:1]:
                self.trouble("a gateway reports a loss: " + line)
        for event in self.history:
            if event["type"] == "request":
                event["worker"], event["result"] = results.get(event["id"], (None, None))


def out_of_time(*_):
    raise TimeoutError("the run did not end in time")


def main(name, seconds, seed, plant, beside):
    isolate()
    print(f"{name}: {GATEWAYS} gateways, seed {seed}, at least {seconds} s")
    world = World(name, seed)
    signal.signal(signal.SIGALRM, out_of_time)
    signal.alarm(2 * int(seconds) + 900)
    try:
        world.run(int(seconds), plant, beside)
    except Exception:  # the history up to here is still worth a verdict
        world.trouble(traceback.format_exc())
    signal.alarm(0)
    world.history = list(world.history)  # after a failure, the clients still add to theirs
    world.read_logs()
    world.history.append({"type": "run", "store": name, "seed": seed, "kinds": kinds(name), "start": world.start, "end": time.monotonic(),
                          "processor": processor_seconds()})
    path = os.path.join(tempfile.mkdtemp(), "history.jsonl")
    save(world.history, path)
    os.makedirs(f"{BUILD}/chaos", exist_ok=True)
    shutil.copy(path, f"{BUILD}/chaos/{name}.jsonl")
    if checker.report(path):
        return 0
    kept = tempfile.mkdtemp(prefix=f"{name}-{seed}-", dir=f"{BUILD}/chaos")
    shutil.copy(path, kept)
    for number, gateway in enumerate(world.gateways):
        for file in ("error.log", "nginx.conf"):
            with contextlib.suppress(FileNotFoundError):
                shutil.copy(gateway.path(file), f"{kept}/gateway-{number}-{file}")
    print(f"  The history and the gateways' logs are in {kept}/.\n  To see a key's events: tests/chaos/checker.py {kept}/history.jsonl KEY\n")
    return 1


if __name__ == "__main__":
    os._exit(main(*sys.argv[1:]))  # without the harness's clean-up, which can wait for a frozen server
