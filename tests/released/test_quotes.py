"""A released test gets today's words only for the quotes that quotes.toml lists."""
import pytest

from quotes import replace_quotes

TEST = "assert.match(said, /names nobody/); assert.match(said, /is down/);"


@pytest.fixture
def file(tmp_path):
    (tmp_path / "a.test.js").write_text(TEST)
    return tmp_path / "a.test.js"


def test_each_run_starts_from_the_releases_own_test(file):
    replace_quotes(file.parent, {file.name: {"nobody": "no caller"}})
    replace_quotes(file.parent, {file.name: {"is down": "has failed"}})
    assert file.read_text() == "assert.match(said, /names nobody/); assert.match(said, /has failed/);"
    replace_quotes(file.parent, {})
    assert file.read_text() == TEST


def test_a_quote_that_the_release_lacks_is_refused(file):
    with pytest.raises(AssertionError, match="names somebody"):
        replace_quotes(file.parent, {file.name: {"names somebody": "names a caller"}})
