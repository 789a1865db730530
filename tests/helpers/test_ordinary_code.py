"""What people write in each framework works, or is refused by name."""
import json

import pytest

from shop import case, services

pytestmark = pytest.mark.release


def post_twice(shop, *where, **arguments):
    first, again = (shop.post(*where, **arguments) for _ in range(2))
    assert again.replayed and again.same_as(first)
    return first


@services("django-rest")
@pytest.mark.parametrize("path", [f"/{base}/{place}" for base in ("plain", "rest") for place in ("method", "wrapped", "dispatch", "derived")]
                         + ["/rest/below"])
def test_the_decorator_finds_the_claim_in_any_view(shop, path):
    response = post_twice(shop, path)
    assert (response.status, response.get("Content-Type")) == (201, "application/json")
    assert shop.database.column("SELECT charges.id FROM charges, idem.cells WHERE charges.xmin = cells.xmin") == [
        json.loads(response.body)["id"]]


@services("django-rest")
def test_the_decorator_refuses_a_method_without_the_request(shop):
    assert shop.post("/rest/inner").status == 500 and shop.database.charges() == []
    shop.wait_for_log("found no request")


@services("django-plain")
def test_a_view_of_django_may_answer_a_database_error(shop):
    assert post_twice(shop, "/echo", do="broken", status=409).status == 409 and shop.database.charges() == []


@services("flask")
def test_a_view_may_return_an_exception(shop):
    response = post_twice(shop, "/echo", do="conflict")
    assert response.status == 409 and b"taken" in response.body and len(shop.database.charges()) == 1


@services("flask", "django-plain", "fastapi-psycopg2", "php-symfony")
def test_a_file_is_recorded(shop):
    body = bytes(range(256)) * 100
    assert post_twice(shop, "/echo", body, do="file").body == body and len(shop.database.charges()) == 1
    shop.key = None
    assert shop.post("/echo", body, do="file").body == body


@services("node", "orm-sequelize")
@pytest.mark.parametrize("do", ["head", "list", "write", "chained"])
def test_a_handler_may_answer_as_in_plain_node(shop, do):
    recorded = post_twice(shop, "/echo", b"paid", do=do)
    assert len(shop.database.charges()) == 1
    shop.key = None
    for response in (recorded, shop.post("/echo", b"paid", do=do)):
        assert (response.status, response.body, [field[:3] for field in response.all("Set-Cookie")]) == (201, b"paid", ["a=1", "b=2"])


@services("node")
def test_finish_finds_the_claim_in_a_request_of_fetch(shop):
    assert post_twice(shop, "/finish", fetch=1).body == b"recorded"


@services("flask-psycopg2", "node")
@pytest.mark.parametrize("wrong, message", [
    ({"body": {"id": 1}}, "body must be"), ({"body": [1, 2]}, "body must be"), ({"body": 7}, "body must be"),
    ({"status": 201.5}, "status must be"), ({"status": "201"}, "status must be"), ({"headers": "Location: /"}, "headers must be"),
    ({"headers": ["ab"]}, "each item of headers must be"), ({"headers": {"Location": True}}, "the header Location must be"),
], ids=lambda value: json.dumps(value) if isinstance(value, dict) else "")
def test_an_argument_of_another_type_is_refused_by_name(shop, wrong, message):
    assert shop.post("/finish", wrong=json.dumps(wrong)).status == 500 and shop.database.charges() == []
    shop.wait_for_log(message)


@pytest.mark.parametrize("name, do, message", [
    case("django-plain", "dict", "must be a response, not dict"),
    *(case("django-plain", do, "its work is rolled back") for do in ("broken", "invalid", "rollback")),
    *(case(name, "beside", "await the nested transaction") for name in ("orm-knex", "orm-sequelize")),
    *(case(name, "late", "begin the handler with SET TRANSACTION") for name in ("orm-knex", "orm-sequelize")),
    case("node-pg", "array", "body must be a string or a Uint8Array, not Array"),
    case("java-jdbc", "dict", "must return a Response, not null"),
    case("php-symfony", "dict", "must return a response of Symfony or PSR-7, not array"),
])
def test_a_wrong_answer_commits_nothing(shop, do, message):
    assert shop.post("/echo", do=do, guard=1).status == 500 and shop.database.charges() == []
    shop.wait_for_log(message)
