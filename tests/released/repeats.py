"""Finds the released tests that need not run, because a later release or today's suite has the same test.

Two tests are the same if they have the same default level and the same code, including the fixtures, functions and constants
that they use. The harness changes in each release, so it counts apart: each version of its functions and classes keeps at
least one test. A test that reads its release's manual or names one of its programs always runs.
"""
import ast
import collections
import functools
import posixpath
import re

HARNESS = "e2e/harness/"
NAMES_A_FILE = re.compile(r"\b(ROOT|BUILD|APPS?|PROGRAMS|QUICK_TESTS|SOURCES|__file__)\b|\.(md|[cm]?[jt]s|py|go|rb|php)['\"]")
# In the harness: the manual, the examples, the programs in Python and Go, and the C programs, which have the release's headers compiled in.
READS_THE_RELEASE = re.compile(r"\.md['\"]|'examples|mhd_service|'calls'|'guarded'|'tests/(python/(jobs|app)|go)'")
# These marks only choose among `make test`, `make ci` and `make release-check`.
GOAL_MARK = re.compile(r"^@pytest\.mark\.(each_store|repeated|slow|extra|release)\b.*\n", re.M)
# The name under which a module keeps what all its users depend on, such as its marks and its automatic fixtures.
ALWAYS = "*"

names_a_file = functools.cache(NAMES_A_FILE.search)
reads_the_release = functools.cache(READS_THE_RELEASE.search)
Definition = collections.namedtuple("Definition", "code uses")


def find_bound_names(statement):
    match statement:
        case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
            is_automatic = any("autouse" in ast.unparse(decorator) for decorator in statement.decorator_list)
            return [statement.name, ALWAYS] if is_automatic else [statement.name]
        case ast.Assign(targets=[ast.Name("pytestmark")]):
            return [ALWAYS]
        case ast.Assign() | ast.AugAssign() | ast.AnnAssign():
            targets = getattr(statement, "targets", None) or [statement.target]
            return [node.id for target in targets for node in ast.walk(target) if isinstance(node, ast.Name)]
        case ast.Expr(ast.Constant()):
            return []
    # Lines that prepare imports change no test.
    return [] if re.match(r"sys\.path|pytest\.register_assert_rewrite", ast.unparse(statement)) else [ALWAYS]


def describe(statement):
    """Returns a statement's code without comments and docstrings, and the names that it may use."""
    uses = set()
    for node in ast.walk(statement):
        match node:
            case ast.FunctionDef() | ast.ClassDef() if ast.get_docstring(node):
                node.body = node.body[1:]
            case ast.Name(name) | ast.arg(name):
                uses.add(name)
            case ast.Attribute(ast.Name(module), name):
                uses.add(f"{module}.{name}")
            case ast.Call(ast.Attribute(attr="usefixtures" | "getfixturevalue"), arguments):
                uses.update(argument.value for argument in arguments if isinstance(argument, ast.Constant))
    return Definition(GOAL_MARK.sub("", ast.unparse(statement)), frozenset(uses))


@functools.cache
def parse(source):
    """Returns a module's definitions, and the dotted origin of each name that it imports."""
    definitions, imports = collections.defaultdict(list), {}
    for statement in ast.parse(source).body:
        if isinstance(statement, (ast.Import, ast.ImportFrom)):
            for alias in statement.names:
                imports[alias.asname or alias.name] = f"{getattr(statement, 'module', None) or ''}.{alias.name}".lstrip(".")
        else:
            for name in find_bound_names(statement):
                definitions[name].append(describe(statement))
    return dict(definitions), imports


class Suite:
    """The tests of one version. `sources` has the text of each Python file, by its path below tests/."""

    def __init__(self, sources):
        self.sources = sources
        self.level = re.findall(r"^(?:RECOMMENDED|DEFAULT) = .*", sources.get(f"{HARNESS}level.py", ""), re.M)
        self.resolve = functools.cache(self.resolve)

    def resolve(self, file, name):
        """Returns the file and the name of each definition that a name in a file may mean."""
        definitions, imports = parse(self.sources[file])
        found = [(file, name)] if name in definitions else []
        first, dot, rest = name.partition(".")
        if first in imports:
            module, _, member = (imports[first] + dot + rest).rpartition(".")
            for folder in (posixpath.dirname(file), "e2e"):
                if (path := f"{folder}/{module.replace('.', '/')}.py") in self.sources and path != file:
                    found += self.resolve(path, member)
        return found

    def collect(self, file, test):
        """Returns all code that a test uses: its own, and that of the harness."""
        folders = {posixpath.dirname(file), file.partition("/")[0]}
        with_fixtures = [file, *(path for folder in folders if (path := f"{folder}/conftest.py") in self.sources)]
        own, harness, seen = set(), set(), set()
        waiting = [(file, test), *((path, ALWAYS) for path in with_fixtures)]
        while waiting:
            path, name = waiting.pop()
            if (path, name) in seen:
                continue
            seen.add((path, name))
            for code, uses in parse(self.sources[path])[0].get(name, []):
                (harness if path.startswith(HARNESS) else own).add(code)
                takes_fixtures = name == test or "@pytest.fixture" in code or "usefixtures" in code
                places = {path, *with_fixtures} if takes_fixtures else {path}
                waiting += [found for place in places for used in (*uses, ALWAYS) for found in self.resolve(place, used)]
        return own, harness

    def list_tests(self, file):
        return [name for name in parse(self.sources[file])[0] if name.startswith("test_")]


class Repeats:
    """Remembers the tests of the suites that it has read. Give it the newest first."""

    def __init__(self):
        self.tests, self.harness = set(), set()

    def read(self, suite, file):
        """Returns the names of the file's tests that add nothing to those read so far."""
        repeated = set()
        for test in suite.list_tests(file):
            own, harness = suite.collect(file, test)
            identity = (*suite.level, frozenset(own))
            uses_release = any(map(names_a_file, own)) or any(map(reads_the_release, harness))
            if identity in self.tests and harness <= self.harness and not uses_release:
                repeated.add(test)
            self.tests.add(identity)
            if not any("mark.sweep" in code for code in own):  # or it may not run
                self.harness |= harness
        return repeated
