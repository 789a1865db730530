"""A released test follows a page that has moved, and still compares the rest of the message."""
import ast

import pytest

import wording


@pytest.mark.parametrize("comparison", ['"see docs/redis.md#batches" in said', '[said] == ["see docs/redis.md#batches"]'])
def test_a_moved_page_is_sought_at_its_new_path(comparison):
    code = compile(wording.rewrite(ast.parse(comparison, mode="eval")), "released", "eval")
    assert eval(code, {"said": "see docs/operate/redis.md#batches"})
    assert not eval(code, {"said": "see docs/operate/lmdb.md#batches"})
