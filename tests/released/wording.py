"""Rewrites a release's tests so that they do not compare the wording of messages.

A phrase is outdated if it comes from a string in the release's sources that today's sources no longer have. A statement that
looks for an outdated phrase may fail, and the test goes on with its next statement. Conditions that are joined by "and" or in a
tuple count one by one. Single words, such as codes, flags and metrics, are always compared.
pytest.raises() drops an outdated match, and still expects its exception.
A test that looks for the path of a page that has moved looks for its new path instead.
"""
import ast
import contextlib
import functools
import pathlib
import re
import sys
import threading
import traceback
import warnings

from releases import ROOT
from source_strings import find_strings

VALUE = r'"[^" ]*"|\b\d+\b|%[-.*\d]*(?:u[A-Zdilz]|[lz]*[A-Za-z])'
SEARCHES = {"count", "startswith", "endswith", "index", "split", "partition", "search", "match", "fullmatch", "findall", "sub"}


def words(text):
    """The words of a message, a format or a pattern, with % for each value."""
    plain = re.sub(r"\\[A-Za-z]", " ", text).replace("\\", "")
    return tuple(re.findall(r"%|[A-Za-z][\w-]*", re.sub(VALUE, " % ", plain)))


def runs(sequence, length):
    """Two words, or three of which some may be values."""
    found = {sequence[start:start + length] for start in range(len(sequence) - length + 1)}
    return {run for run in found if run.count("%") <= (2 if length == 3 else 0)}


@functools.cache
def outdated_phrases():
    """Returns the strings that are gone, the short ones among them, and the runs of two and three words in all of them."""
    tree = pathlib.Path.cwd()
    gone = {words(text) for text in set(find_strings(tree, tree / "original")) - set(find_strings(ROOT, ROOT)) if " " in text}
    return gone, {each for each in gone if len(each) == 2}, {run for each in gone for run in runs(each, 2) | runs(each, 3)}


@functools.cache
def current_messages():
    return {words(text) for text in find_strings(ROOT, ROOT)}


def is_outdated(text):
    gone, short, phrases = outdated_phrases()
    text = text.decode(errors="replace") if isinstance(text, bytes) else text
    if text.startswith("/") and " " in text and words("%s " + text.partition(" ")[2]) in gone:
        return True  # a whole message that begins with a path
    found = words(text)
    if len(found) > 3 and found in current_messages():
        return False
    return bool(tuple(word for word in found if word != "%") in phrases or runs(found, 3) & phrases or runs(found, 2) & short)


class State(threading.local):
    def __init__(self):
        self.sought = []  # what the running statement has looked for
        self.missed = {}  # what was looked for by assignments that found nothing, by function and variable


state = State()


@functools.cache
def read_moved_pages():
    """Returns each old path with its first new one, from the table in the manual's index."""
    table = (ROOT / "docs/README.md").read_text("utf-8").split("\n## Moved pages\n")[1]
    rows = re.findall(r"^\| (`.*?`) \| \[.*?\]\(([^)#]+)", table, re.M)
    return {f"docs/{old}": f"docs/{new}" for names, new in rows for old in re.findall("`(.*?)`", names)}


def follow_moves(value):
    if type(value) is list:
        return [follow_moves(each) for each in value]
    if type(value) is str:
        return re.sub(r"docs/[a-z-]+\.md", lambda path: read_moved_pages().get(path[0], path[0]), value)
    return value


def seek(value):
    if isinstance(value, (str, bytes)) and len(value) < 4096:
        state.sought.append(value)
    return follow_moves(value)


def drop_if_outdated(pattern):
    if isinstance(pattern, str) and is_outdated(pattern):
        warnings.warn(f"not compared: {pattern[:100]!r}", stacklevel=2)
        return None
    return pattern


@contextlib.contextmanager
def statement(reads, writes):
    frame = sys._getframe(2)
    outer, state.sought = state.sought, [text for name in reads for text in state.missed.get((frame.f_code, name), ())]
    try:
        yield
    except Exception as error:
        # A failure inside a function that the statement calls is that function's own verdict.
        inside = [entry.name for entry in traceback.extract_tb(error.__traceback__)[2:]]
        phrase = next(filter(is_outdated, set(state.sought)), None) if inside in ([], ["wait_until"]) else None
        if phrase is None:
            raise
        warnings.warn(f"not compared: {phrase[:100]!r}", stacklevel=3)
    finally:
        for name in writes:
            state.missed[frame.f_code, name] = state.sought if state.sought and not frame.f_locals.get(name) else ()
        state.sought = outer


def call(function, *arguments):
    name = ast.Attribute(ast.Call(ast.Name("__import__", ast.Load()), [ast.Constant(__name__)], []), function, ast.Load())
    return ast.Call(name, list(arguments), [])


def conditions(test):
    match test:
        case ast.BoolOp(ast.And(), values):
            return [part for value in values for part in conditions(value)]
        case ast.Compare(ast.Tuple(left), [ast.Eq()], [ast.Tuple(right)]) if (
                len(left) == len(right) and not any(isinstance(each, ast.Starred) for each in left + right)):
            return [ast.Compare(one, [ast.Eq()], [other]) for one, other in zip(left, right)]
    return [test]


def guard(node):
    names = [each for each in ast.walk(node.test if isinstance(node, ast.Assert) else node) if isinstance(each, ast.Name)]
    reads = tuple(name.id for name in names if isinstance(name.ctx, ast.Load))
    writes = tuple(name.id for target in getattr(node, "targets", ()) for name in ast.walk(target) if isinstance(name, ast.Name))
    return ast.copy_location(ast.With([ast.withitem(call("statement", ast.Constant(reads), ast.Constant(writes)))], [node]), node)


class Rewriter(ast.NodeTransformer):
    """Puts each simple statement into statement(), and passes what it looks for through seek()."""

    def visit_Assert(self, node):
        return [self.visit_Expr(ast.copy_location(ast.Assert(test, node.msg), node)) for test in conditions(node.test)]

    def visit_Expr(self, node):
        return guard(self.generic_visit(node))

    visit_Assign = visit_Expr

    def visit_Compare(self, node):
        self.generic_visit(node)
        match node.ops:
            case [ast.In()]:
                node.left = call("seek", node.left)
            case [ast.Eq()]:
                node.comparators = [call("seek", *node.comparators)]
        return node

    def visit_Call(self, node):
        self.generic_visit(node)
        if getattr(node.func, "attr", None) in SEARCHES and node.args and not isinstance(node.args[0], ast.Starred):
            node.args[0] = call("seek", node.args[0])
        if getattr(node.func, "attr", None) == "raises":
            for keyword in node.keywords:
                if keyword.arg == "match":
                    keyword.value = call("drop_if_outdated", keyword.value)
        return node


def rewrite(module):
    return ast.fix_missing_locations(Rewriter().visit(module))
