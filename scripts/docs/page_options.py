"""The blocks of packages/options.md: each option's name in the three packages, and its description from Node's declarations."""
import re

from markup import anchor, code, codes, table
from page_node import DECLARATIONS, Member, heading_of, read_members
from source_text import Mismatch, find, read
from tables import Setting

LANGUAGES = ["Node", "Python", "Go"]
ABSENT = "—"
# These options connect a library, so the driver does not know them.
LIBRARIES = ["prometheus", "opentelemetry"]
# These differ by language, so the page describes them, and only their names are generated.
DESCRIBED_BY_PAGE = ["scope", "former-scope", "key", "answers", "outcome", "ask", "transaction", "on-result", "logger", *LIBRARIES]
WITHOUT_EFFECT = "defaults"
# The entry of each option that has none under its own name.
ENTRIES = {"user": "scope", "former-user": "former-scope", "ask-job": "ask", "guard-tx": "transaction"}
NOTES = {
    "wait": "In Django and Flask, [the default has limits](packages/python-frameworks.md#waiting-duplicates), and in Celery it is 0.",
    "timeout": "This [differs by framework](packages/responses.md#differences-between-frameworks).",
    "stream": "This [differs by framework](packages/responses.md#differences-between-frameworks).",
    "max-body": "A large body [waits in a temporary file](packages/responses.md#uploads).",
}
# Phrases of Node's comments, as a page for all packages needs them.
PHRASES = {
    "the options of `createIdem()`": "the general options",
    "`createIdem()`": "the general options",
    "With HTTP/2,": "With HTTP/2 in Node,",
}


def read_python_options() -> list[str]:
    classes = re.findall(r"^class \w+Options\(.*?\n\n\n", read("python/idem_middleware/_options.py"), re.M | re.S)
    guards = [find(r"^def idempotent\(.*?^\)", read(f"python/idem_middleware/{name}.py"))[0] for name in ("fastapi", "django/__init__")]
    return list(dict.fromkeys(re.findall(r"^    (\w+): ", "".join(classes + guards), re.M)))


def read_go_options() -> list[str]:
    functions = re.findall(r"^func (?!Set\()([A-Z]\w*)\(.* Option \{", read("go/options.go"), re.M)
    return ["GuardTx", *functions]


def read_spellings() -> dict[str, list[str]]:
    """Returns the three cells of each entry."""
    in_node = [option.name for option in read_members("Options") + read_members("StoreOptions")]
    entries: dict[str, list[list[str]]] = {}
    for column, names in enumerate([in_node, read_python_options(), read_go_options()]):
        for name in names:
            heading = ENTRIES.get(heading_of(name), heading_of(name))
            entries.setdefault(heading, [[], [], []])[column].append(name)
    for heading, (node, python, go) in entries.items():
        if not node and heading not in DESCRIBED_BY_PAGE:
            raise Mismatch(f"Node lacks the option {heading}: describe it in docs/packages/options.md, and add it to DESCRIBED_BY_PAGE")
        if node and python and not go and heading not in LIBRARIES:  # The driver applies it, so Go needs no function.
            go.append(f'Set("{heading}", …)')
    return {heading: [codes(names) or ABSENT for names in columns] for heading, columns in entries.items()}


def find_details(option: Member) -> str:
    """Returns the address of the gateway's setting of that name, or "" if there is none."""
    directive = "idempotency_" + heading_of(option.name).replace("-", "_")
    exists = anchor(directive) in read("docs/gateway/settings.md") and "=>" not in option.type
    return f"gateway/settings.md#{directive}" if exists else ""


def describe_values(option: Member, settings: list[Setting]) -> str:
    for row in settings:
        if heading_of(row.name) == heading_of(option.name) and row.min:
            return f"from `{row.min}` to `{row.max}`"
    if "=>" in option.type:
        return "a function of the request"
    if option.type.endswith("[]"):
        return "a list"
    if "|" in option.type or option.type.startswith('"'):
        return codes(option.type.split(" | "))
    return "true or false" if option.type == "boolean" else "a text"


def describe(option: Member, cells: list[str], settings: list[Setting]) -> list[str]:
    if not option.text:
        raise Mismatch(f"the option {option.name} needs a comment in {DECLARATIONS}")
    heading = heading_of(option.name)
    text = re.sub(r"`([a-z]+[A-Z]\w+)`", lambda name: code(heading_of(name[1])), option.text)
    for phrase, replacement in PHRASES.items():
        text = text.replace(phrase, replacement)
    if heading in NOTES:
        text += " " + NOTES[heading]
    if details := find_details(option):
        text += f" [Details]({details})."
    return [anchor(heading) + "<br>".join(cells), describe_values(option, settings), text]


def list_names(cells: list[str]) -> str:
    return " ".join(f"{language}: {names}." for language, names in zip(LANGUAGES, cells, strict=True) if names != ABSENT)


def blocks(settings: list[Setting]) -> dict[str, str]:
    spellings = read_spellings()
    others = [describe(option, spellings[heading], settings) for option in read_members("Options")
              if (heading := heading_of(option.name)) not in [*DESCRIBED_BY_PAGE, WITHOUT_EFFECT]]
    return {
        **{heading: list_names(spellings[heading]) for heading in DESCRIBED_BY_PAGE},
        "others": table(["<br>".join(LANGUAGES), "value", "meaning"], others),
    }
