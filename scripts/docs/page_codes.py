"""The blocks of the pages that explain codes: errors.md, warnings.md, causes.md."""
import re
from collections.abc import Iterator

from markup import bullets, from_plain, paragraphs, sentence, table
from source_text import STRING, CSource
from tables import Row

FORMS = {"gateway": "Gateway and module", "node": "Node", "adapter": "Adapter", "embedded": "Node and adapter"}
# These warnings come from locations that are not guarded.
OF_PAGES = ("status-public", "admin-without-tls")


def errors(problems: list[Row]) -> dict[str, str]:
    rows = ([f"[`{row['name']}`](#{row['name']})", str(row["status"]), row["title"]] for row in problems)
    return {"codes": table(["code", "usual status", "title"], rows)}


def causes(rows: list[Row]) -> dict[str, str]:
    entries = []
    for row in rows:
        entries += [f"## {row['name']}" + ("N" if row["name"].endswith("-") else ""), from_plain(row["meaning"]),
                    bullets([f"**Before you resolve it:** {from_plain(row['risk'])}", f"**Cure:** {from_plain(row['cure'])}"])]
    return {"causes": paragraphs(*entries)}


def read_catalog() -> dict[str, list[dict[str, str]]]:
    """Returns the members of each entry, by its code. Several entries can share a code."""
    source = CSource("src/warnings/catalog.c")
    catalog: dict[str, list[dict[str, str]]] = {}
    for name, text in re.findall(r"\[(IDEM_WARN_\w+)\] =(.*?)(?=\[IDEM_WARN_|\Z)", source.array("entries"), re.S):
        entry = {member: source.string(value) for member, value in re.findall(rf"\.(\w+) = ({STRING})", text)}
        catalog.setdefault(entry["code"], []).append({**entry, "name": name})
    return catalog


def word(text: str) -> str:
    text = re.sub(r"{subject}|{detail}", "…", text.replace(", or {detail}", ", or enlarge the store as the message says"))
    return sentence(from_plain(re.sub(r"(the option|the property|its command) (\w+)", r"\1 `\2`", text)))


def describe_warning(entry: dict[str, str]) -> Iterator[str]:
    """A host that words a warning itself has no texts in the catalog, so the page gives them."""
    if entry.get("cause", "{subject}") != "{subject}":
        yield "> " + word(entry.get("lead", "") + entry["cause"])
    yield bullets(f"**{form}:** {word(entry[member])}" for member, form in FORMS.items() if entry.get(member))


def describe_switch(entries: list[dict[str, str]]) -> str:
    name, members = entries[0]["code"], {member for entry in entries for member in entry}
    if name in OF_PAGES:
        return f"Off switch: `--set silence={name}` (gateway), `idempotency_silence {name};` in the page's location (module)."
    switches = []
    if "gateway" in members:
        switches += [f"`--set silence={name}` (gateway)", f"`idempotency_silence {name};` (module)"]
    if members & {"node", "embedded"}:
        switches.append(f'`silence: ["{entries[0].get("node_code", name)}"]` (Node)')
    if members & {"adapter", "embedded"}:
        switches.append("[`silence`](#switch-a-warning-off) (adapter)")
    return f"Off switch: {', '.join(switches)}."


def warnings() -> dict[str, str]:
    blocks, listed = {}, []
    on_status_page = re.findall(r"\w+", CSource("src/warnings/catalog.h").text.partition("IDEM_WARN_LISTED_COUNT")[0])
    for name, entries in read_catalog().items():
        blocks[name] = paragraphs(*(text for entry in entries for text in describe_warning(entry)), describe_switch(entries))
        if "node_code" in entries[0]:
            blocks[entries[0]["node_code"]] = f"This is Node's name for [`{name}`](#{name})."
        if entries[0]["name"] in on_status_page:
            listed.append(f"[`{name}`](#{name})")
    return {**blocks, "on the status page": ", ".join(sorted(listed)) + "."}
