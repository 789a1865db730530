"""A released test follows a page that has moved and passes over a reworded message, but compares everything else."""
import ast

import pytest

import wording

pytestmark = pytest.mark.filterwarnings("ignore:not compared")

# Each has the message "the scope names WORD in route ...", in two literals, after something that could confuse its reader.
SOURCES = {
    "src/host/warn.c": 'char quote = \'"\'; log("the scope " "names WORD in route %s\\n", route);',
    "wasm/sqlite/open.c": '/* " */ log("the scope "\n"names WORD in route %s", route);',
    "src/warnings/warnings.def": 'WARNING(EMPTY, "empty", .node = "the scope "\n"names WORD in route {user_option}")',
    "python/idem_middleware/_http/guard.py": 'raise TypeError("the scope " f"names WORD in route {route.name!r}")',
    "helpers/python/finish.py": 'EMPTY = ("the scope "\n"names WORD in route {}")',
    "node/lib/http/request.js": 'text.replace(/[`"/]/g, ""); fail(\'the scope \' +\n`names WORD in route ${name({ route })}`);',
    "node/index.js": '// it\'s `\nfail("the scope " + `names WORD in route ${route}`);',
    "go/internal/driver/route.go": "quote := '\"'\nfmt.Errorf(`the scope ` +\n\"names WORD in route %q\", route)",
}
NO_MESSAGES = {
    "src/host/warn.c": '/* "the scope names WORD" */',
    "python/idem_middleware/flask.py": 'def guard():\n    """the scope names WORD"""',
    "node/lib/http/request.js": '// "the scope names WORD"',
    "go/guard.go": '// "the scope names WORD"',
    "go/guard_test.go": 'expect("the scope names WORD")',
    "go/testdata/replica/main.go": 'expect("the scope names WORD")',
}


@pytest.fixture
def change(tmp_path, monkeypatch):
    """Its function gives a release and today's tree a file, in which the release has the word "nobody"."""
    def forget():
        wording.outdated_phrases.cache_clear()
        wording.current_messages.cache_clear()

    def write(file, source, todays_word="no caller"):
        for tree, word in (("release", "nobody"), ("today", todays_word)):
            (tmp_path / tree / file).parent.mkdir(parents=True)
            (tmp_path / tree / file).write_text(source.replace("WORD", word))
        monkeypatch.chdir(tmp_path / "release")
        monkeypatch.setattr(wording, "ROOT", tmp_path / "today")
        forget()

    yield write
    forget()


def passes(test):
    said = "[scope-missing] the scope names no caller in route 7"

    def refuse():
        raise TypeError(said)

    try:
        exec(compile(wording.rewrite(ast.parse(test)), "released", "exec"), {"said": said, "refuse": refuse, "pytest": pytest})
    except (AssertionError, TypeError):
        return False
    return True


@pytest.mark.parametrize("file", SOURCES)
@pytest.mark.parametrize("phrase", ["scope names nobody", "nobody in route 7"])
def test_a_reworded_message_is_not_compared(change, file, phrase):
    change(file, SOURCES[file])
    assert passes(f"assert {phrase!r} in said")
    assert not passes(f"assert {phrase!r} in said and 'key-missing' in said")
    assert not passes("assert 'the store is down' in said")


@pytest.mark.parametrize("file", SOURCES)
def test_a_message_that_the_sources_still_have_is_compared(change, file):
    change(file, SOURCES[file], todays_word="nobody")
    assert not passes("assert 'scope names nobody' in said")


@pytest.mark.parametrize("file", NO_MESSAGES)
def test_a_change_to_a_comment_or_a_test_excuses_nothing(change, file):
    change(file, NO_MESSAGES[file])
    assert not passes("assert 'scope names nobody' in said")


@pytest.mark.parametrize("kind, match, verdict", [
    ("TypeError", "names nobody", True), ("ValueError", "names nobody", False), ("TypeError", "the store is down", False),
])
def test_an_exception_with_a_reworded_message_must_keep_its_class(change, kind, match, verdict):
    change("helpers/python/finish.py", SOURCES["helpers/python/finish.py"])
    assert passes(f"with pytest.raises({kind}, match={match!r}): refuse()") == verdict


@pytest.mark.parametrize("comparison", ['"see docs/redis.md#batches" in said', '[said] == ["see docs/redis.md#batches"]'])
def test_a_moved_page_is_sought_at_its_new_path(comparison):
    code = compile(wording.rewrite(ast.parse(comparison, mode="eval")), "released", "eval")
    assert eval(code, {"said": "see docs/operate/redis.md#batches"})
    assert not eval(code, {"said": "see docs/operate/lmdb.md#batches"})
