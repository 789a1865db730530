"""The contract jsonrpc, with a response that the backend records in its transaction."""
import gzip

import psycopg2
import psycopg2.extras
import pytest

from harness.client import request
from harness.postgres import postgres
from harness.service import Service

pytestmark = pytest.mark.postgres_only

ANSWER = b'{"result":"%s","id":%%d}' % (b"x" * 300000)


class Packing(Service):
    def _charge(self, request):
        database = psycopg2.connect(host=self.server.dir, port=self.server.port, user="service", dbname="postgres")
        fields = psycopg2.extras.Json({"Content-Type": "application/json", "Content-Encoding": "gzip"})
        database.cursor().execute(f"SELECT {self.schema}.finish(%s, 200, %s, %s)",
                                  [request.header("Idempotency-Claim")[0], fields, gzip.compress(ANSWER % 0)])
        database.commit()
        database.close()


@pytest.fixture
def service():
    backend = Packing(postgres())
    yield backend
    backend.close()


def test_the_first_client_gets_a_long_record_whole_and_under_its_own_id(nginx, service):
    gateway = service.behind(nginx(f"""location / {{
        idempotency keys; idempotency_contract jsonrpc; idempotency_key body=/params/key;
        proxy_set_header Idempotency-Claim $idempotency_claim; proxy_pass http://127.0.0.1:{service.port}; }}"""))
    for version in (1, 2):
        for number in (1, 22):
            call = b'{"method":"tools/call","params":{"key":"k%d"},"id":%d}' % (version, number)
            response = request(gateway, "/mcp?finish=200", body=call, version=version)
            assert response.body == ANSWER % number and response.replayed == (number == 22)
    assert service.count() == 2 and not service.errors
