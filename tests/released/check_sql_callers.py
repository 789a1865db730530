"""A service that calls idem.finish() gets the results that it got from the release, on the release's schema and on today's of that version."""
import contextlib
import functools

import psycopg2
import pytest

from gateways import RELEASE, create_schema, gateway, init_schema
from harness.client import request
from harness.gateway import settle
from harness.postgres import postgres
from harness.tally import Tally

# "old": the release's own schema. Otherwise today's idem init creates that version.
SCHEMAS = ["old", 2, 3]
FINISH = "SELECT finish(%(claim)s, 201, '{{}}', {})".format
# What each handler does between its INSERT and its COMMIT; a number is a pause in seconds.
HANDLERS = {
    "bytea": [FINISH(r"'\xff00'::bytea")],
    "text": [FINISH("'paid'")],
    "null": [FINISH("NULL")],
    "escaped_text": [FINISH(r"'C:\\new'")],
    # As with most drivers, the server chooses the parameter's type.
    "untyped_binary": ["PREPARE record AS " + FINISH("$1"), r"EXECUTE record('\377\000')"],
    "empty_claim": ["SELECT finish('', 201, '{}', 'paid')"],
    "slow_commit": [FINISH("'paid'"), 3],
    "no_finish": [],
}


class Service(Tally):
    def __init__(self, schema, steps):
        super().__init__()
        self.schema, self.steps, self.ends = schema, steps, []

    def _answer(self, connection, request, number):
        with contextlib.closing(psycopg2.connect(host=postgres().dir, port=postgres().port, user="service", dbname="postgres",
                                                 options=f"-c search_path={self.schema}")) as database:
            try:
                for step in ["CREATE TEMP TABLE charges (); INSERT INTO charges DEFAULT VALUES", *self.steps]:
                    if isinstance(step, str):
                        database.cursor().execute(step, {"claim": request.header("Idempotency-Claim")[0]})
                    else:
                        settle(step)
                database.commit()
                self.ends.append("committed")
            except psycopg2.Error as error:
                self.ends.append(error.pgcode)
        return super()._answer(connection, request, number)


@functools.cache
def observe(handler, gateway_age, version, directory):
    """What a client gets for three tries, and how the service's transactions end."""
    schema = init_schema("--schema-version", str(version)) if gateway_age == "new" and version != "old" else create_schema("old", 2 if version == 2 else None)
    directives = "idempotency_in_doubt retry; proxy_set_header Idempotency-Claim $idempotency_claim;"
    with (contextlib.closing(Service(schema, HANDLERS[handler])) as service,
          gateway(gateway_age, directory, postgres().uri(schema), service, directives) as front):
        tries = [request(front, f"/?status={500 if handler == 'no_finish' else 200}", "key") for _ in range(3)]
    return [(each.status, each.body, each.replayed) for each in tries], service.ends


@pytest.mark.parametrize("schema", SCHEMAS, ids="schema_{}".format)
@pytest.mark.parametrize("handler", HANDLERS)
def test_a_handler_gets_the_same_results(handler, schema, tmp_path_factory):
    directory = tmp_path_factory.getbasetemp()
    assert observe(handler, "new", schema, directory) == observe(handler, "old", 2 if RELEASE != "0.1.0" and schema == 2 else "old", directory)


def test_idem_init_creates_the_schema_of_the_release_by_default():
    assert postgres().sql(f"SELECT {init_schema()}.schema_version() = {create_schema('old')}.schema_version()") == "t"


def test_the_release_records_what_these_handlers_finish(tmp_path_factory):
    tries, ends = observe("bytea", "old", "old", tmp_path_factory.getbasetemp())
    assert (tries[-1], ends) == ((201, b"\xff\0", True), ["committed"])
