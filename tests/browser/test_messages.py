"""Each example of a form shows the server's message, but not Idem's own, which is written for developers."""
import json
import os
import pathlib

import pytest

from backends import Program, replace
from buyer import DONE
from harness.gateway import ROOT
from harness.manual import find_text
from harness.python_package import find_package, find_python
from network import CLIENT
from pages import find_files

pytestmark = pytest.mark.release


def start_api(**environment):
    return Program([find_python("newest"), "orders_in_fastapi.py"], {**os.environ, "PYTHONPATH": find_package(), **environment})


@pytest.fixture(scope="module")
def api():
    with start_api() as api:
        yield api


def read_shops_page():
    files = {f"/{path.name}": path.read_text() for path in pathlib.Path(ROOT, "examples/shop/public").iterdir()}
    return {**files, "/": files["/index.html"], "/idem-client.js": CLIENT}


@pytest.fixture(params=["shop", "manual", "vite"])
def buyer(request, visit, api):
    return visit(api, read_shops_page() if request.param == "shop" else find_files(request.param))


def reuse_a_key(buyer):
    """Returns the form's note after Idem has answered key-reused."""
    buyer.order(500)
    buyer.see()
    buyer.change_saved_body({"bags": 2})
    assert buyer.try_again()[0] == "pending"
    return buyer.browser.text("#note")


def test_input_that_is_refused_with_500_is_explained_and_can_be_corrected(buyer):
    buyer.order(500)
    assert buyer.see() == ("pending", "500") and buyer.browser.text("#note") == "The answer is unclear (500). Invalid amount"
    assert not buyer.has("#running")
    buyer.edit()
    assert buyer.see() == ("", "500")
    buyer.order(2)
    assert buyer.see() == DONE


def test_each_refusal_of_fastapi_is_explained(buyer):
    for bags, message in ((400, "Invalid amount"), (422, "Invalid amount"), (1000, "Input should be less than 1000")):
        buyer.order(bags)
        assert buyer.see() == (message, str(bags))
    buyer.order(403)
    assert buyer.see() == ("pending", "403") and buyer.browser.text("#note").endswith("Invalid amount")


def test_another_apis_problem_document_is_shown(buyer):
    problem = {"type": "https://shop.example/errors#sold-out", "code": "sold-out", "detail": "That is sold out."}
    buyer.network.play((422, [("Content-Type", "application/problem+json")], json.dumps(problem).encode()))
    buyer.order(2)
    assert buyer.see() == ("That is sold out.", "2")


def test_a_jobs_error_that_the_framework_passes_on_is_hidden(buyer):
    """Fastify answers with the message of an error that its handler has thrown."""
    buyer.network.play((400, [("Content-Type", "application/json")], b'{"message": "idem: The job threw Error earlier."}'))
    buyer.order(2)
    assert buyer.see()[1] == "2" and "job" not in buyer.browser.text("#note")


def test_a_finished_order_leaves_the_form_even_if_its_note_throws(visit, api):
    files = dict(find_files("manual"))
    files["/static/order.js"] = replace(files["/static/order.js"], "= explain(view);", '= view.state === "done" ? view.value.no.member : explain(view);')
    buyer = visit(api, files)
    buyer.order(2)
    buyer.browser.wait("!document.getElementById('again').hidden && document.forms[0].elements.bags.value === ''")


def test_idems_own_detail_is_hidden(buyer):
    assert reuse_a_key(buyer) in ("The answer is unclear (422).", "No answer yet.")


def test_idems_own_detail_is_hidden_with_a_docs_url(visit):
    url, prefix = "https://shop.example/docs", find_text(r"write that URL in place of `(.*?)`")
    files = dict(find_files("manual"))
    files["/static/order.js"] = replace(files["/static/order.js"], prefix, url)
    with start_api(DOCS_URL=url) as api:
        assert reuse_a_key(visit(api, files)) == "The answer is unclear (422)."
