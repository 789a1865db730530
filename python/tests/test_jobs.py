"""The names, options and defaults of jobs and of Celery's tasks."""

import sys
import tempfile
import types

import celery
import django.db
import pytest
import sqlalchemy.orm

from idem_middleware import Idem, TryLater
from idem_middleware.celery import once
from tools import attempt, by_order, refuses


def fail_once():
    """Returns work that fails at its first run."""
    runs = []

    def work(order):
        runs.append(order)
        if len(runs) == 1:
            raise TimeoutError
        return "shipped"

    return work


def test_each_name_has_keys_of_its_own(idem):
    assert idem.once("ship", key=by_order)(lambda order: "shipped")(1) == "shipped"
    assert idem.once("bill", key=by_order)(lambda order: "billed")(1) == "billed"


def test_under_django_tenants_no_tenant_gets_the_result_of_another(idem, queue, monkeypatch):
    """Mocks that library, which needs PostgreSQL. tests/python/test_django_tenants.py runs the real one."""

    def ship_for(tenant):
        monkeypatch.setattr(django.db.connections["default"], "schema_name", tenant, raising=False)
        return attempt(ship, 1, tenant)

    tenants = types.SimpleNamespace(get_tenant_database_alias=lambda: "default", get_public_schema_name=lambda: "public")
    monkeypatch.setitem(sys.modules, "django_tenants.utils", tenants)
    ship = idem.once(queue, key=by_order, input=by_order)(lambda order, tenant: tenant)
    assert [ship_for(tenant) for tenant in ("north", "south", "north")] == ["north", "key-reused", "north"]


def test_a_new_parameter_with_a_default_changes_no_input(idem):
    idem.once("ship", key=by_order)(lambda order: "first")(1)
    assert idem.once("ship", key=by_order)(lambda order, express=False: "again")(1) == "first"


def test_annotations_may_use_names_that_only_the_type_checker_imports(idem, queue):
    def find_key(order: Order) -> Key:  # noqa: F821
        return order

    def ship(order: Order) -> Parcel:  # noqa: F821
        return "shipped"

    assert idem.once(queue, key=find_key, input=find_key)(ship)(1) == "shipped"
    once(idem, key=find_key)(ship)


def test_a_job_needs_a_ttl_of_its_own_or_of_its_idem():
    idem = Idem("memory:")
    with refuses('the job "ship" has no ttl'):
        idem.once("ship", key=by_order, ttl=None)(by_order)
    with refuses("the job by_order() has no ttl"):
        once(idem)(by_order)
    idem.once("ship", key=by_order, ttl="30d")(by_order)


def test_a_job_inherits_times_but_has_a_day_to_finish(routes):
    Idem("memory:", ttl="1h", lease="8s", timeout="1s").once("ship", key=by_order, lease="9s")(by_order)
    assert [int(routes[-1].values[name]) // 1000 for name in ("ttl", "lease", "wait", "timeout")] == [3600, 9, 20, 86400]


@pytest.mark.parametrize(("own", "retry"), [(None, "outcome-unknown"), ("retry", "shipped")])
def test_only_its_own_option_runs_a_job_in_doubt_again(cleanup, own, retry):
    idem = Idem("memory:", in_doubt="retry", ttl="1d")
    cleanup.callback(idem.close)
    ship = idem.once("ship", key=by_order, in_doubt=own)(fail_once())
    assert [attempt(ship, 1), attempt(ship, 1)] == ["TimeoutError", retry]


def test_only_its_own_option_runs_a_job_while_the_store_is_down(cleanup):
    idem = Idem(f"unix:{cleanup.enter_context(tempfile.TemporaryDirectory())}/absent", store_error="pass", ttl="1d")
    cleanup.callback(idem.close)
    with refuses("not ready", TryLater):
        idem.ready()
    with refuses("store-unavailable", TryLater):
        idem.once("ship", key=by_order)(by_order)(1)
    assert idem.once("ship", key=by_order, store_error="pass")(by_order)(1) == 1


def test_a_transaction_is_rolled_back_after_an_error_and_runs_again(idem, cleanup):
    database, work = sqlalchemy.create_engine("sqlite://"), fail_once()
    cleanup.callback(database.dispose)

    @idem.once("ship", key=by_order, transaction=sqlalchemy.orm.sessionmaker(database))
    def ship(order, db):
        db.execute(sqlalchemy.text("INSERT INTO parcels VALUES (1)"))
        return work(order)

    with database.begin() as connection:
        connection.exec_driver_sql("CREATE TABLE parcels (id int)")
    assert [attempt(ship, 1) for _ in range(3)] == ["TimeoutError", "shipped", "shipped"]
    with database.begin() as connection:
        assert connection.exec_driver_sql("SELECT count(*) FROM parcels").scalar() == 1


# ---- Celery ----


@pytest.fixture
def app():
    return celery.Celery(broker="memory://", fixups=[])


@pytest.mark.parametrize(("key", "results"), [(None, [1, 1, 2]), (by_order, [1, 1, 1])])
def test_the_default_key_of_a_task_is_its_id(idem, app, routes, key, results):
    runs = []

    @app.task(shared=False)
    @once(idem, key=key)
    def ship(order):
        runs.append(order)
        return len(runs)

    assert [ship.apply([7], task_id=each).get() for each in "aab"] == results
    assert routes[-1].values["wait"] == "0"


@pytest.mark.parametrize(("harmless", "result"), [(TimeoutError, "shipped"), (ConnectionRefusedError, "outcome-unknown")])
@pytest.mark.expects_warning("wrong-form")
def test_the_retry_of_a_task_counts_as_its_error(idem, app, harmless, result):
    work = fail_once()

    @app.task(bind=True, shared=False)
    @once(idem, retry_on=harmless)
    def ship(self, order):
        try:
            return work(order)
        except TimeoutError as error:
            raise self.retry(exc=error) from error

    assert attempt(ship.apply([7]).get) == result
