"""The recipe for tenants in docs/packages/django.md, with django-tenants on PostgreSQL."""

import json

import pytest

from django_project import RECIPES, Project

pytestmark = pytest.mark.release

SETTINGS = """
DATABASES["default"]["ENGINE"] = "django_tenants.postgresql_backend"
DATABASE_ROUTERS = ["django_tenants.routers.TenantSyncRouter"]
SHARED_APPS = INSTALLED_APPS = ["django_tenants", *INSTALLED_APPS]
TENANT_APPS = ["django.contrib.contenttypes", "django.contrib.auth", "django.contrib.sessions"]
TENANT_MODEL, TENANT_DOMAIN_MODEL = "shop.Tenant", "shop.Domain"
MIDDLEWARE = ["django_tenants.middleware.main.TenantMainMiddleware", *MIDDLEWARE]
ALLOWED_HOSTS = [".test"]
"""
MODELS = """
from django_tenants.models import DomainMixin, TenantMixin
class Tenant(TenantMixin): pass
class Domain(DomainMixin): pass
"""
SEND_PARCEL = """
import uuid
from asgiref.sync import sync_to_async
from django.contrib.auth.models import Group
def send_parcel(order_id): return Group.objects.create(name=uuid.uuid4().hex).name
urlpatterns += [path("ship/<int:order_id>", ship_order)]
"""
# Each tenant's user 1 ships order 1 with a key, repeats that, and then tries another key.
CUSTOMERS = """
import json, shop.wsgi
from django.contrib.auth.models import Group, User
from django.test import Client
from django_tenants.utils import schema_context
from shop.models import Domain, Tenant

def shop_at(name):
    with schema_context("public"):
        tenant = Tenant(schema_name=name)
        tenant.save(verbosity=0)
        Domain.objects.create(tenant=tenant, domain=f"{name}.test")
    with schema_context(name):
        client = Client(headers={"Host": f"{name}.test"})
        client.force_login(User.objects.create(pk=1))
    answers = [client.post("/ship/1", headers={"Idempotency-Key": key}).json()["parcel"] for key in "aab"]
    with schema_context(name):
        return answers, [group.name for group in Group.objects.all()]

print(json.dumps([shop_at("north"), shop_at("south")]))
"""


def make_asynchronous(recipe):
    recipe = recipe.replace("\ndef ", "\nasync def ").replace("return send_parcel(", "return await sync_to_async(send_parcel)(")
    return recipe.replace("= ship(", "= await ship(")


@pytest.mark.parametrize("adapt", [str, make_asynchronous], ids=["def", "async_def"])
def test_tenants_with_equal_ids_get_their_own_results(tmp_path, adapt):
    project = Project(tmp_path, "django")
    project.use_postgres()
    project.add("settings", SETTINGS)
    project.add("models", MODELS)
    project.add("urls", adapt(RECIPES["django-tenants"]), SEND_PARCEL)
    project.manage("makemigrations", "shop")
    project.manage("migrate_schemas", "--shared")
    north, south = json.loads(project.run("-c", CUSTOMERS).splitlines()[-1])
    for answers, parcels in north, south:
        assert len(parcels) == 1 and answers == parcels * 3


# The public schema writes the same record as a version that knows no tenants.
SHARED_KEYS = """
import json, shop.wsgi
from django_tenants.utils import schema_context
from idem_middleware import Idem, IdemError

ship = Idem("memory:").once("ship", key=lambda key: key, input=lambda: "parcel", ttl="1d")(lambda key, schema: schema)

def call(schema, key):
    try:
        with schema_context(schema):
            return ship(key, schema)
    except IdemError as error:
        return str(error)

print(json.dumps({
    "tenants": [call("north", 1), call("north", 1), call("south", 1)],
    "older": [call("public", 2), call("north", 2)],
    "named": [call("north", ("north", 3)), call("public", ("north", 3))],
}))
"""


def test_a_tenant_does_not_get_the_result_of_another_tenants_job(tmp_path):
    project = Project(tmp_path, "django")
    project.use_postgres()
    project.add("settings", SETTINGS)
    project.add("models", MODELS)
    results = json.loads(project.run("-c", SHARED_KEYS).splitlines()[0])
    refusal = results["tenants"].pop()
    assert refusal.startswith("key-reused") and "tenants" in refusal and 'schema_context("public")' in refusal
    assert results == {"tenants": ["north", "north"], "older": ["public", "public"], "named": ["north", "north"]}
