"""The manual's recipe for REST framework's update() checks an object's permissions before a replay."""

import pathlib
import runpy

import django.test
import pytest
from django.contrib.auth.models import User
from rest_framework import permissions, serializers, viewsets
from rest_framework.test import APIRequestFactory, force_authenticate

from idem_middleware.django import get_idem, idempotent

find_recipe = runpy.run_path(str(pathlib.Path(__file__).resolve().parents[2] / "tests/e2e/harness/manual.py"))["find_recipe"]


class IsMember(permissions.BasePermission):
    def has_object_permission(self, request, view, members):
        return request.user in members


class Team(serializers.Serializer):
    def update(self, members, data):
        return members


@pytest.mark.parametrize("method", ["PUT", "PATCH"])
def test_an_update_is_not_replayed_to_a_user_who_has_lost_access(cleanup, method):
    cleanup.enter_context(django.test.override_settings(IDEM={"store": "memory:"}))
    cleanup.callback(get_idem().close)
    recipe = {"idempotent": idempotent}
    exec(find_recipe("python", "rest-update"), recipe)
    alice = User(pk=7)
    members = [alice]

    class Teams(recipe["UpdateOnceMixin"], viewsets.ModelViewSet):
        serializer_class, permission_classes = Team, [IsMember]

        def get_object(self):
            self.check_object_permissions(self.request, members)
            return members

    def update():
        request = APIRequestFactory().generic(method, "/", HTTP_IDEMPOTENCY_KEY="1")
        force_authenticate(request, alice)
        response = Teams.as_view({"put": "update", "patch": "partial_update"})(request)
        return response.status_code, "Idempotent-Replayed" in response

    assert [update(), update()] == [(200, False), (200, True)]
    members.clear()
    assert update() == (403, False)
