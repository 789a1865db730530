"""The verdict of `make doubt` fails for each missed target."""
from collections import Counter

import pytest

import calm
import troubles
import workers
from events import restarts
from scene import PLAIN
from table import play, targets


@pytest.mark.parametrize("name, doubts, missed", [
    ("term", (400, 400, 4, 12, 0), []), ("term", (399, 400, 4, 12, 0), ["1%"]), ("term", (400, 399, 4, 12, 0), ["3%"]),
    ("term", (0, 0, 0, 0, 0), ["3%", "1%"]), ("kills", (9, 9, 9, 9, 1), ["ask="]), ("late", (19, 0, 0, 0, 0), []),
    ("late", (19, 1, 0, 0, 0), ["late"]), ("late", (19, 0, 1, 0, 0), ["late"]), ("late", (0, 0, 0, 0, 0), ["late"]),
    ("boots", (0, 0, 0, 7, 100, 0), []), ("boots", (0, 0, 0, 7, 99, 0), ["7%"]), ("caddy", (0, 0, 0, 0, 0, 0), ["7%"])])
def test_the_limits_of_the_targets(name, doubts, missed):
    texts = [text for met, text in targets({name: [Counter(doubts=count) for count in doubts]}) if not met]
    assert len(texts) == len(missed) and all(word in text for word, text in zip(missed, texts))


def test_a_warning_of_a_gateway_misses_a_target():
    assert [met for met, _ in targets({"kills": [Counter({"warning old-http": 1})]})] == [True, False, True, True]


def test_a_changed_response_misses_a_target():
    assert [met for met, _ in targets({"waitress": [Counter(changed=1)]})] == [True, True, False, True]


@pytest.mark.parametrize("failures, mistakes, met", [(1, [], [True, True]), (2, [], [False, True]), (0, ["probe-wrong"], [True, False])])
def test_harm_to_a_healthy_server_misses_a_target(failures, mistakes, met):
    direct, guarded = calm.Result(9, Counter({"502": 1}), 0, []), calm.Result(9, Counter({"503": failures}), 0, mistakes)
    assert [each for each, _ in calm.targets({"uWSGI": [direct, direct, guarded]})] == met


@pytest.mark.parametrize("name, harm, missed", [
    ("stall", {"slow_for": 10}, 0), ("stall", {"slow_for": 11}, 1), ("stall", {"blocked": 1}, 1), ("stall", {"twice": 1}, 1),
    ("stall-stop", {"blocked": 2}, 0), ("stall-stop", {"unreached": 1}, 1), ("stall-backlog", {"unreached": 1}, 1),
    ("page-500", {"blocked": 1}, 1), ("page-task", {"blocked": 1}, 1)])
def test_harm_by_a_stall_or_a_failing_page_misses_a_target(name, harm, missed):
    result = troubles.Result(sent=9, failed=3, blocked=0, unreached=0, twice=0, later=[], slow_for=0)._replace(**harm)
    assert [met for met, _ in troubles.targets({name: [result] * 4})].count(False) == missed


@pytest.mark.parametrize("count, twice, met", [(4, 0, [True, True]), (5, 0, [True, False]), (0, 1, [False, True])])
def test_harm_with_any_number_of_workers_misses_a_target(count, twice, met):
    harmless = workers.Result(count=0, twice=0)
    assert [each for each, _ in workers.targets({"workers-closing": [harmless, harmless, workers.Result(count, twice)]})] == met


@pytest.mark.sweep
def test_a_recipe_that_executes_twice_is_noticed():
    unsafe = "map $upstream_bytes_sent $unsent { 0 not-executed; } add_header Idempotency-Outcome $unsent always;"
    counts = play({**PLAIN, "nginx": unsafe}, restarts, 0, "node", "nginx")
    assert counts["twice"] == counts["keys"] > 0
    assert [met for met, _ in targets({"kills": [counts]})] == [False, True, True, True]
