"""The helpers on version 2 of the schema."""
import uuid

from shop import OLD_SCHEMA, services

ONE_OF_EACH = ("flask", "django-plain", "fastapi", "node", "orm", "java", "go", "php-native", "php-emulated")


@services(*ONE_OF_EACH)
def test_the_work_and_its_record_commit_together(shop):
    body = bytes(range(256))
    first, again = (shop.post("/echo", body, schema=OLD_SCHEMA) for _ in range(2))
    assert (first.status, first.body, again.replayed) == (201, body, True) and again.same_as(first)
    assert shop.database.column(f"SELECT count(*) FROM charges, {OLD_SCHEMA}.cells WHERE charges.xmin = cells.xmin") == [1]
    assert "no claim" not in shop.log()

    shop.key = str(uuid.uuid4())
    first, again = (shop.post("/echo", schema=OLD_SCHEMA, do="raise") for _ in range(2))
    assert first.status == 500 and len(shop.database.charges()) == 1
    assert again.replayed or again.status == 409  # A body that only a closed connection ends is not kept.

    shop.key = None
    assert shop.post("/echo", body, schema=OLD_SCHEMA).body == body and len(shop.database.charges()) == 2
    shop.wait_for_log("the request has no claim")
