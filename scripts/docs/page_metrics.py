"""The blocks of monitoring.md, from the module's table of metrics."""
from markup import bullets, code, codes, paragraphs
from tables import Row

FIRST_LABELS = {"ZONE": ["store", "zone"], "STORE": ["store"], "REMOTE_STORE": ["store"], "GATEWAY": []}


def describe(row: Row) -> str:
    labels = [label.partition("=") for label in FIRST_LABELS[row["of"]] + row["labels"].split()]
    return paragraphs(
        row["help"] + (" Only Redis and PostgreSQL have it." if row["of"] == "REMOTE_STORE" else ""),
        bullets([f"Type: {row['type']}. Labels: {codes(name for name, _, _ in labels)}.",
                 *(f"{code(name)} is one of {codes(values.split(','))}." for name, _, values in labels if values)]))


def blocks(table: list[Row]) -> dict[str, str]:
    return {row["name"] + ("_total" if row["type"] == "counter" else ""): describe(row) for row in table}
