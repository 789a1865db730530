"""Supports programs written for Idem 0.7.0, whose Flask decorators expect a response object.

In 0.7.0, the guard always converted the view's result to a response object, and some decorators
above the guard rely on that. But other decorators filter the view's data through a schema, and
cannot filter a response object. So the guard converts the result only if the decorators' source
code shows that none of them needs the unconverted data. The guard cannot wait for a decorator's
AttributeError instead, because that error can roll back the view's work.

Do not change these rules. Converting more often can leak data, and converting less often breaks
programs written for 0.8.0.
"""

import ast
import functools
import inspect
import itertools
import linecache
import sys
from collections.abc import Iterable, Iterator
from types import CodeType, FrameType
from typing import Final

from flask import Response, make_response

from .._flask.transaction import applies_schema
from .._http.wrappers import is_known

_ATTRIBUTES: Final = frozenset(dir(Response()))
_CONVERTERS: Final = "make_response", "flask.make_response", "current_app.make_response"
# A use of the view's result is either an attribute's name or one of these markers. Returning the
# result does not count as a use.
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
        try:
            own = _read_uses(caller.f_code, caller.f_lineno, caller.f_lasti)
        except Exception:  # The view has done its work, so nothing here may fail the request.
            return False
        if own == {_CONVERSION} and not _has_own_make_response(caller):
            break
        uses |= own
    return (
        bool(uses)
        and all(use in _ATTRIBUTES and not hasattr(result, use) for use in uses)
        and not any(map(applies_schema, libraries))
    )


def _has_own_make_response(caller: FrameType) -> bool:
    scopes = caller.f_globals, caller.f_locals
    return any(names.get("make_response", make_response) is not make_response for names in scopes)


@functools.lru_cache(maxsize=1024)
def _read_uses(code: CodeType, line: int, offset: int) -> set[str]:
    """Returns what a function does with the result of the call at this offset of its bytecode."""
    function = _parse(code)
    call = function and _find_call(function, code, line, offset)
    if not function or not call:
        return {_UNKNOWN}
    parents = {child: node for node in ast.walk(function) for child in ast.iter_child_nodes(node)}
    match parents[call]:
        case ast.Assign(targets=[ast.Name() as target]) | ast.AnnAssign(ast.Name() as target):
            if _is_converted_next(target.id, parents[call], parents[parents[call]]):
                return {_CONVERSION}
            names = (node for node in parents if isinstance(node, ast.Name) and node is not target)
            users = [parents[name] for name in names if name.id == target.id]
        case ast.Call(func=converter) if ast.unparse(converter) in _CONVERTERS:
            return {_CONVERSION}
        case user:
            users = [user]
    return {_name_use(user, code) for user in users if not isinstance(user, ast.Return)}


def _name_use(user: ast.AST, code: CodeType) -> str:
    # If the decorator seems to catch AttributeError, it may accept plain data as well as a response
    # object. So it is unknown which of the two it needs.
    if "AttributeError" in code.co_names:
        return _UNKNOWN
    # Check that the running code has this attribute name too, because the source file may have been
    # edited since it was imported.
    if isinstance(user, ast.Attribute) and user.attr in code.co_names:
        return user.attr
    return _UNKNOWN


def _parse(code: CodeType) -> ast.FunctionDef | None:
    """Parses a function's source.

    It avoids inspect.getsource(), which touches all modules, and so imports the lazy ones.
    """
    try:
        lines = linecache.getlines(code.co_filename)[code.co_firstlineno - 1 :]
        source = "".join(inspect.getblock(lines))
        tree = ast.parse(("if True:\n" if source[0].isspace() else "\n") + source)
        function = next(node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef))
    except Exception:  # The source is missing or was edited.
        return None
    ast.increment_lineno(function, code.co_firstlineno - 2)
    return function if function.name == code.co_name else None


def _find_call(function: ast.AST, code: CodeType, line: int, offset: int) -> ast.Call | None:
    calls = [
        node
        for node in ast.walk(function)
        if isinstance(node, ast.Call)
        and node.lineno <= line <= (node.end_lineno or line)
        and not ast.unparse(node.func).endswith(("make_response", "ensure_sync"))
    ]
    if sys.version_info >= (3, 11) and len(calls) > 1:
        _, last_line, _, end = list(code.co_positions())[offset // 2]
        calls = [
            call for call in calls if (call.end_lineno, call.end_col_offset) == (last_line, end)
        ]
    return calls[0] if len(calls) == 1 else None


def _is_converted_next(name: str, statement: ast.AST, block: ast.AST) -> bool:
    following = dict(itertools.pairwise(getattr(block, "body", ()))).get(statement)
    conversions = [f"{name} = {converter}({name})" for converter in _CONVERTERS]
    return following is not None and ast.unparse(following) in conversions
