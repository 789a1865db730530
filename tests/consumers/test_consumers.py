"""The consumers of examples/ do each of 200 messages once, in a queue that limits deliveries."""
import collections
import json

import pytest

from brokers import LIMIT, Kafka, RabbitMq, Sqs
from copies import prepare_kafka, prepare_rabbitmq, prepare_sqs
from fleet import Fleet
from harness.idem import idem
from harness.node import EXAMPLES

pytestmark = [pytest.mark.release, pytest.mark.filterwarnings("ignore:BlockingConnection is deprecated")]

SALES = [f"sale-{number}" for number in range(200)]
SLOW = SALES[100]


def encode(sales, cents=500):
    return [json.dumps({"id": sale, "cents": cents}) for sale in sales]


def check_each_once(fleet):
    assert fleet.finish() == []
    assert fleet.api.count("/payouts") == fleet.api.count("/receipts") == collections.Counter(SALES)
    assert fleet.list_doubts() == {}


def start_until_held(fleet, path="/payouts", sales=SALES):
    fleet.api.hold(path, SLOW)
    fleet.broker.publish(encode(sales))
    consumer = fleet.start()
    fleet.wait_until(fleet.api.is_holding)
    return consumer


@pytest.fixture(scope="class")
def program(request, tmp_path_factory):
    return request.cls.prepare(tmp_path_factory.mktemp("example"))


@pytest.fixture(scope="class")
def broker(request, tmp_path_factory):
    with request.cls.make_broker(tmp_path_factory.mktemp("broker")) as broker:
        broker.start()
        yield broker


@pytest.fixture
def fleet(program, broker, tmp_path):
    with Fleet(broker, program, tmp_path) as fleet:
        yield fleet


class AnyQueue:
    runs_side_by_side = True

    def test_redeliveries_and_a_duplicate_of_a_long_job_repeat_nothing(self, fleet):
        for sale in SALES[1::20]:
            fleet.api.statuses["/payouts", sale] = [429]
            fleet.api.statuses["/receipts", sale] = [429]
        start_until_held(fleet, sales=sorted(SALES + SALES[::4]))
        if not self.runs_side_by_side:
            fleet.start()
        fleet.wait_for_log("in-progress", 3 * LIMIT)
        fleet.api.release()
        check_each_once(fleet)

    def test_a_stop_lets_the_running_job_finish(self, fleet):
        first = start_until_held(fleet)
        first.terminate()
        fleet.wait_for_log("stopping")
        fleet.api.release()
        assert fleet.join(first) == 0
        fleet.start()
        check_each_once(fleet)

    @pytest.mark.parametrize("path", ["/payouts", "/receipts"])
    def test_after_a_kill_each_message_is_done_or_listed_in_doubt(self, fleet, path):
        first = start_until_held(fleet, path)
        first.kill()
        fleet.join(first)
        fleet.api.release()
        fleet.start()
        dead, doubts = fleet.finish(), fleet.list_doubts()
        payouts, receipts = fleet.api.count("/payouts"), fleet.api.count("/receipts")
        assert set(dead) == set(encode(doubts)) and len(doubts) <= 10  # No consumer runs more at a time.
        assert set(receipts) == set(SALES) - set(doubts) <= set(payouts) and max(payouts.values()) == 1
        assert receipts[SLOW] == {"/payouts": 0, "/receipts": 2}[path]

    def test_an_outage_of_the_store_uses_up_no_deliveries(self, fleet):
        fleet.store.kill()
        fleet.broker.publish(encode(SALES[:1]))
        fleet.start()
        fleet.wait_for_log("store-unavailable", 3 * LIMIT)
        fleet.store.start()
        assert fleet.finish() == [] and len(fleet.api.ledger) == 2

    def test_a_refused_connection_leaves_no_doubt(self, fleet):
        fleet.api.stop()
        fleet.broker.publish(encode(SALES[:1]))
        fleet.start()
        fleet.wait_until(lambda: "refused" in fleet.said().lower() and fleet.broker.count_open() == 0)
        assert fleet.broker.take_dead() == encode(SALES[:1]) and fleet.list_doubts() == {}

    def test_dead_letters_block_nothing_and_can_be_sent_again(self, fleet):
        fleet.api.statuses = {("/payouts", "unsure"): [500], ("/receipts", "unmailed"): [429] * 99}
        failing, invalid = encode(["unmailed", "unsure"]), ["no JSON", *encode([""])]
        fleet.broker.publish(failing + invalid + encode(SALES[:8]))
        fleet.start()
        assert fleet.finish() == sorted(failing + invalid)
        assert "/payouts has answered 500" in fleet.said()

        fleet.api.statuses = {}
        idem("resolve", "--store", fleet.uri, "--id", fleet.list_doubts()["unsure"], "--done", "-", "--yes",
             input=b"HTTP/1.1 200 OK\nContent-Type: application/json\n\nnull")
        changed = encode(SALES[:1], cents=1)
        fleet.broker.publish(failing + changed)
        fleet.start()
        assert fleet.finish() == changed and fleet.list_doubts() == {}
        assert fleet.api.count("/payouts") == fleet.api.count("/receipts") == collections.Counter(["unmailed", "unsure", *SALES[:8]])


class TestKafka(AnyQueue):
    make_broker, prepare = Kafka, staticmethod(prepare_kafka)

    def test_a_rebalance_lets_the_running_job_finish(self, fleet):
        start_until_held(fleet)
        fleet.start()
        fleet.wait_for_log("the session has ended")
        fleet.api.release()
        check_each_once(fleet)


class TestRabbitMq(AnyQueue):
    make_broker, prepare = RabbitMq, staticmethod(prepare_rabbitmq)

    def test_a_lost_connection_lets_the_running_job_finish(self, fleet):
        first = start_until_held(fleet)
        fleet.broker.cut_connections()
        fleet.start()
        fleet.wait_for_log("in-progress")
        fleet.api.release()
        assert fleet.join(first) == 1
        check_each_once(fleet)

    @pytest.fixture
    def first_example(self, fleet):
        """Its effects return an object that JSON cannot hold, as axios does."""
        file = fleet.command[1].with_name("first.mjs")
        file.write_text("""
            import assert from "node:assert";
            import { setTimeout as sleep } from "node:timers/promises";
            import amqp from "amqplib";
            import { IdemError } from "idem-middleware";
            import { idem } from "./sale.mjs";
            const connection = await amqp.connect(process.env.AMQP_URL);
            const [payOut, sendReceipt] = ["/payouts", "/receipts"].map((path) => async (sale) => {
              const response = await fetch(process.env.API_URL + path, { method: "POST", body: JSON.stringify(sale) });
              assert.ok(response.ok);
              return Object.assign(response, { request: { response } });
            });
            """ + EXAMPLES["first-jobs"].replace('"sales', 'process.env.QUEUE + "').replace("5000", "100"))
        fleet.command = ["node", file]
        fleet.broker.make_plain()

    def test_the_manuals_first_example_keeps_a_refused_message(self, fleet, first_example):
        fleet.api.statuses["/payouts", SALES[0]] = [429]
        fleet.broker.publish(encode(SALES[:2]))
        fleet.start()
        assert fleet.finish() == encode(SALES[:1])

    def test_the_manuals_first_example_outlasts_a_duplicate(self, fleet, first_example):
        fleet.api.statuses["/receipts", SALES[0]] = [429]
        start_until_held(fleet, sales=[*SALES, SLOW])
        fleet.wait_for_log("in-progress", 2 * LIMIT)
        fleet.api.release()
        check_each_once(fleet)


class TestSqs(AnyQueue):
    make_broker, prepare = Sqs, staticmethod(prepare_sqs)
    runs_side_by_side = False

    def test_a_long_job_keeps_its_message_hidden(self, fleet):
        """The other message shows that the visibility timeout has passed twice."""
        fleet.api.statuses["/payouts", "other"] = [429, 429]
        start_until_held(fleet, sales=[SLOW, "other"])
        fleet.start()
        fleet.wait_until(lambda: fleet.api.count("/receipts") or "in-progress" in fleet.said())
        fleet.api.release()
        assert fleet.finish() == [] and "in-progress" not in fleet.said()
