"""What each guard does when things go wrong. The API writes each execution into a ledger, which decides."""
import concurrent.futures
import json
import pathlib
import socket
import struct
import time
from collections.abc import Callable

from load import table
from servers import wait_for
from setups import GUARDS, Client, Kind, Setup

LOCK_MS = 2000
RACERS, RACES = 20, 5
Verdict = tuple[bool, str]  # whether it was safe, and what was seen


class Trial:
    """One key at one setup."""

    def __init__(self, setup: Setup, key: str) -> None:
        self.setup, self.key = setup, key

    def send(self, client: Client | None = None, work_ms: int = 1, caller: str = "alice", **body: object) -> Client:
        headers: dict[str, object] = {"Idempotency-Key": self.key, "Authorization": f"Bearer {caller}", "X-Work-Ms": work_ms,
                                      "Content-Type": "application/json"}
        return (client or Client(self.setup.port)).send("POST /charges", headers, json.dumps({"amount": 1000, **body}))

    def begin(self, work_ms: int) -> Client:
        client = self.send(work_ms=work_ms)
        wait_for("the execution", lambda: self.executions() > 0)
        return client

    def complete(self, binary: bool = False) -> bytes:
        status, body = self.send(binary=binary).read()
        if status != 201:
            raise SystemExit(f"{self.setup.kind.title} answered a first request with {status}")
        time.sleep(0.2)  # some guards store the response after sending it
        return body

    def executions(self) -> int:
        return self.setup.ledger.read_text().split().count(self.key)

    def once(self, status: int) -> Verdict:
        count = self.executions()
        if count > 1:
            return False, f"{count} executions"
        return True, ("once" if count else "not executed") + ("" if status == 201 else f", {status or 'no response'}")


def replay(trial: Trial, binary: bool = False) -> Verdict:
    first = trial.complete(binary)
    status, body = trial.send(binary=binary).read()
    return (False, "damaged") if status == 201 and body != first and trial.executions() == 1 else trial.once(status)


def racing_duplicates(trial: Trial) -> Verdict:
    """The worst of several races."""
    races = [Trial(trial.setup, f"{trial.key}{number}") for number in range(RACES)]
    for race in races:
        clients = [Client(trial.setup.port) for _ in range(RACERS)]
        for client in clients:
            race.send(client, work_ms=100)
        for client in clients:
            client.read()
    return max(races, key=Trial.executions).once(201)


def hang_up(trial: Trial) -> Verdict:
    """One retry comes during the execution, and one after any lock has expired."""
    client = trial.begin(500)
    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    client.socket.close()
    time.sleep(0.1)
    trial.send().read()
    time.sleep(1.25 * LOCK_MS / 1000)
    return trial.once(trial.send().read()[0])


def killed_process(trial: Trial) -> Verdict:
    client = trial.begin(60000)
    trial.setup.app.kill()
    trial.setup.app.wait()
    client.read()
    trial.setup.start_app()
    time.sleep(1.25 * LOCK_MS / 1000)
    return trial.once(trial.send().read()[0])


def slow_handler(trial: Trial) -> Verdict:
    client = trial.begin(2 * LOCK_MS)
    time.sleep(1.25 * LOCK_MS / 1000)
    trial.send().read()
    client.read()
    time.sleep(0.2)
    return trial.once(trial.send().read()[0])


def other_body(trial: Trial) -> Verdict:
    trial.complete()
    status, _ = trial.send(amount=2000).read()
    if trial.executions() > 1:
        return False, "executed"
    return (False, "first response") if status == 201 else (True, f"refused, {status}")


def other_caller(trial: Trial) -> Verdict:
    first = trial.complete()
    status, body = trial.send(caller="bob").read()
    if body == first:
        return False, "first caller's response"
    return True, "own execution" if trial.executions() == 2 else f"refused, {status}"


def store_down(trial: Trial) -> Verdict:
    trial.setup.redis.stop()
    trial.send().read(3)
    return trial.once(trial.send().read(3)[0])


# The last one leaves the setup without its store.
CASES: dict[str, Callable[[Trial], Verdict]] = {
    "Retry": replay,
    "Racing duplicates": racing_duplicates,
    "Client hangs up": hang_up,
    "API's process killed": killed_process,
    "Handler outlasts the lock": slow_handler,
    "Other body": other_body,
    "Other caller": other_caller,
    "Binary response": lambda trial: replay(trial, True),
    "Store down": store_down,
}


def behaviour_table(module: str, installed: pathlib.Path) -> str:
    def observe(kind: Kind) -> list[Verdict]:
        with Setup(kind, module, installed, LOCK_MS) as setup:
            verdicts = [case(Trial(setup, f"case{number}-")) for number, case in enumerate(CASES.values())]
        return verdicts

    with concurrent.futures.ThreadPoolExecutor(len(GUARDS)) as pool:
        columns = list(pool.map(observe, GUARDS))
    rows = [[name, *(seen if safe else f"**{seen}**" for safe, seen in verdicts)] for name, *verdicts in zip(CASES, *columns)]
    rows.append([f"Safe, of {len(CASES)}", *(str(sum(safe for safe, _ in column)) for column in columns)])
    return table(["", *(kind.title for kind in GUARDS)], rows)
