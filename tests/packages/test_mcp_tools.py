"""The MCP servers of examples/jobs/, with the official clients over stdio."""

import collections
import contextlib
import json
import subprocess
import uuid

import pytest
from job_libraries import EXAMPLES, PROGRAMS, copy_for_node, find_python, make_environment

from harness.ports import free_port
from harness.tally import Tally
from harness.wait import wait_until

pytestmark = [pytest.mark.release, pytest.mark.parametrize("store", ["redis"])]

NOT_FINISHED = "Not finished. Call again with the same key."
ASK_THE_USER = "It may have been paid. Ask the user, and do not try a new key."

Programs = collections.namedtuple("Programs", "client server")


def make_payment():
    return {"idempotency_key": str(uuid.uuid4()), "account": "alice", "cents": 500}


def send(server, **message):
    print(json.dumps({"jsonrpc": "2.0", **message}), file=server.stdin, flush=True)


class Agent:
    """A client, and the server that it starts."""

    def __init__(self, process):
        self.process = process

    def pay(self, *payments, seconds=100):
        """Returns what the model sees of each call, without the prefix that Python's SDK gives to errors."""
        print(json.dumps([seconds, payments]), file=self.process.stdin, flush=True)
        return [text.replace("Error executing tool pay: ", "") for text in json.loads(self.process.stdout.readline())]


@pytest.fixture
def bank():
    with contextlib.closing(Tally()) as tally:
        yield tally


@pytest.fixture
def log(tmp_path):
    return tmp_path / "log"


@pytest.fixture(params=["python", "node"])
def programs(request, tmp_path_factory):
    if request.param == "python":
        return Programs([find_python(), PROGRAMS / "mcp_client.py"], [find_python(), EXAMPLES / "mcp_server.py"])
    home = copy_for_node(tmp_path_factory.getbasetemp())
    return Programs(["node", home / "mcp-client.mjs"], ["node", home / "mcp-server.mjs"])


@pytest.fixture
def start(bank, uri, log):
    @contextlib.contextmanager
    def start(command, script, uri=uri):
        """`script` is the query string that tells the fake bank how to answer. See tests/e2e/harness/tally.py."""
        # Python's SDK logs through Rich if that is installed, and Rich breaks long lines.
        environment = make_environment(uri, COLUMNS="1000", BANK_URL=f"http://127.0.0.1:{bank.port}/transfers?{script}")
        with (open(log, "a", encoding="utf-8") as errors,
              subprocess.Popen(command, env=environment, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors) as process):
            yield process
        assert process.returncode == 0, log.read_text()

    return start


@pytest.fixture
def connect(programs, start):
    @contextlib.contextmanager
    def connect(script="", **more):
        with start(programs.client + programs.server, script, **more) as process:
            yield Agent(process)

    return connect


def time_out(agent, bank, *payments):
    """Sends the payments, and expects each call to time out.

    Pass "gate=NAME" to connect() first, so that the fake bank holds back its answers.
    """
    assert agent.pay(*payments, seconds=3) == ["timeout"] * len(payments)
    wait_until(lambda: bank.count() == len(payments), what="the bank to get each payment")


def test_after_a_timeout_each_retry_gets_the_result(connect, bank):
    payments = [make_payment() for _ in range(10)]
    with connect("gate=bank") as agent:
        time_out(agent, bank, *payments)
        bank.open("bank")
        receipts = agent.pay(*payments)
    assert sorted(receipts) == sorted(f"execution {number} of POST /transfers\n" for number in range(1, 11))
    with connect() as agent:
        assert agent.pay(*payments) == receipts
    assert bank.count() == 10


def test_the_model_is_told_to_retry_while_the_payment_runs(connect, bank):
    payment = make_payment()
    with connect("gate=bank&text=paid") as agent:
        time_out(agent, bank, payment)
        assert agent.pay(payment) == [f"error: {NOT_FINISHED}"]
        bank.open("bank")
        assert agent.pay(payment) == ["paid"]
    assert bank.count() == 1


def test_a_new_key_pays_again(connect, bank):
    with connect("text=paid") as agent:
        assert agent.pay(make_payment()) + agent.pay(make_payment()) == ["paid", "paid"]
    assert [json.loads(each.body) for each in bank.requests] == [{"account": "alice", "cents": 500}] * 2


def test_a_payment_finishes_after_its_client_has_left(programs, start, connect, bank):
    """Talks to the server directly for the first call, because the official MCP clients kill a server that takes over
    two seconds to exit.
    """
    payment = make_payment()
    hello = {"protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": {"name": "test", "version": "1"}}
    with start(programs.server, "gate=bank&text=paid") as server:
        send(server, id=1, method="initialize", params=hello)
        server.stdout.readline()
        send(server, method="notifications/initialized")
        send(server, id=2, method="tools/call", params={"name": "pay", "arguments": payment})
        wait_until(bank.count)
        server.stdin.close()
        with pytest.raises(subprocess.TimeoutExpired):
            server.wait(1)
        bank.open("bank")
        server.wait(60)
    with connect() as agent:
        assert agent.pay(payment) == ["paid"]
    assert bank.count() == 1


@pytest.mark.parametrize("fault", ["drop=1", "status=500"])
def test_only_the_log_says_how_to_resolve_a_doubt(connect, bank, log, fault):
    payment = make_payment()
    with connect(fault) as agent:
        assert agent.pay(payment) + agent.pay(payment) == [f"error: {ASK_THE_USER}"] * 2
    assert bank.count() == 1
    assert "outcome-unknown" in log.read_text() and "resolve" in log.read_text()


def test_a_failure_after_the_timeout_is_logged(connect, bank, log):
    payment = make_payment()
    with connect("gate=bank&status=500") as agent:
        time_out(agent, bank, payment)
        bank.open("bank")
        wait_until(lambda: f"The payment {payment['idempotency_key']} has" in log.read_text())
        assert agent.pay(payment) == [f"error: {ASK_THE_USER}"]


def test_a_used_key_pays_no_other_amount(connect, bank):
    payment = make_payment()
    with connect("text=paid") as agent:
        assert agent.pay(payment) + agent.pay({**payment, "cents": 900}) == ["paid", f"error: {ASK_THE_USER}"]
    assert bank.count() == 1


def test_a_key_that_each_conversation_would_choose_is_refused(connect, bank):
    with connect() as agent:
        [seen] = agent.pay({**make_payment(), "idempotency_key": "payment-1"})
    assert seen.startswith("error: ") and "idempotency_key" in seen
    assert bank.count() == 0


def test_the_model_is_told_to_retry_while_the_store_is_down(connect, bank):
    with connect(uri=f"redis://127.0.0.1:{free_port()}") as agent:
        assert agent.pay(make_payment()) == [f"error: {NOT_FINISHED}"]
    assert bank.count() == 0
