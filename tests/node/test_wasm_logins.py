"""WebAssembly trusts the servers that the addon trusts, and logs in where the addon does."""
import json

import pytest

from harness.hosted import WORKS
from harness.logins import make_keys, start_postgres, start_redis
from harness.node import WASM
from jobs import consume

pytestmark = pytest.mark.release


@pytest.fixture(scope="module")
def keys():
    with make_keys() as directory:
        yield directory


def try_uris(uris, **environment):
    """Returns WORKS for each URI, or all that Idem has said."""
    return consume("memory:", """
      const said = [], results = [];
      diagnostics_channel.subscribe("idem:warning", ({ message }) => said.push(message));
      for (const uri of JSON.parse(process.env.URIS)) {
        said.length = 0;
        const other = createIdem({ store: uri + "&timeout=20s", ttl: "1d" });
        const use = () => other.once({ scope: "logins", key: "k" }, () => process.env.WORKS);
        results.push(await other.start().then(use).finally(() => other.close()).catch((error) => said + util.inspect(error)));
      }
      return results;""", URIS=json.dumps(list(uris)), WORKS=WORKS, NODE_TLS_REJECT_UNAUTHORIZED="0", **environment)


def check(expected, like_addon=True, **environment):
    results = try_uris(expected, **WASM, **environment)
    assert not {uri: result for (uri, words), result in zip(expected.items(), results, strict=True) if words not in result or "s3cret" in result}
    if like_addon:
        assert [result == WORKS for result in try_uris(expected, **environment)] == [result == WORKS for result in results]


def test_redis(keys, request):
    logins, without_file = start_redis(keys, request)
    check(logins)
    check({without_file: WORKS}, SSL_CERT_FILE=f"{keys}/localhost")


def test_postgres(keys, request):
    logins, uri = start_postgres(keys, request)
    check(logins, HOME=keys)
    check({uri("sslrootcert=system"): "certificate verify failed",
           uri("service=shop"): '"service" needs the addon',
           uri("gssencmode=require"): "gssencmode must be one of disable, prefer"}, like_addon=False)
    check({uri("sslmode=require"): "PGSERVICE needs the addon"}, like_addon=False, PGSERVICE="shop")


def test_an_untrusted_certificate_gets_only_the_cure_that_works(keys, request):
    """Node adds its own advice to the error."""
    _, without_file = start_redis(keys, request)
    said, = try_uris([without_file], **WASM)
    assert "set ca=FILE" in said and "--use-system-ca" not in said, said
