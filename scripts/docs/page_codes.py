"""The blocks of the pages that explain codes: errors.md and admin.md."""
from markup import bullets, from_plain, paragraphs, table
from tables import Row


def errors(problems: list[Row]) -> dict[str, str]:
    rows = ([f"[`{row['name']}`](#{row['name']})", str(row["status"]), row["title"]] for row in problems)
    return {"codes": table(["code", "usual status", "title"], rows)}


def causes(rows: list[Row]) -> dict[str, str]:
    entries = []
    for row in rows:
        entries += [f"### {row['name']}" + ("N" if row["name"].endswith("-") else ""), from_plain(row["meaning"]),
                    bullets([f"**Before you resolve it:** {from_plain(row['risk'])}", f"**Cure:** {from_plain(row['cure'])}"])]
    return {"causes": paragraphs(*entries)}
