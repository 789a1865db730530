"""The blocks of metrics.md, from the module's table of metrics."""
import re

from markup import bullets, code, codes, paragraphs
from source_text import STRING, CSource

FIRST_LABELS = {"ZONE": ["store", "zone"], "STORE": ["store"], "REMOTE_STORE": ["store"], "GATEWAY": []}


def describe(row: dict[str, str]) -> str:
    labels = [label.partition("=") for label in FIRST_LABELS[row["of"]] + row["labels"].split()]
    return paragraphs(
        row["help"] + (" Only Redis and PostgreSQL have it." if row["of"] == "REMOTE_STORE" else ""),
        bullets([f"Type: {row['type']}. Labels: {codes(name for name, _, _ in labels)}.",
                 *(f"{code(name)} is one of {codes(values.split(','))}." for name, _, values in labels if values)]))


def blocks() -> dict[str, str]:
    source = CSource("nginx/status/metrics.def")
    table = [{"name": name, "type": kind, "of": of, "labels": source.string(labels), "help": source.string(text)} for name, kind, of, labels, text
             in re.findall(rf'METRIC\("(\w+)", "(\w+)", \S+\s+(\w+),\s*({STRING}),\s*({STRING}),', source.text)]
    return {row["name"] + ("_total" if row["type"] == "counter" else ""): describe(row) for row in table}
