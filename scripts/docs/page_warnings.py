"""The blocks of warnings.md, from the table of warnings."""
import re
from collections.abc import Iterator

from markup import bullets, from_plain, paragraphs, sentence
from tables import Row

FORMS = {"gateway": "Gateway and module", "node": "Node", "adapter": "Adapter", "embedded": "Node and adapter"}
# A message must give this advice in full. The page gives it once, and each entry links to that.
KEEP_SCOPE = re.compile(r',? and keep the old scope as "idempotency_former_scope" for one ttl(?! \(old)'
                        r'|,? and keep the old value as "former-caller" for one ttl'
                        r"| Keep the old function as formerScope for one ttl\.| Retries of earlier requests then run again, [^.]*\.")


def word(text: str, row: Row) -> str:
    values = dict(zip(["detail", "detail2", "detail3", "detail4"], row.get("detail", "…").split("\n")), level=row["level"])
    values.update(subject=row.get("subject", "…"), route="location", guarded_route="guarded location")
    text = re.sub(r"{(idempotency_\w+)}", r"\1", text).replace("_setting}", "}")
    text = re.sub(r"{(\w+)}", lambda name: values.get(name[1], "…"), KEEP_SCOPE.sub("", text))
    return sentence(from_plain(re.sub(r"(the option|the property|its command) (\w+)", r"\1 `\2`", text)))


def describe_row(row: Row) -> Iterator[str]:
    """A host that words a warning itself has no texts in the table, so the page gives them."""
    if row.get("cause") not in (None, "{subject}", "{detail}"):
        yield "> " + word(row.get("lead", "") + row["cause"], row)
    cures = {form: word(row[member], row) for member, form in FORMS.items() if row.get(member)}
    if row.get("file") and word(row["file"], row) != cures[FORMS["gateway"]]:
        cures = {"Gateway with `idem.conf`": word(row["file"], row), "Module and gateway with older flags": cures.pop(FORMS["gateway"]), **cures}
    yield bullets(f"**{form}:** {cure}" for form, cure in cures.items())


def describe_code(rows: list[Row]) -> str:
    notes = [f"Harm: {rows[0]['harm']}."]
    if "node_code" in rows[0]:
        notes.append(f"In Node, its code is `{rows[0]['node_code']}`.")
    if any(KEEP_SCOPE.search(row.get(form, "")) for row in rows for form in FORMS):
        notes.append("**[Keep the old scope](#apply-a-cure) when you change it.**")
    return " ".join(notes)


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
