"""tenant=claim: finds a tenant wherever Idem's own check does, also by the pointer that its warning names."""
import pytest

from harness.client import request
from harness.outcomes import describe
from harness.served import Served
from harness.tokens import ISSUER, Signer, bearer, publish

pytestmark = pytest.mark.disk_only

SIGNER = Signer("HS256")
# Each value of tenant=claim: has a function that makes the claims for a tenant.
CLAIMS = [
    ("/org_id", lambda tenant: {"org_id": tenant}),
    ("/o/id", lambda tenant: {"o": {"id": tenant}}),
    ("o", lambda tenant: {"o": {"id": tenant}}),
    ("/app/shop", lambda tenant: {"app": {"shop": tenant}}),
    ("organization", lambda tenant: {"organization": [tenant]}),
    ("organization", lambda tenant: {"organization": {tenant: {"id": "1"}}}),
    ("/organization", lambda tenant: {"organization": {tenant: {}}}),
]


@pytest.fixture
def gateway(tally, tmp_path):
    oidc = f"oidc {ISSUER} audience=payments keys={publish(tmp_path / 'jwks.json', SIGNER.jwk)}"
    routes = [f'route POST /{number} caller="{oidc} tenant=claim:{name}"' for number, (name, _) in enumerate(CLAIMS)]
    config = tmp_path / "idem.conf"
    config.write_text("\n".join([f"upstream http://127.0.0.1:{tally.port}", f"caller {oidc}", *routes, ""]))
    with Served(tmp_path, "--config", str(config), scope=None) as running:
        yield running


def send(gateway, number, claims):
    return describe(request(gateway, f"/{number}", f"invoice-{number}", headers=bearer(SIGNER.token(**claims))))


def test_each_tenant_has_its_own_keys_and_an_ambiguous_one_is_refused(gateway):
    for number, (name, make) in enumerate(CLAIMS):
        assert [send(gateway, number, make(tenant)) for tenant in "aba"] == ["200", "200", "200 replayed"], name
    for several in ["a", "b"], {"a": {}, "b": {}}:
        assert send(gateway, len(CLAIMS) - 1, {"organization": several}).startswith("401")
