"""Sends each row of the packages' table of retries to a service. Times are shortened."""

import contextlib
import functools
import re
import time
import uuid

import pytest

from harness.languages import LANGUAGES, find_language
from harness.manual import find_table
from harness.outcomes import problem
from harness.ports import free_port
from harness.wait import wait_until

pytestmark = pytest.mark.release

WAIT_MS = 200


class Row:
    """Makes a row's first request for two keys. One is then retried, and the other gets a changed request."""

    def __init__(self, service, start):
        self.service, self.start = service, start
        self.keys = [str(uuid.uuid4()) for _ in range(2)]

    def send_first(self, target):
        for key in self.keys:
            with contextlib.suppress(ConnectionError):  # Go's server hangs up after a panic.
                self.service.post(target, key)

    @contextlib.contextmanager
    def hold_first(self, service, target):
        service.forget()
        with service.send(target, self.keys[0]) as one, service.send(target, self.keys[1]) as other:
            wait_until(lambda: service.count() == 2)
            yield one, other

    def wait_for_end(self, target):
        for key in self.keys:
            wait_until(lambda key=key: problem(self.service.post(target, key)) != "in-progress")

    def describe(self, target, key, body, replays):
        before = self.service.count()
        answer = self.service.post(target, key, body=body)
        if self.service.count() > before:
            return "runs"
        return replays[answer.status] if answer.replayed else f"gets {answer.status} `{problem(answer)}`"

    def send_second(self, target, replays=None):
        """Returns the beginnings of the row's two cells. `replays` has the words for a replay, by its status."""
        return [self.describe(target, key, body, replays or {}) for key, body in zip(self.keys, (b"{}", b'{"a":1}'))]

    def answer(self, status, has_retry_after):
        target = f"/a?status={status}" + "&h=Retry-After:1" * has_retry_after
        self.send_first(target)
        return self.send_second(target, {status: "gets the same response"})

    def hang_up(self):
        with self.hold_first(self.service, "/a?gate"):
            pass
        self.service.open()
        self.wait_for_end("/a?gate")
        assert self.service.count() == 2
        return self.send_second("/a?gate", {201: "gets the same response"})

    def keep_running(self):
        with self.hold_first(self.service, "/a?gate") as clients:
            began = time.monotonic()
            retry, changed = self.send_second("/a?gate")
            has_waited = time.monotonic() - began >= WAIT_MS / 1000
            self.service.open()
            assert [client.read().status for client in clients] == [201, 201]
        return ["waits up to 20 seconds for the response, and then " * has_waited + retry, changed]

    def fail(self):
        self.send_first("/a?raise&throw&panic")
        return self.send_second("/a?raise&throw&panic", {500: "gets 500"})

    def die(self):
        victim = self.start(lease="2s")
        with self.hold_first(victim, "/a?gate"):
            victim.stop()
        self.wait_for_end("/a?gate")
        return self.send_second("/a?gate")

    def be_late(self):
        slow = self.start(timeout="100ms")
        with self.hold_first(slow, "/a?gate") as clients:
            if slow.config["form"] not in ("django", "flask"):
                assert [client.read().status for client in clients] == [504, 504]
            # A duplicate waits for longer than the timeout.
            assert problem(self.service.post("/a?gate", self.keys[0])) == "in-progress"
            slow.open()
            before = self.service.count()
            self.wait_for_end("/a?gate")
        assert self.service.count() == before
        return self.send_second("/a?gate", {201: "gets the late response"})

    def be_large(self):
        target = f"/a?len={2**20 + 1}"
        self.send_first(target)
        return self.send_second(target)

    def expire(self):
        self.service = self.start(ttl="1s")
        self.send_first("/a")
        self.service.post("/a", "younger")
        wait_until(lambda: not self.service.post("/a", "younger").replayed)
        return self.send_second("/a")

    def lose_store(self):
        self.send_first("/a")
        self.service = self.start(address=f"redis://127.0.0.1:{free_port()}")
        return self.send_second("/a")


STORIES = {
    "succeeded, even if its client had hung up": Row.hang_up,
    "is still running": Row.keep_running,
    "ended in an unhandled exception or a panic": Row.fail,
    "died with its process": Row.die,
    "took more than a minute": Row.be_late,
    "responded with more than 1 MB": Row.be_large,
    "is older than the `ttl`, by default 24 hours": Row.expire,
    "cannot be looked up, because the store is down": Row.lose_store,
}


def list_stories(first):
    statuses = re.findall(r"(\d{3})( with `Retry-After`)?", first)
    return [functools.partial(Row.answer, status=int(status), has_retry_after=bool(header)) for status, header in statuses] or [STORIES[first]]


@pytest.mark.parametrize("store", ["redis"])
@pytest.mark.parametrize("form", ["fastapi-decorator", "wasm", "go", "django", "flask"])
def test_a_retry_gets_what_the_guide_says(request, tmp_path, uri, form):
    language = find_language(form)

    def start(address=uri, **options):
        service = LANGUAGES[language].application(tmp_path, form, address, options={"wait": f"{WAIT_MS}ms", **options})
        request.addfinalizer(service.start().stop)
        return service

    service = start()
    for line in find_table("| the first request | its retry | a changed request |").splitlines()[2:]:
        first, *promised = line.strip("| ").split(" | ")
        for story in list_stories(first):
            seen = story(Row(service, start))
            assert [cell[:len(words)] for cell, words in zip(promised, seen)] == seen, line
