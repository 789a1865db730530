"""The guards of Django and Flask among other guards, decorators and permission checks."""

import functools
import http
import types

import django.test
import flask
import pytest
import sqlalchemy
import werkzeug.exceptions
from asgiref.sync import async_to_sync
from django.contrib.auth.decorators import user_passes_test
from django.contrib.auth.mixins import LoginRequiredMixin, UserPassesTestMixin
from django.core.exceptions import ImproperlyConfigured
from django.http import HttpResponse, HttpResponseRedirect
from django.utils.decorators import method_decorator
from django.views import View
from sqlalchemy import orm

import idem_middleware.django
import idem_middleware.flask
from tools import list_codes, refuses

CLICKS = {"contract": "double-submit", "window": "1h"}


def only(*frameworks):
    return pytest.mark.parametrize("framework", frameworks)


def make_request(**headers):
    request = django.test.RequestFactory().post("/", {"item": "7"}, headers=headers)
    request.user = types.SimpleNamespace(pk=7, is_authenticated=True)
    return request


def call_twice(view, **headers):
    responses = [view(make_request(**headers)) for _ in range(2)]
    return [(response.status_code, "Idempotent-Replayed" in response) for response in responses]


@pytest.fixture
def idempotent(cleanup):
    """Django's decorator, on an empty store."""
    cleanup.enter_context(django.test.override_settings(IDEM={"store": "memory:"}))
    cleanup.callback(idem_middleware.django.get_idem().close)
    return idem_middleware.django.idempotent


# ---- a guard within a guard ----


@pytest.mark.parametrize("headers", [{}, {"Idempotency-Key": "1"}])
@pytest.mark.parametrize("outer", [False, True])
def test_djangos_inner_guard_works_unless_the_outer_has_a_key(idempotent, headers, outer):
    view = idempotent(**CLICKS, transaction=outer)(lambda request: HttpResponse(status=201))
    assert call_twice(idempotent(required=False, transaction=outer)(view), **headers) == [(201, False), (201, True)]


def test_an_asynchronous_inner_guard_works_too(idempotent):
    @idempotent(required=False)
    @idempotent(**CLICKS)
    async def view(request):
        return HttpResponse(status=201)

    assert call_twice(async_to_sync(view)) == [(201, False), (201, True)]


@pytest.mark.parametrize("options", [{}, {"key": lambda request: None}])
def test_an_inner_guard_requires_no_key_that_the_outer_has_waived(idempotent, options):
    view = idempotent(**options)(lambda request: HttpResponse(status=201))
    assert call_twice(idempotent(required=False)(view)) == [(201, False), (201, False)]
    assert "option-ignored" in list_codes()


@only("flask")
def test_an_inner_guard_needs_no_store_that_the_outer_has_waived(open_shop):
    shop = open_shop("unix:/nonexistent/redis", store_error="pass")
    shop.work = idem_middleware.flask.idempotent(user=lambda: "alice")(shop.respond)
    assert shop.post() == "201"


def test_an_inner_guard_of_other_methods_passes(idempotent):
    view = idempotent(methods=["PUT"])(lambda request: HttpResponse(status=201))
    assert call_twice(idempotent(required=False)(view)) == [(201, False), (201, False)]


@only("flask")
@pytest.mark.parametrize("outer", [False, True])
@pytest.mark.parametrize("inner", [False, True])
def test_flasks_inner_guard_works_if_the_outer_has_no_key(open_shop, cleanup, outer, inner):
    engine = sqlalchemy.create_engine("sqlite://")
    cleanup.callback(engine.dispose)
    session = orm.scoped_session(orm.sessionmaker(engine))
    cleanup.callback(session.remove)
    session.execute(sqlalchemy.text("CREATE TABLE orders (id int)"))

    @idem_middleware.flask.idempotent(**CLICKS, user=lambda: "alice", transaction=session if inner else None)
    def order():
        session.execute(sqlalchemy.text("INSERT INTO orders VALUES (1)"))
        if not inner and not outer:
            session.commit()
        return {}, 201

    shop = open_shop(required=False, transaction=session if outer else None)
    shop.work = order
    assert [shop.post(key=None), shop.post(key=None)] == ["201", "201 replayed"]
    session.rollback()
    assert session.scalar(sqlalchemy.text("SELECT count(*) FROM orders")) == 1


# ---- decorators above Flask's guard ----


def decorate_route(shop, take_result):
    (endpoint,) = shop.app.view_functions.keys() - {"static"}
    view = shop.app.view_functions[endpoint]
    shop.app.view_functions[endpoint] = lambda: take_result(view())


@only("flask")
def test_a_decorator_above_the_guard_gets_the_views_own_result(open_shop):
    shop = open_shop()
    shop.app.testing = True
    shop.work = lambda: types.SimpleNamespace(name="Ada", password_hash="secret", status_code="active")
    decorate_route(shop, lambda user: (user.name, 201))
    answers = [shop.request(), shop.request()]
    assert [(str(answer), answer.body) for answer in answers] == [("201", b"Ada"), ("201 replayed", b"Ada")]
    assert shop.post(key=None) == "400 key-missing"


@only("flask")
@pytest.mark.parametrize("refuse", [lambda: ("", 400), lambda: flask.abort(400)])
def test_a_decorator_that_answers_any_error_with_400_denies_no_replay(open_shop, refuse):
    def wrap_in_envelope(result):
        try:
            return flask.jsonify(data=result)
        except TypeError:
            return refuse()

    shop = open_shop()
    shop.work = dict
    decorate_route(shop, wrap_in_envelope)
    assert [shop.post(), shop.post()] == ["200", "200 replayed"]


@only("flask")
@pytest.mark.parametrize("result", [{}, [], "done", b"done", ({}, 201), (flask.Response(), 201)])
def test_a_decorator_can_change_the_response_that_it_makes(open_shop, result):
    shop = open_shop()
    shop.work = lambda: result
    decorate_route(shop, lambda result: flask.make_response(flask.make_response(result), 202))
    assert ([shop.post(), shop.post()], list_codes()) == (["202", "202 replayed"], [])


@only("flask")
def test_a_filter_above_the_guard_hides_a_field(open_shop):
    shop = open_shop()
    shop.work = lambda: {"name": "Ada", "secret": "1"}
    decorate_route(shop, lambda user: {"name": user["name"]} if isinstance(user, dict) else user)
    assert ([shop.request().body, shop.request().body], list_codes()) == ([b'{"name":"Ada"}\n'] * 2, [])


@only("flask")
@pytest.mark.expects_warning("wrong-form")
def test_a_decorator_that_takes_data_for_a_response_is_told_the_cure(open_shop):
    shop = open_shop()
    shop.work = dict
    decorate_route(shop, lambda result: result.headers)
    assert shop.post() == "500" and "wrong-form" in list_codes()


@only("flask")
@pytest.mark.parametrize(
    ("is_decorated", "work", "codes"), [(True, dict, ["check-skipped"]), (True, flask.Response, []), (False, dict, [])]
)
def test_a_transaction_warns_of_a_decorator_that_might_filter_its_data(open_shop, is_decorated, work, codes):
    shop = open_shop(transaction=orm.scoped_session(orm.sessionmaker()))
    shop.work = work
    if is_decorated:
        decorate_route(shop, lambda result: result)
    assert (shop.post(), list_codes()) == ("200", codes)


@only("flask")
def test_a_decorator_above_the_guard_can_deny_a_replay(open_shop):
    shop = open_shop()
    decorate_route(shop, lambda result: flask.abort(403) if "X-Banned" in flask.request.headers else result)
    assert [shop.post(), shop.post(headers={"X-Banned": "1"})] == ["201", "403"]


@only("flask")
@pytest.mark.parametrize(
    ("result", "retry"),
    [
        ({}, "429 replayed"),
        (({}, ""), "429 replayed"),
        (({}, {"X-Order": "7"}), "429 replayed"),
        ((flask.Response(status=429), 201), "429 replayed"),
        (({}, http.HTTPStatus.TOO_MANY_REQUESTS), "429"),
        (({}, "429 Slow Down", {}), "429"),
        ((flask.Response(status=429), {"X-Order": "7"}), "429"),
        (werkzeug.exceptions.TooManyRequests(), "429"),
    ],
)
def test_only_the_views_own_429_releases_its_key(open_shop, result, retry):
    shop = open_shop()
    shop.work = lambda: result
    decorate_route(shop, lambda result: ("", 429))
    assert [shop.post(), shop.post()] == ["429", retry]


# ---- Django's permission mixins ----


class Order(View):
    def test_func(self):
        return True

    def post(self, request):
        return HttpResponse(status=201)


class OwnCheck(View):
    def dispatch(self, request):
        return super().dispatch(request)


@method_decorator(user_passes_test(bool), name="post")
class CheckOnPost(Order):
    pass


@method_decorator(user_passes_test(bool), name="dispatch")
class CheckOnDispatch(Order):
    pass


def guard_method(name, guard, mixin):
    return method_decorator(guard, name=name)(type("Guarded", (mixin, Order), {"test_func": Order.test_func})).as_view()


def guard_own_dispatch(guard, mixin):
    class Guarded(mixin, Order):
        test_func = Order.test_func

        @guard
        def dispatch(self, request):
            return super().dispatch(request)

    return Guarded.as_view()


def guard_as_view(guard, mixin):
    return guard(type("Guarded", (mixin, Order), {"test_func": Order.test_func}).as_view())


def guard_base_class(guard, mixin):
    base = method_decorator(guard, name="dispatch")(type("Base", (Order,), {}))
    return type("Guarded", (mixin, base), {"test_func": Order.test_func}).as_view()


@pytest.mark.parametrize(
    ("place", "mixin", "codes"),
    [
        (functools.partial(guard_method, "dispatch"), UserPassesTestMixin, ["check-after-guard"]),
        (functools.partial(guard_method, "dispatch"), CheckOnPost, ["check-skipped"]),
        (guard_as_view, CheckOnDispatch, ["check-skipped"]),
        (functools.partial(guard_method, "dispatch"), LoginRequiredMixin, []),
        (guard_as_view, OwnCheck, ["check-skipped"]),
        (guard_own_dispatch, UserPassesTestMixin, ["check-after-guard"]),
        (guard_as_view, UserPassesTestMixin, ["check-after-guard"]),
        (functools.partial(guard_method, "post"), UserPassesTestMixin, []),
        (guard_base_class, UserPassesTestMixin, []),
        (guard_as_view, LoginRequiredMixin, []),
    ],
)
def test_a_guard_around_a_permission_check_warns(idempotent, place, mixin, codes):
    assert call_twice(place(idempotent(), mixin), idempotency_key="1") == [(201, False), (201, True)]
    assert list_codes() == codes


# ---- Django's tools for tests ----


def test_a_replayed_redirect_passes_assert_redirects(idempotent):
    view = idempotent()(lambda request: HttpResponseRedirect(f"/items/{request.POST['item']}"))
    for _ in range(2):
        response = view(make_request(idempotency_key="1"))
        django.test.SimpleTestCase().assertRedirects(response, "/items/7", fetch_redirect_response=False)
    assert "Idempotent-Replayed" in response


def test_a_shared_store_refuses_a_request_that_has_passed_no_middleware(idempotent):
    view = idempotent()(lambda request: HttpResponse())
    with django.test.override_settings(IDEM={"store": "redis://127.0.0.1:1"}), refuses("Client instead", ImproperlyConfigured):
        view(make_request(idempotency_key="1"))
