"""A browser runs a replayed page's script only if the policy has the page's nonce. This needs Django 6."""

import django.conf
import django.test
import pytest
from django.middleware.csp import get_nonce
from django.utils.csp import CSP


@pytest.mark.parametrize("framework", ["django"])
@pytest.mark.parametrize("name", ["Content-Security-Policy", "Content-Security-Policy-Report-Only"])
def test_the_policy_of_a_replayed_page_allows_its_nonce(open_shop, cleanup, name):
    policy = {"script-src": [CSP.SELF, CSP.NONCE]}
    names = [*django.conf.settings.MIDDLEWARE, "django.middleware.csp.ContentSecurityPolicyMiddleware"]
    cleanup.enter_context(django.test.override_settings(MIDDLEWARE=names, SECURE_CSP=policy, SECURE_CSP_REPORT_ONLY=policy))
    shop = open_shop()
    shop.work_with = lambda request: shop.respond(body=str(get_nonce(request)))
    shop.request()
    replay = shop.request()
    assert (str(replay), replay.list_values(name)) == ("201 replayed", [f"script-src 'self' 'nonce-{replay.body.decode()}'"])
