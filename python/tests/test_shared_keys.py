"""Different functions or classes that share a job's key get the warning step-missing."""

import asyncio
import functools

import pytest

from idem_middleware import _recent_work
from tools import by_order, list_codes, records


def mail(order):
    return "mail"


def sms(order):
    return "sms"


class Sender:
    def send(self, order):
        return type(self).__name__.lower()


class Mail(Sender):
    pass


class Sms(Sender):
    pass


PAIRS = [
    (mail, sms),
    (functools.partial(mail), functools.partial(sms)),
    (Mail().send, Sms().send),
    (
        lambda order: "mail",
        lambda order: "sms",
    ),
]


@pytest.mark.parametrize("pair", PAIRS)
@pytest.mark.parametrize(("silence", "codes"), [(None, ["step-missing"]), (["step-missing"], [])])
def test_two_functions(idem, queue, pair, silence, codes):
    first, second = map(idem.once(queue, key=by_order, silence=silence), pair)
    assert [first(1), second(1), first(2), second(2)] == ["mail"] * 4
    assert list_codes() == codes


@pytest.mark.parametrize("method", ["send", "send_all"])
async def test_two_classes_that_inherit_a_job_and_run_together(idem, queue, method):
    class Base:
        @idem.once(queue, key=by_order)
        async def send(self, order):
            pass

        @classmethod
        @idem.once(queue, key=by_order)
        async def send_all(cls, order):
            pass

    await asyncio.gather(*(getattr(type(name, (Base,), {})(), method)(1) for name in ("Letter", "Fax")))
    assert list_codes() == ["step-missing"]
    assert all(word in records[-1].getMessage() for word in (queue, "Letter", "Fax"))


def test_loops_over_more_keys_than_a_process_remembers(idem, queue, monkeypatch):
    monkeypatch.setattr(_recent_work, "KEYS_MAX", 3)
    for job in map(idem.once(queue, key=by_order), (mail, sms)):
        for order in range(10):
            job(order)
    assert list_codes() == ["step-missing"]


def test_the_oldest_key_is_forgotten_first(idem, queue, monkeypatch):
    monkeypatch.setattr(_recent_work, "KEYS_MAX", 2)
    first, second = map(idem.once(queue, key=by_order), (mail, sms))
    for order in (1, 2, 3):
        first(order)
    assert (second(1), list_codes()) == ("mail", [])
    assert (second(2), list_codes()) == ("mail", ["step-missing"])


def test_duplicates_and_separate_keys_are_not_warned_of(idem, queue):
    guard = idem.once(queue, key=by_order)
    for _ in range(2):
        assert [guard(Mail().send)(1), guard(sms)(2), guard(lambda order: "new")(3)] == ["mail", "sms", "new"]
        assert idem.once(f"{queue}-sms", key=by_order)(sms)(1) == "sms"
    assert list_codes() == []


def test_a_lazy_receiver_is_not_evaluated(idem, queue):
    class Lazy:
        @property
        def __class__(self):
            raise RuntimeError("not configured yet")

        @idem.once(queue, key=by_order)
        def send(self, order):
            return "sent"

    assert [Lazy().send(1), Lazy().send(1)] == ["sent"] * 2


@pytest.mark.expects_warning("wrong-form")
def test_a_failure_of_the_check_does_not_fail_the_job(idem, queue, monkeypatch):
    for name in ("note_execution", "note_replay"):
        monkeypatch.setattr(_recent_work.RecentWork, name, lambda *_: 1 / 0)
    job = idem.once(queue, key=by_order)(mail)
    assert [job(1), job(1)] == ["mail"] * 2
    assert "share a job's key" in records[-1].getMessage()
