"""No exception by which Celery steers a task loses work in silence."""

import json
import types

import celery
import pytest
import sqlalchemy.orm
from celery.app.trace import trace_task_ret
from celery.exceptions import Ignore, Reject, Retry, TaskPredicate
from celery.signals import celeryd_after_setup
from celery.worker.strategy import proto1_to_proto2

from idem_middleware import Idem, TryLater, _admin
from idem_middleware.celery import once
from tools import attempt, list_codes, records


@pytest.fixture
def app():
    return celery.Celery(broker="memory://", backend="cache+memory://", fixups=[])


def throw(error):
    raise error


def deliver(task):
    """Calls the task as a worker does. An eager task would send no messages."""
    task.push_request(id="one", args=(), kwargs={}, called_directly=False)
    celery._state._task_stack.push(task)
    try:
        return attempt(task.run)
    finally:
        celery._state._task_stack.pop()
        task.pop_request()


@pytest.fixture
def deliver_twice(idem, app, queue):
    def run(steer, **options):
        runs = iter([steer, lambda task: "finished"])

        @app.task(name=queue, bind=True, shared=False, lazy=False)
        @once(idem, **options)
        def work(self):
            return next(runs)(self)

        return [deliver(work), deliver(work)]

    return run


COMING_BACK = [
    (lambda task: task.retry(countdown=5), "Retry"),
    (lambda task: task.retry(throw=False), "Retry"),
    (lambda task: task.retry(throw=False) and None, "Retry"),
    (lambda task: throw(Reject(requeue=True)), "Reject"),
    (lambda task: throw(Reject(KeyError(), requeue=False)), "Reject"),
]


def test_celery_has_no_other_exception_that_steers():
    assert set(TaskPredicate.__subclasses__()) == {Ignore, Reject, Retry}


@pytest.mark.parametrize(("steer", "raised"), COMING_BACK)
@pytest.mark.expects_warning("wrong-form")
def test_a_blocked_task_is_warned_of_at_once(deliver_twice, steer, raised):
    assert deliver_twice(steer, retry_on=KeyError) == [raised, "outcome-unknown"]
    assert "wrong-form" in list_codes()


@pytest.mark.parametrize(("steer", "raised"), COMING_BACK)
def test_a_repeatable_task_finishes(deliver_twice, steer, raised):
    assert deliver_twice(steer, repeatable=True) == [raised, "finished"]
    assert "wrong-form" not in list_codes()


def test_a_requeued_task_counts_as_its_reason(deliver_twice):
    assert deliver_twice(lambda task: throw(Reject(KeyError(), requeue=True)), retry_on=KeyError) == ["Reject", "finished"]
    assert not list_codes()


def test_another_message_is_no_retry(deliver_twice):
    assert deliver_twice(lambda task: task.delay() and "sent") == ["sent", "sent"]


@pytest.mark.expects_warning("wrong-form")
def test_ignore_names_its_rollback(app, queue):
    @app.task(name=queue, bind=True, shared=False, lazy=False)
    @once(Idem("memory:", ttl="1d"), transaction=sqlalchemy.orm.sessionmaker())
    def book(self, db):
        raise Ignore

    assert deliver(book) == "Ignore"
    assert any("its transaction is rolled back" in record.getMessage() for record in records)


@pytest.mark.parametrize(
    ("place", "ending", "messages"), [("task", "TypeError", 0), ("job", "TypeError", 0), ("after the job", "Ignore", 1)]
)
def test_replace_is_refused_only_inside_a_transaction(app, idem, queue, place, ending, messages):
    sessions = sqlalchemy.orm.sessionmaker()

    def replace(task, db=None):
        task.replace(task.s().set(queue=queue))

    @idem.once(queue, key=lambda: 1, input=lambda: 1, transaction=sessions)
    def book(task, db):
        if place == "job":
            replace(task)

    def call_job(task):
        book(task)
        replace(task)

    work = once(idem, transaction=sessions)(replace) if place == "task" else call_job
    assert deliver(app.task(name=queue, bind=True, shared=False, lazy=False)(work)) == ending
    with app.connection() as broker:
        assert broker.default_channel.queue_declare(queue).message_count == messages


@pytest.mark.parametrize(
    ("error", "options", "warns"),
    [
        (Exception, {}, True),
        (OSError, {"retry_on": KeyError}, True),
        (OSError, {"retry_on": ConnectionRefusedError}, False),
        (KeyError, {"retry_on": (OSError, LookupError)}, False),
        (OSError, {"repeatable": True}, False),
        (OSError, {"in_doubt": "retry"}, False),
        (TryLater, {}, False),
    ],
)
def test_a_worker_says_at_its_start_if_autoretry_can_never_run(idem, app, error, options, warns):
    @app.task(autoretry_for=(error,), shared=False)
    @once(idem, **options)
    def ship():
        pass

    celeryd_after_setup.send("worker", instance=types.SimpleNamespace(app=app))
    assert list_codes() == ["option-ignored"] * warns


def test_an_item_of_a_map_is_known_by_its_position(idem, app, queue):
    runs = []

    @app.task(name=queue, shared=False)
    @once(idem)
    def ship(order):
        runs.append(order)
        return len(runs)

    assert [ship.starmap([(7,), (7,)]).apply(task_id=each).get() for each in "aab"] == [[1, 2], [1, 2], [3, 4]]
    assert [ship.map([7]).apply(task_id="c").get() for _ in range(2)] == [[5], [5]]


@pytest.fixture(params=[1, 2], ids="protocol {}".format)
def make_pager(request, idem, app, queue):
    """Its task handles one page, and retries itself with the next."""
    app.conf.task_protocol = request.param

    def make(throws, **options):
        @app.task(name=queue, bind=True, shared=False, lazy=False)
        @once(idem, key=lambda page: page, **options)
        def pager(self, page=1):
            self.retry(args=[page + 1], throw=throws)
            return page

        return pager

    return make


def test_a_task_that_returns_is_done_if_its_retry_has_another_key(make_pager):
    pager = make_pager(throws=False)
    assert [deliver(pager), deliver(pager), list_codes()] == [1, 1, []]


@pytest.mark.expects_warning("wrong-form")
def test_a_raised_retry_with_another_key_is_warned_of(make_pager):
    assert deliver(make_pager(throws=True, repeatable=True)) == "Retry"
    assert "wrong-form" in list_codes()


# ---- retries with other arguments ----


@pytest.fixture(params=[1, 2], ids="protocol {}".format)
def take_message(request, app, queue, cleanup):
    """Its function returns the next message as text, and a function that runs it as a worker's child does."""
    app.conf.update(task_protocol=request.param, task_default_queue=queue)
    channel = cleanup.enter_context(app.connection()).default_channel

    def take():
        message = channel.basic_get(queue, no_ack=True)
        assert "idem_" not in str(message.headers)
        body, headers = proto1_to_proto2(message, message.decode())[:2] if request.param == 1 else (message.decode(), message.headers)
        headers["delivery_info"] = message.delivery_info
        text = json.dumps(body)
        return str(message.body), lambda: trace_task_ret(queue, headers["id"], dict(headers), text, "application/json", "utf-8", app=app)

    return take


@pytest.fixture
def make_mailer(idem, app, queue):
    """Its task mails one reader, and retries itself with the others."""

    def make(send, **options):
        @app.task(name=queue, bind=True, shared=False, lazy=False)
        @once(idem, repeatable=True, **options)
        def mail(self, readers):
            send(readers[0])
            if readers[1:]:
                self.retry(args=[readers[1:]])
            return "all sent"

        return mail

    return make


def test_a_retry_with_other_arguments_finishes_the_task(idem, make_mailer, take_message):
    sent, deliveries = [], []
    result = make_mailer(sent.append).delay(["ann", "bob", "zoë"])
    for _ in range(3):
        deliveries.append(take_message()[1])
        deliveries[-1]()
    for deliver_again in deliveries:
        deliver_again()
    assert (result.result, sent) == ("all sent", ["ann", "bob", "zoë"])
    assert "in_doubt" not in [key["state"] for key in _admin.list_keys(idem._store, {})]


def test_a_retry_that_overtakes_its_task_returns_to_the_queue(idem, app, queue, take_message):
    @app.task(name=queue, bind=True, shared=False, lazy=False)
    @once(idem, repeatable=True)
    def count(self, number):
        if number == 1:
            self.retry(args=[2], throw=False)
            take_message()[1]()
        return number

    result = count.delay(1)
    for _ in range(2):
        take_message()[1]()
    assert result.result == 2


def test_a_rollback_frees_the_key_for_other_arguments(app, queue, take_message):
    @app.task(name=queue, bind=True, shared=False, lazy=False)
    @once(
        Idem("memory:", ttl="1d"),
        transaction=sqlalchemy.orm.sessionmaker(sqlalchemy.create_engine("sqlite://", poolclass=sqlalchemy.NullPool)),
    )
    def count(self, number, db):
        return self.retry(args=[2]) if number == 1 else number

    result = count.delay(1)
    for _ in range(2):
        take_message()[1]()
    assert result.result == 2


def test_a_retry_with_the_same_arguments_does_not_grow(idem, app, queue, take_message):
    @app.task(name=queue, bind=True, shared=False, lazy=False)
    @once(idem, repeatable=True)
    def ship(self, order):
        self.retry()

    ship.delay(7)
    take_message()[1]()
    assert "idem_" not in take_message()[0]


@pytest.mark.parametrize(
    ("options", "result"), [({}, "all sent"), ({"key": lambda: "may"}, "key-reused"), ({"input": lambda readers: readers}, "key-reused")]
)
def test_only_a_retry_with_the_default_key_and_input_may_change_the_arguments(make_mailer, options, result):
    mail = make_mailer(lambda reader: None, **options)
    assert attempt(mail.apply([["ann", "bob", "cy"]], task_id="one").get) == result
    assert attempt(mail.apply([["dan"]], task_id="one").get) == "key-reused"
