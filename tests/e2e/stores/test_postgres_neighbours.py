"""Idem shares a database with the application's backups and logical replication, as docs/operate/maintenance.md says."""
import subprocess

import pytest

from harness.client import request
from harness.idem import idem
from harness.manual import find_recipe, find_text
from harness.postgres import PROGRAMS, Postgres, Standby
from harness.wait import wait_until

pytestmark = pytest.mark.postgres_only


def init(server):
    idem("init", server.uri("idem", "owner"), "--role", "gateway")


def run_shop(*settings):
    server = Postgres(*settings)
    server.sql("CREATE TABLE orders (id int PRIMARY KEY)")
    yield server
    server.stop()


@pytest.fixture
def shop():
    yield from run_shop("wal_level=logical")


@pytest.fixture
def subscriber():
    yield from run_shop("wal_retrieve_retry_interval=100ms", "logging_collector=on", "log_filename=server.log")


def subscribe(subscriber, shop, tables="FOR ALL TABLES"):
    shop.sql(f"CREATE PUBLICATION shop {tables}")
    subscriber.sql(f"CREATE SUBSCRIPTION shop CONNECTION 'host={shop.dir} port={shop.port} user=owner dbname=postgres' PUBLICATION shop")
    wait_until(lambda: subscriber.sql("SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel") == "t"
               and shop.sql("SELECT count(*) FROM pg_stat_replication") == "1", what="the subscription")


def order(guarded, shop):
    gateway = guarded(http=f"idempotency_store keys {shop.uri('idem')} timeout=10s;")
    assert request(gateway, "/orders", "order-1").status == 200
    gateway.stop()
    shop.sql("INSERT INTO orders VALUES (1)")


def test_a_backup_works_again_after_the_grants(shop):
    def dump(*words):
        return subprocess.run([PROGRAMS + "pg_dump", "-h", shop.dir, "-p", str(shop.port), "-U", "backup", *words, "postgres"],
                              capture_output=True, text=True, check=False)

    shop.sql("CREATE ROLE backup LOGIN; GRANT SELECT ON orders TO backup")
    init(shop)
    assert "permission denied" in dump().stderr
    assert dump(find_text(r"`(--exclude-schema\S+)`")).returncode == 0
    shop.sql(find_recipe("sql", "grant-backup"))
    whole = dump()
    assert whole.returncode == 0 and "COPY idem.cells" in whole.stdout, whole.stderr


@pytest.mark.release
def test_a_stalled_subscriber_goes_on_after_init(guarded, shop, subscriber):
    subscribe(subscriber, shop)
    init(shop)
    order(guarded, shop)
    wait_until(lambda: "does not exist" in subscriber.log(), what="the stall")
    assert subscriber.sql("SELECT id FROM orders") == ""

    init(subscriber)
    subscriber.sql(find_text(r"`(ALTER SUBSCRIPTION .*?)`").replace("NAME", "shop"))
    wait_until(lambda: subscriber.sql("SELECT id FROM orders") == "1", what="the order")
    wait_until(lambda: subscriber.sql("SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel") == "t", what="Idem's tables")
    assert subscriber.cells("idem")


@pytest.mark.release
def test_a_narrow_publication_is_not_affected(guarded, shop, subscriber):
    subscribe(subscriber, shop, find_text(r"`(FOR TABLES IN .*?)`"))
    init(shop)
    order(guarded, shop)
    wait_until(lambda: subscriber.sql("SELECT id FROM orders") == "1", what="the order")


@pytest.mark.release
def test_the_doctor_tells_a_logical_reader_from_a_standby(shop, subscriber):
    def examine():
        return idem("doctor", shop.uri("idem"))

    subscribe(subscriber, shop, "FOR TABLE orders")
    init(shop)
    shop.sql("REVOKE ALL ON pg_replication_slots, pg_stat_activity FROM PUBLIC")
    said = examine()
    assert "synchronous" not in said and "connected standbys: 0" in said and "logical readers: 1" in said

    standby = Standby(shop)
    wait_until(lambda: shop.sql("SELECT count(*) FROM pg_stat_replication") == "2", what="the standby")
    said = examine()
    standby.stop()
    assert "connected standbys: 1, none" in said and '"*" also matches logical readers' in said

    shop.wait_for_standby()
    assert "only logical readers are connected" in examine()
