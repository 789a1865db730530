"""Answers of real frameworks that a list of statuses is apt to misjudge."""
import urllib.parse

import pytest

from harness.apps import cookies
from harness.client import request
from harness.outcomes import problem

pytestmark = pytest.mark.sweep


@pytest.fixture
def behind_idem(nginx, application):
    return lambda name: nginx(f"location / {{ idempotency keys; proxy_pass http://127.0.0.1:{application(name).port}; }}")


def test_a_time_out_of_express_charges_once(behind_idem, key):
    gateway = behind_idem("timeout_express.js")
    assert request(gateway, "/charges", key).status == 503
    assert problem(request(gateway, "/charges", key)) == "outcome-unknown"
    assert request(gateway, "/count", method="GET", body=None).body == b"1"


def test_a_client_follows_the_redirect_of_fastapi_and_corrects_its_item(behind_idem, key):
    gateway = behind_idem("redirect_fastapi.py")
    answers = [request(gateway, target, key, body=b'{"amount": %s}' % amount, headers=[("Content-Type", "application/json")])
               for target, amount in (("/items", b'"ten"'), ("/items/", b'"ten"'), ("/items/", b"10"), ("/items/", b"10"))]
    assert [(answer.status, answer.replayed) for answer in answers] == [(307, False), (422, False), (201, False), (201, True)]


@pytest.mark.parametrize("name,field,bad_token,bad_form", [("form_django.py", "csrfmiddlewaretoken", 403, 200),
                                                           ("form_rails.rb", "authenticity_token", 422, 422)])
def test_a_form_succeeds_once_after_a_stale_token_and_a_correction(behind_idem, key, name, field, bad_token, bad_form):
    gateway = behind_idem(name)
    page = request(gateway, "/orders", method="GET", body=None)
    answers = [request(gateway, "/orders", key, body=urllib.parse.urlencode({field: token, "amount": amount}).encode(),
                       headers=[*cookies(page), ("Content-Type", "application/x-www-form-urlencoded")])
               for token, amount in (("stale", "ten"), (page.body, "ten"), (page.body, 10), (page.body, 10), (page.body, 11))]
    assert [problem(answer) or answer.status for answer in answers] == [bad_token, bad_form, 201, 201, "key-reused"]
    assert [answer.replayed for answer in answers] == [False, False, False, True, False]
