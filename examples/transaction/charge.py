"""A backend that records its response in the transaction of its work. Its argument is the port."""
import http.server
import json
import sys

import psycopg2  # type: ignore


class Charges(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        amount = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["amount"]
        try:
            self.answer(201, self.charge(amount))
        except psycopg2.Error as error:
            self.log_error("%s", error)
            self.answer(500, b"")  # the gateway checks for a record

    def charge(self, amount: int) -> bytes:
        database = psycopg2.connect("")  # reads PGHOST, PGUSER and so on
        try:
            with database, database.cursor() as sql:  # commits, or rolls back on an exception
                sql.execute("INSERT INTO charges (amount) VALUES (%s) RETURNING id", [amount])
                body = json.dumps({"id": sql.fetchone()[0], "amount": amount}).encode()
                sql.execute("SELECT idem.finish(%s, 201, %s, %s)",
                            [self.headers["Idempotency-Claim"], '{"Content-Type": "application/json"}', body])
            return body
        finally:
            database.close()

    def answer(self, status: int, body: bytes) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Charges).serve_forever()
