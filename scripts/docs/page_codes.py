"""The blocks of the pages that explain codes: reference/errors.md and operate/doubts.md."""
from markup import table
from tables import Row


def errors(problems: list[Row]) -> dict[str, str]:
    rows = ([f"[`{row['name']}`](#{row['name']})", str(row["status"]), row["title"]] for row in problems)
    return {"codes": table(["code", "usual status", "title"], rows)}


def causes(rows: list[Row]) -> dict[str, str]:
    """The page explains each cause by hand. A name that ends in a dash stands for one cause for each status."""
    names = (row["name"] + "N" * row["name"].endswith("-") for row in rows)
    return {"causes": ", ".join(f"[`{name}`](#{name.lower()})" for name in names) + "."}
