"""Finds out whether the callers of Flask's guard need a response instead of the view's data.

The guard of 0.7.0 always returned a response, and decorators rely on that. But a response passes a
schema unfiltered. So they get one only if their source shows that none of them looks at the data.

Waiting for their AttributeError would be too late, since it can roll back the view's work.
"""

import ast
import functools
import inspect
import textwrap
import tokenize
from collections.abc import Iterable, Iterator
from types import CodeType, FrameType
from typing import Final

from flask import Response

from .flask_transaction import applies_schema
from .wrappers import is_known

_ATTRIBUTES: Final = frozenset(dir(Response()))
# A use of a result is the name of an attribute, or one of these. Returning it is no use.
_CONVERSION: Final = "(conversion)"
_UNKNOWN: Final = "(unknown)"


def need_response(callers: Iterable[FrameType], result: object) -> bool:
    if not isinstance(result, dict | list | str | bytes | tuple | Iterator):
        return False
    uses: set[str] = set()
    libraries = []
    for caller in callers:
        if is_known(caller):
            libraries.append(caller)
            continue
        own = _read_uses(caller.f_code, caller.f_lineno)
        if own == {_CONVERSION}:
            break
        uses |= own
    return (
        bool(uses)
        and all(use in _ATTRIBUTES and not hasattr(result, use) for use in uses)
        and not any(map(applies_schema, libraries))
    )


@functools.lru_cache(maxsize=1024)
def _read_uses(code: CodeType, line: int) -> set[str]:
    """Returns what a function does with the result of its call in this line."""
    try:
        lines, first = inspect.getsourcelines(code)
        (function,) = ast.parse(textwrap.dedent("".join(lines))).body
    except (OSError, IndexError, SyntaxError, ValueError, tokenize.TokenError):
        return {_UNKNOWN}
    if not isinstance(function, ast.FunctionDef) or function.name != code.co_name:
        return {_UNKNOWN}
    ast.increment_lineno(function, first - 1)
    parents = {child: node for node in ast.walk(function) for child in ast.iter_child_nodes(node)}
    calls = [
        node
        for node in parents
        if isinstance(node, ast.Call)
        and node.lineno <= line <= (node.end_lineno or line)
        and not _calls(node, "make_response", "ensure_sync")
    ]
    if len(calls) != 1:
        return {_UNKNOWN}
    match parents[calls[0]]:
        case ast.Assign(targets=[ast.Name() as target]) | ast.AnnAssign(ast.Name() as target):
            names = (node for node in parents if isinstance(node, ast.Name) and node is not target)
            users = [parents[name] for name in names if name.id == target.id]
        case user if _calls(user, "make_response"):
            return {_CONVERSION}
        case user:
            users = [user]
    return {
        user.attr if isinstance(user, ast.Attribute) else _UNKNOWN
        for user in users
        if not isinstance(user, ast.Return)
    }


def _calls(node: ast.AST, *names: str) -> bool:
    return isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] in names
