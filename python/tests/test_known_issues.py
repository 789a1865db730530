"""Each test shows a fault that the manual lists, and the way around it."""

import django.test
import pytest
from django.contrib.auth.models import User
from django.http import HttpResponse
from rest_framework import permissions, response, views
from rest_framework.test import APIRequestFactory, force_authenticate

from idem_middleware.django import get_idem, idempotent
from tools import by_order


@pytest.mark.parametrize(("key", "second_parcel"), [(lambda order: order, "north"), (lambda tenant, order: (tenant, order), "south")])
def test_tenants_share_a_jobs_result_unless_its_key_names_the_tenant(idem, queue, key, second_parcel):
    ship = idem.once(queue, key=key, input=by_order)(lambda tenant, order: tenant)
    assert [ship("north", 1), ship("south", 1)] == ["north", second_parcel]


@pytest.mark.parametrize(("checks_first", "status"), [(False, 200), (True, 403)])
def test_a_replay_skips_a_permission_check_inside_the_guard(cleanup, checks_first, status):
    cleanup.enter_context(django.test.override_settings(IDEM={"store": "memory:"}))
    cleanup.callback(get_idem().close)
    alice = User(pk=7)
    members = [alice]

    class IsMember(permissions.BasePermission):
        def has_object_permission(self, request, view, team):
            return request.user in team

    class Team(views.APIView):
        permission_classes = (IsMember,)

        def put(self, request):
            if checks_first:
                self.check_object_permissions(request, members)
            return self.update(request)

        @idempotent()
        def update(self, request):
            self.check_object_permissions(request, members)
            return response.Response("the team's secrets")

    def update():
        request = APIRequestFactory().put("/", HTTP_IDEMPOTENCY_KEY="1")
        force_authenticate(request, alice)
        return Team.as_view()(request).status_code

    assert update() == 200
    members.clear()
    assert update() == status


@pytest.mark.parametrize(("former_id", "answer"), [("pk", "alice"), ("account", "bob")])
def test_a_former_user_that_is_not_the_old_function_replays_another_users_response(cleanup, former_id, answer):
    cleanup.enter_context(django.test.override_settings(IDEM={"store": "memory:"}))
    cleanup.callback(get_idem().close)
    alice, bob = User(pk=1, username="alice"), User(pk=7, username="bob")
    alice.account, bob.account = 7, 8

    def order(person, **options):
        request = django.test.RequestFactory().post("/", HTTP_IDEMPOTENCY_KEY="1")
        request.user = person
        return idempotent(**options)(lambda request: HttpResponse(request.user.username))(request).content.decode()

    assert order(alice, user=lambda request: request.user.account) == "alice"
    assert order(bob, user=lambda request: request.user.username, former_user=lambda request: getattr(request.user, former_id)) == answer
