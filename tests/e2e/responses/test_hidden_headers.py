"""idempotency_hide_header with a record that the backend has written itself."""
import contextlib
import http.server
import threading

import psycopg2
import pytest

from harness.client import request
from harness.ports import free_port
from harness.postgres import postgres
from harness.stores import schema

pytestmark = pytest.mark.postgres_only


@pytest.fixture
def service():
    """Records two headers, and answers with other values and the status in its path."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            with contextlib.closing(psycopg2.connect(host=postgres().host, port=postgres().port, user="service", dbname="postgres")) as db:
                db.cursor().execute(f"SELECT {self.headers['Schema']}.finish(%s, 201, %s, 'paid')", [
                    self.headers["Idempotency-Claim"], '{"Set-Cookie": "recorded", "X-Cors": "recorded", "Content-Type": "text/x-paid"}'])
                db.commit()
            self.send_response(int(self.path[1:]))
            for name in ("Set-Cookie", "X-Cors", "X-Late"):
                self.send_header(name, "answered")
            self.send_header("Content-Length", "0")
            self.end_headers()

    with http.server.HTTPServer(("127.0.0.1", free_port()), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server.server_port
        server.shutdown()


@pytest.mark.parametrize("status, cookies", [(201, ["answered"]), (500, [])])
def test_only_the_first_client_gets_hidden_headers_and_from_the_answer(nginx, service, key, status, cookies):
    gateway = nginx(f"""location / {{
        idempotency keys; idempotency_hide_header Set-Cookie X-Cors Content-Type; proxy_hide_header X-Cors;
        proxy_set_header Idempotency-Claim $idempotency_claim; proxy_pass http://127.0.0.1:{service};
        proxy_set_header Schema $http_schema; }}""")
    first, again = (request(gateway, f"/{status}", key, headers=[("Schema", schema(gateway.dir))]) for _ in range(2))
    assert (first.all("Set-Cookie"), again.all("Set-Cookie"), again.replayed) == (cookies, [], True)
    for response in (first, again):
        assert (response.status, response.body, response.get("Content-Type")) == (201, b"paid", "text/x-paid")
        assert response.all("X-Cors") == response.all("X-Late") == []
