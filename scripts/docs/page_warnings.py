"""The blocks of warnings.md, from the table of warnings."""
import re
from collections.abc import Iterator

from markup import bullets, from_plain, paragraphs, sentence
from tables import Row

FORMS = {"gateway": "Gateway and module", "node": "Node", "adapter": "Adapter", "embedded": "Node and adapter"}


def word(text: str, row: Row) -> str:
    values = dict(zip(["detail", "detail2", "detail3", "detail4"], row.get("detail", "…").split("\n")), level=row["level"])
    text = re.sub(r"{(\w+)}", lambda name: values.get(name[1], "…"), text)
    return sentence(from_plain(re.sub(r"(the option|the property|its command) (\w+)", r"\1 `\2`", text)))


def describe_row(row: Row) -> Iterator[str]:
    """A host that words a warning itself has no texts in the table, so the page gives them."""
    if row.get("cause") not in (None, "{subject}", "{detail}"):
        yield "> " + word(row.get("lead", "") + row["cause"], row)
    yield bullets(f"**{form}:** {word(row[member], row)}" for member, form in FORMS.items() if row.get(member))


def describe_code(rows: list[Row]) -> str:
    name, members = rows[0]["code"], {member for row in rows for member in row}
    switches = []
    if "gateway" in members:
        switches += [f"`--set silence={name}` (gateway)", f"`idempotency_silence {name};` (module)"]
    if members & {"node", "embedded"}:
        switches.append(f'`silence: ["{rows[0].get("node_code", name)}"]` (Node)')
    if members & {"adapter", "embedded"}:
        switches.append("[`silence`](#switch-a-warning-off) (adapter)")
    return f"Harm: {rows[0]['harm']}. Off switch: {', '.join(switches)}."


def blocks(table: list[Row]) -> dict[str, str]:
    """A row lacks the members that are not set."""
    made = {}
    for name in dict.fromkeys(row["code"] for row in table):
        rows = [row for row in table if row["code"] == name]
        made[name] = paragraphs(*(text for row in rows for text in describe_row(row)), describe_code(rows))
        if "node_code" in rows[0]:
            made[rows[0]["node_code"]] = f"This is Node's name for [`{name}`](#{name})."
    listed = sorted(row["code"] for row in table if row.get("is_listed"))
    return {**made, "on the status page": ", ".join(f"[`{name}`](#{name})" for name in listed) + "."}
