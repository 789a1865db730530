"""Calls finish() on Django's connection, and checks that Django sees the statement. Usage: finish_in_django.py DATABASE-AS-JSON"""

import json
import sys

from django.conf import settings
from django.db import DataError, connection, transaction
from django.test.utils import CaptureQueriesContext
from idem_transaction import finish

settings.configure(DATABASES={"default": json.loads(sys.argv[1])})
wrapped = []


def note(proceed, statement, *rest):
    wrapped.append(statement)
    return proceed(statement, *rest)


def find_error(claim):
    try:
        finish(connection, claim, 201, {}, b"paid")
    except Exception as error:
        return error
    return None


with transaction.atomic():
    with CaptureQueriesContext(connection) as logged, connection.execute_wrapper(note):
        assert find_error(None) is None
    assert [".finish(" in each for each in (*wrapped, *(query["sql"] for query in logged))] == [True, True]

    with connection.cursor() as cursor:
        cursor.execute("SELECT count(*) FROM pg_prepared_statements WHERE statement LIKE '%' || '.fin' || 'ish(%'")
        assert cursor.fetchone() == (0,)

    assert type(find_error("forged")).__module__ == DataError.__module__
    transaction.set_rollback(True)
    assert isinstance(find_error(None), transaction.TransactionManagementError)
