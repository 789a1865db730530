"""The manual's recipe for a view whose dispatch() checks something that the view changes."""

import pathlib
import runpy
import types

import django.test
import pytest
from django.contrib.auth.mixins import PermissionRequiredMixin
from django.core.exceptions import PermissionDenied
from django.http import HttpResponseRedirect
from django.views import View

from idem_middleware.django import get_idem, idempotent
from tools import list_codes

find_recipe = runpy.run_path(str(pathlib.Path(__file__).resolve().parents[2] / "tests/e2e/harness/manual.py"))["find_recipe"]
THANKS, BASKET = "/thanks/", "/basket/"


class LibraryCheckout(View):
    def dispatch(self, request):
        return super().dispatch(request) if request.user.basket else HttpResponseRedirect(BASKET)

    def post(self, request):
        request.user.orders.append(request.user.basket.pop())
        return HttpResponseRedirect(THANKS)


@pytest.fixture
def recipe(cleanup):
    cleanup.enter_context(django.test.override_settings(IDEM={"store": "memory:"}))
    cleanup.callback(get_idem().close)
    names = {"idempotent": idempotent, "PermissionRequiredMixin": PermissionRequiredMixin, "LibraryCheckout": LibraryCheckout}
    exec(find_recipe("python", "django-dispatch"), names)
    return names


@pytest.fixture
def buyer():
    buyer = types.SimpleNamespace(pk=7, is_authenticated=True, is_banned=False, basket=[], orders=[])
    buyer.has_perms = lambda permissions: not buyer.is_banned
    return buyer


def order(view_class, buyer):
    request = django.test.RequestFactory().post("/", headers={"Idempotency-Key": "order-1"})
    request.user = buyer
    return view_class.as_view()(request).url


def test_a_retry_gets_its_order_although_the_basket_is_empty_unless_the_buyer_is_banned(recipe, buyer):
    assert order(recipe["Checkout"], buyer) == BASKET
    buyer.basket.append("book")
    assert [order(recipe["Checkout"], buyer) for _ in range(2)] == [THANKS, THANKS]
    assert (buyer.orders, list_codes()) == (["book"], [])
    buyer.is_banned = True
    with pytest.raises(PermissionDenied):
        order(recipe["Checkout"], buyer)


def test_the_recipe_does_not_silence_a_permission_check_after_its_guard(recipe, buyer):
    class Swapped(recipe["OnceMixin"], PermissionRequiredMixin, LibraryCheckout):
        permission_required = "shop.add_order"

    order(Swapped, buyer)
    assert list_codes() == ["check-after-guard"]
