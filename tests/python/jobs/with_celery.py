"""Sends the tasks of tasks.py to one worker, whose pool is POOL."""

import contextlib
import os

import celery
import tasks
from tasks import app, board, by_order
from workers import run_worker

from idem_middleware.celery import once
from tools import attempt, expect, refuses, wait_until

POOL = os.environ["POOL"]


def count_runs(order):
    return int(board.get(f"runs:{order}") or 0)


def deliver(signature):
    """Returns the result of this delivery, as attempt() does."""
    result = signature.apply_async()
    answer = attempt(result.get, timeout=60)
    if POOL != "eager":
        result.forget()
    return answer


def check_duplicates():
    message = tasks.by_id.s("id").set(task_id="one")
    expect([deliver(message), deliver(message), deliver(tasks.by_id.s("id"))], [1, 1, 2])
    expect([deliver(tasks.ship.s("twice")), deliver(tasks.ship.s(order="twice")), tasks.ship("twice")], [1, 1, 1])
    expect(deliver(tasks.ship.s("twice", "elsewhere")), "key-reused")
    expect([tasks.by_id("direct"), tasks.by_id("direct")], [1, 2])


def check_retries():
    for task, prefix in [(tasks.retrying, ""), (tasks.retried, "auto-")]:
        expect([deliver(task.s(prefix + "refused")), count_runs(prefix + "refused")], [2, 3])
        expect([deliver(task.s(prefix + "timeout")), count_runs(prefix + "timeout")], ["outcome-unknown", 1])


def check_a_chain_that_is_delivered_twice():
    chain = celery.chain(tasks.by_id.s("head").set(task_id="head"), tasks.add.s("tail").set(task_id="tail"))
    expect([deliver(chain), deliver(chain), count_runs("head"), count_runs("tail")], [11, 11, 1, 1])


def check_a_blocked_task_keeps_its_retries_and_its_chain():
    sent = board.pubsub(ignore_subscribe_messages=True)
    board.config_set("notify-keyspace-events", "Kl")
    first = tasks.hold.delay("held")
    wait_until(lambda: count_runs("held") == 1)
    sent.subscribe("__keyspace@0__:celery")
    second = (tasks.hold.s("held") | tasks.add.s("after-held")).delay()
    for _ in range(3):
        wait_until(lambda: (sent.get_message() or {}).get("data") == b"lpush")
    board.rpush("gate:held", "open")
    expect([first.get(60), second.get(60), count_runs("held")], [1, 11, 1])


def check_steering():
    assert b"never_retried has autoretry_for" in board.get("warnings")
    for how in ("retry", "quiet-retry", "reject"):
        expect([deliver(tasks.steer.s(how)), count_runs(how)], ["finished", 2])


def check_a_starmap_that_is_delivered_twice():
    items = tasks.by_id.starmap([("item",), ("item",)])
    for _ in range(2):
        result = items.apply_async(task_id="starmap")
        expect(result.get(60), [1, 2])
        result.forget()


def check_interruptions():
    expect([deliver(tasks.slow.s("slow")), deliver(tasks.slow.s("slow"))], ["SoftTimeLimitExceeded", "outcome-unknown"])
    expect([deliver(tasks.crash.s("crash")), count_runs("crash"), count_runs("slow")], ["outcome-unknown", 1, 1])


def check_mistakes():
    async def asynchronous(order):
        pass

    for decorate in (once(tasks.idem), tasks.idem.once("name", key=by_order)):
        for make_task in (app.task, celery.shared_task):
            with refuses("below @app.task"):
                decorate(make_task(by_order))
    with refuses("use def"):
        once(tasks.idem)(asynchronous)
    with refuses("expected an Idem"):
        once(by_order)
    with refuses("option key"):
        once(tasks.idem, key="")(by_order)
    with refuses("ship() was called outside its Celery task: call the task itself"):
        tasks.ship.run("past")


with contextlib.nullcontext() if POOL == "eager" else run_worker("tasks", POOL):
    check_duplicates()
    check_retries()
    check_a_chain_that_is_delivered_twice()
    expect(deliver(tasks.in_memory.s()), "TypeError" if POOL == "prefork" else "ran")
    if POOL == "eager":
        check_mistakes()
    else:
        check_a_blocked_task_keeps_its_retries_and_its_chain()
        check_steering()
        check_a_starmap_that_is_delivered_twice()
    if POOL == "prefork":
        check_interruptions()
