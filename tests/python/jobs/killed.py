"""The manual's task, with 400 orders. Processes of the pool die just before and after commits, and whole workers at any time."""

import os
import random
import signal

import shop
import sqlalchemy
from tasks import app, board, idem
from workers import run_worker

from tools import expect, wait_until

ORDERS = list(range(400))
KILLS = 3  # of whole workers
app.conf.broker_transport_options = {"visibility_timeout": 1, "unacked_mutex_expire": 1}
book = shop.follow("celery", app=app, idem=idem)["book"]


def die_sometimes(moment):
    if board.incr(moment) % 70 == 0:
        board.incr("deaths")
        os.kill(os.getpid(), signal.SIGKILL)


sqlalchemy.event.listen(shop.engine, "commit", lambda _: __name__ == "__main__" or die_sometimes("before"))
sqlalchemy.event.listen(shop.Session, "after_commit", lambda _: die_sometimes("after"))


def is_drained():
    return board.exists("celery", "unacked") == 0


def wait_for(condition, broker):
    """Celery itself would look for the messages of dead workers only after 100 s."""

    def restore_and_check():
        broker.qos.restore_visible(num=100, interval=1)
        return condition()

    wait_until(restore_and_check, 60, 0.05)


def main():
    shop.Base.metadata.create_all(shop.engine)
    chance = random.Random(os.environ["SEED"])
    for order in sorted(ORDERS + chance.sample(ORDERS, 100)):
        book.apply_async([order], ignore_result=True)
    with app.connection_for_write() as connection:
        for rows in sorted(chance.sample(range(20, 380), KILLS)):
            with run_worker("killed", "prefork"):
                wait_for(lambda rows=rows: len(shop.list_orders()) >= rows, connection.default_channel)
        with run_worker("killed", "prefork"):
            wait_for(is_drained, connection.default_channel)
            # A worker that dies between Redis' BRPOP and its own note of that message loses it, before any task has seen it.
            lost = set(ORDERS) - set(shop.list_orders())
            assert len(lost) <= KILLS, lost
            for order in lost:
                book.delay(order).get(60)
    expect(shop.list_orders(), ORDERS)
    assert int(board.get("deaths")) >= 8


if __name__ == "__main__":
    main()
