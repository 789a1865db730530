"""The blocks of metrics.md, from the module's table of metrics."""
import re

from markup import bullets, code, codes, paragraphs
from source_text import ROOT, STRING, CSource, find, find_rows

PREFIX = "ngx_http_idempotency_"


def read_printed_labels(source: CSource, function: str) -> dict[str, list[str]]:
    """Returns the labels in a function's formats. Their values stand there, or in the arrays that follow."""
    body = find(rf"^{function}\(.*?^}}", source.text)[0]
    arrays = re.findall(rf"({PREFIX}\w+)\[", body)
    labels: dict[str, list[str]] = {}
    for label, value in re.findall(r',(\w+)=\\"(%s|\w+)\\"', body):
        values = labels.setdefault(label, [])
        if value != "%s":
            values.append(value)
        elif arrays:
            values += source.strings(arrays.pop(0))
    return labels


def read_labels(source: CSource, members: dict[str, str]) -> dict[str, list[str]]:
    if "by_key_file" in members:
        return {"file": [], **read_printed_labels(source, PREFIX + "key_troubles")}
    labels: dict[str, list[str]] = {"store": []}
    if "by_server" in members:
        labels["zone"] = []
    if "label" in members:
        labels[members["label"]] = source.strings(members["values"])
    if "print" in members:
        labels |= read_printed_labels(source, members["print"])
    return labels


def blocks() -> dict[str, str]:
    source = CSource(*(str(path) for path in sorted(ROOT.glob("nginx/*/*.c"))))
    array = source.array(PREFIX + "families")
    made = {}
    for name, kind, text, rest in find_rows(rf'{{ "(\w+)", "(\w+)", [^,]+,\s*({STRING}),(.*?)}}', array, array.count('{ "')):
        members = dict(re.findall(r'\.(\w+) = "?(\w+)', rest))
        labels = read_labels(source, members)
        made[name + ("_total" if kind == "counter" else "")] = paragraphs(
            source.string(text) + (" Only Redis and PostgreSQL have it." if "on_server" in members else ""),
            bullets([f"Type: {kind}. Labels: {codes(labels)}.",
                     *(f"{code(label)} is one of {codes(values)}." for label, values in labels.items() if values)]))
    return made
