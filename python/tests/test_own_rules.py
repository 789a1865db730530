"""Former callers, own answers, and the option outcome."""

import functools
import gzip
import json

import pytest

from idem_middleware import Idem
from tools import list_codes, refuses


@pytest.mark.parametrize("is_verified", [True, False])
def test_a_retry_finds_the_record_of_its_former_caller(open_shop, is_verified):
    names = ["alice@shop.example", None]
    if is_verified:
        shop = open_shop(user=lambda: names[0], former_user=lambda: names[1])
    else:
        shop = open_shop(user=None, scope=lambda: names[0], former_scope=lambda: names[1])
    assert shop.post() == "201"
    names[:] = 7, "alice@shop.example"
    assert shop.post() == "201 replayed"
    names[:] = 8, "bob@shop.example"
    assert shop.post() == "201"


def test_own_answers_of_the_store_and_the_route_add_up(open_shop):
    default = {"headers": {"X-Help": "see the manual"}, "body": lambda problem: {"error": problem["code"], "status": problem["status"]}}
    shop = open_shop(inherited={"answers": {"default": default}}, answers={"key-reused": {"status": 409}})
    assert (shop.post(), shop.post()) == ("201", "201 replayed")
    answer = shop.request(body="[]")
    assert (answer.status, json.loads(answer.body)) == (409, {"error": "key-reused", "status": 409})
    assert (answer.list_values("Content-Type"), answer.list_values("X-Help")) == (["application/json"], ["see the manual"])
    assert json.loads(shop.request(key=None).body) == {"error": "key-missing", "status": 400}


@pytest.mark.parametrize(
    ("own", "kind", "start"),
    [
        ({"status": 403}, "text/html", b"<"),
        ({"headers": {"content-type": "text/json"}}, "text/json", b"{"),
        ({"body": lambda problem: problem}, "application/json", b"{"),
    ],
)
def test_a_browser_keeps_its_page_unless_the_answer_has_a_body_or_a_type(open_shop, own, kind, start):
    answer = open_shop(answers={"default": own}).request(key=None, headers={"Accept": "text/html"})
    assert (answer.list_values("Content-Type"), answer.body[:1]) == ([kind], start)


def test_an_answer_that_fails_gives_way_to_the_usual_one(open_shop):
    shop = open_shop(answers={"default": {"status": 418, "body": lambda problem: problem["typo"]}})
    assert (shop.post(key=None), list_codes()) == ("400 key-missing", ["answer-failed"])


@pytest.mark.parametrize(
    "answers",
    [[], {"typo": {}}, {"default": 400}, {"default": {"body": {1}}}, {"default": {"status": 99}}, {"default": {"headers": {"A": "\n"}}}],
)
def test_a_wrong_answer_is_refused_at_once(answers):
    with refuses("answer"):
        Idem("memory:", answers=answers)


@pytest.mark.parametrize(
    ("word", "retry"),
    [(None, "200 replayed"), ("not-executed", "200"), ("unknown", "409 outcome-unknown"), ("typo", "409 outcome-unknown")],
)
def test_the_option_outcome_judges_a_response(open_shop, word, retry):
    seen = []
    shop = open_shop(outcome=lambda response: seen.append(response) or word)
    shop.work = lambda: shop.respond(200, {"X-State": "busy"}, "later")
    assert (shop.post(), shop.post()) == ("200", retry)
    assert (seen[0].status, seen[0].headers["x-state"], seen[0].body) == (200, "busy", b"later")
    assert ("outcome-invalid" in list_codes()) == (word == "typo")


@pytest.mark.parametrize(("trust", "second"), [("verified", "201 replayed"), ("unverified", "201"), ("auto", "201")])
def test_a_scope_guards_clicks_without_a_key_only_if_it_is_verified(open_shop, trust, second):
    shop = open_shop(user=None, scope=lambda: "cart-7", trust=trust, contract="double-submit", window="1m")
    assert [shop.post(key=None) for _ in range(2)] == ["201", second]


def test_the_option_outcome_gets_a_body_without_its_compression(open_shop):
    shop = open_shop(outcome=lambda response: response.body.decode())
    shop.work = lambda: shop.respond(200, {"Content-Encoding": "gzip"}, gzip.compress(b"not-executed"))
    assert (shop.post(), shop.post()) == ("200", "200")


@pytest.mark.parametrize("framework", ["flask"])
def test_the_option_outcome_cannot_release_a_success_that_middleware_has_refused(open_shop):
    shop = open_shop(outcome=lambda response: "not-executed" if response.status >= 400 else None)
    shop.app.after_request(lambda response: shop.respond(429))
    assert (shop.post(), shop.post()) == ("429", "429 replayed")


@pytest.mark.parametrize("outcome", [lambda: None, lambda status, headers, body: None, lambda response, *, strict: None])
def test_an_outcome_that_cannot_take_one_argument_is_refused_at_once(open_shop, outcome):
    with refuses("outcome gets one argument"):
        open_shop(outcome=outcome)


def test_an_outcome_may_get_further_arguments_from_its_decorator(open_shop):
    def choose(response, verdict):
        return verdict

    shop = open_shop(outcome=functools.wraps(choose)(lambda response, unused=None: choose(response, "not-executed")))
    assert [shop.post(), shop.post()] == ["201", "201"]
