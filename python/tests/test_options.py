"""Plays the table of options that all packages share. tests/README.md describes its form."""

import concurrent.futures
import inspect
import json
import math
import pathlib
import re
import tempfile
import threading

import pytest

import idem_middleware.django
from idem_middleware import Idem, _admin
from idem_middleware._options import GuardOptions, StoreOptions
from tools import list_codes, wait_until

HERE = pathlib.Path(__file__).resolve().parent
TABLE = json.loads((HERE.parents[1] / "tests/packages/options.json").read_bytes())


def list_plays():
    for case in TABLE["cases"]:
        places = [place for place in ("route", "store") if "option" in case and case.get("only", place) == place]
        marks = [pytest.mark.expects_warning(case["warns"])] if "warns" in case else []
        for place in ("default", *places):
            yield pytest.param(case, place, marks=marks, id=f"{case['name']}-{place}")


class Play:
    def __init__(self, open_shop, cleanup, case, place):
        options = case.get("base", {}) | (case["option"] if place == "route" else {}) | {"user": None}
        if (callers := case.get("callers", "user")) != "none":
            options[callers] = lambda: self.step.get("caller", "alice")
        store = f"unix:{cleanup.enter_context(tempfile.TemporaryDirectory())}/absent" if case.get("store") == "down" else "memory:"
        self.shop = open_shop(store, case["option"] if place == "store" else {}, **options)
        self.shop.work = self.work
        self.has_begun, self.may_end, self.bodies = threading.Event(), threading.Event(), []
        self.background = cleanup.enter_context(concurrent.futures.ThreadPoolExecutor())
        cleanup.callback(self.may_end.set)

    def work(self):
        step, body = self.step, f"run {len(self.bodies)}".ljust(self.step.get("size", 0))
        self.bodies.append(body.encode())
        if step.get("holds"):
            self.has_begun.set()
            self.may_end.wait()
        return self.shop.respond(step.get("status", 201), step.get("sets"), body)

    def send(self, step):
        request, runs = {name: step[name] for name in ("method", "query", "key", "headers") if name in step}, len(self.bodies)
        answer = self.shop.request(**request, body=step.get("body", "{}") + " " * step.get("padding", 0))
        if len(self.bodies) > runs:
            assert self.bodies[runs:] == [answer.body]
        elif "replayed" in str(answer):
            assert answer.body in self.bodies
        if "shows" not in step:
            return str(answer)
        cookies = sorted(line.partition("=")[0] for line in answer.list_values("Set-Cookie"))
        values = cookies if step["shows"] == "cookies" else answer.list_values(step["shows"])
        return f"{answer} {' '.join(values) or '-'}"

    def take(self, step):
        self.step = step
        if step.get("holds"):
            self.background.submit(self.shop.request)
            wait_until(self.has_begun.is_set)
            return "held"
        if member := step.get("lists"):
            (key,) = _admin.list_keys(self.shop.idem._store, {})
            return f"{math.ceil(key[member] / 60_000)}m" if member.endswith("_ms") else key.get(member, "-")
        if code := step.get("logs"):
            self.shop.idem.close()
            return "logged" if code in list_codes() else "-"
        return self.send(step)

    def check(self, step, expected):
        if step.get("repeats"):
            wait_until(lambda: self.take(step) == expected, pause=0.05)
        else:
            assert self.take(step) == expected, step


@pytest.mark.parametrize(("case", "place"), list(list_plays()))
def test_option(open_shop, cleanup, case, place):
    play = Play(open_shop, cleanup, case, place)
    for step in case["steps"]:
        play.check(step, step["gets"] if place == "default" else step.get("with", step["gets"]))


def test_the_defaults_that_are_too_large_to_try(idem):
    assert {name: int(idem._store.route.values[name]) for name in TABLE["defaults"]} == TABLE["defaults"]


def test_no_option_lacks_a_test():
    options = {*StoreOptions.__annotations__, *GuardOptions.__annotations__}
    for function in (Idem.once, idem_middleware.django.idempotent):
        options.update(inspect.getfullargspec(function).kwonlyargs)
    for case in TABLE["cases"]:
        options.difference_update(case.get("option", ()))
    for path in set(HERE.glob("test_*.py")) - {HERE / "test_mistakes.py"}:
        options.difference_update(re.findall(r"(\w+)=", path.read_text("utf-8")))
    assert not options
