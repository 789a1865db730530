"""Finds the string literals from which Idem builds its messages, in a source tree. Placeholders become %s."""
import ast
import re

QUOTED = r'"(?:[^"\\\n]|\\.)*"'
COMMENT = r"/\*.*?\*/|//[^\n]*"
CHARACTER = r"'(?:\\.[^'\n]*|[^'\\])'"
# Matches ${...} in a JavaScript template literal, with at most one level of nested braces.
TEMPLATE_VALUE = r"\$\{(?:[^{}]|\{[^{}]*\})*\}"
JAVASCRIPT_STRING = rf"{QUOTED}|'(?:[^'\\\n]|\\.)*'|`(?:{TEMPLATE_VALUE}|[^`\\]|\\.)*`"
JAVASCRIPT_REGEX = r"[(,=:!&|?\[]\s*/(?![/*])(?:\[(?:[^\]\\\n]|\\.)*\]|[^/\\\n\[]|\\.)+/"
GO_STRING = rf"{QUOTED}|`[^`]*`"
# Matches a {name} placeholder, as used by Python's format() and for the phrases in src/warnings/language.h.
PLACEHOLDER = r"\{\w*\}"
# Matches the packages' tests, and the files that their builds write into the source tree.
NOT_SOURCE = re.compile(r"_test\.go$|^go/(testdata/|helper_|internal/translated/)|/node_modules/")


def read_literals(source, string, joint, skipped):
    """Yields the strings in the source code of a C-like language.

    Literals separated only by the pattern `joint`, such as a plus sign, are joined into one string.
    """
    for literals in re.findall(rf"{skipped}|((?:{string})(?:{joint}(?:{string}))*)", source, re.S):
        yield "".join(literal[1:-1] for literal in re.findall(string, literals, re.S))


def read_c(source):
    return read_literals(source, QUOTED, r"\s*", f"{COMMENT}|{CHARACTER}")


def read_go(source):
    return read_literals(source, GO_STRING, r"\s*\+\s*", f"{COMMENT}|{CHARACTER}")


def read_javascript(source):
    for text in read_literals(source, JAVASCRIPT_STRING, r"\s*\+\s*", f"{COMMENT}|{JAVASCRIPT_REGEX}"):
        yield re.sub(TEMPLATE_VALUE, "%s", text)


def read_python_node(node):
    match node:
        case ast.Expr(ast.Constant()):
            pass  # A docstring is no message.
        case ast.Constant(str(text)):
            yield text
        case ast.JoinedStr(parts):
            yield "".join(part.value if isinstance(part, ast.Constant) else "%s" for part in parts)
        case _:
            for child in ast.iter_child_nodes(node):
                yield from read_python_node(child)


def read_python(source):
    return read_python_node(ast.parse(source))


READERS = {
    **{f"{directory}/**/*.[ch]": read_c for directory in ("src", "nginx", "cli", "microhttpd", "wasm")},
    "src/warnings/warnings.def": read_c,
    "python/idem_middleware/**/*.py": read_python,
    "helpers/python/**/*.py": read_python,
    "node/index.js": read_javascript,
    "node/client.mjs": read_javascript,
    "node/lib/**/*.js": read_javascript,
    "helpers/node/**/*.js": read_javascript,
    "go/**/*.go": read_go,
    "helpers/go/**/*.go": read_go,
}


def find_strings(tree, sql_tree):
    """Yields the string literals in the source files under `tree`, line by line.

    SQL files are read from `sql_tree` instead, because an old release's `tree` holds the current SQL files, not its
    own.
    """
    for pattern, read in READERS.items():
        for path in tree.glob(pattern):
            if not NOT_SOURCE.search(str(path.relative_to(tree))):
                for text in read(path.read_text("utf-8")):
                    yield from re.split(r"\\n|\n", re.sub(PLACEHOLDER, "%s", text))
    for path in sql_tree.glob("src/**/*.sql"):
        yield from re.findall(r"RAISE \w+ '([^']*)'", path.read_text("utf-8"))
