"""The blocks of the pages that explain codes: errors.md and admin.md."""
from markup import bullets, from_plain, paragraphs, table
from tables import Row


def errors(problems: list[Row]) -> dict[str, str]:
    rows = ([f"[`{row['name']}`](#{row['name']})", str(row["status"]), row["title"]] for row in problems)
    return {"codes": table(["code", "usual status", "title"], rows)}


def causes(rows: list[Row]) -> dict[str, str]:
    entries = []
    for row in rows:
        cures = {"Cure": row["cure"]} if row["file"] == row["cure"] else {"Cure in `idem.conf`": row["file"], "Cure in other forms": row["cure"]}
        entries += [f"### {row['name']}" + ("N" if row["name"].endswith("-") else ""), from_plain(row["meaning"]),
                    bullets([f"**Before you resolve it:** {from_plain(row['risk'])}", *(f"**{form}:** {from_plain(cure)}" for form, cure in cures.items())])]
    return {"causes": paragraphs(*entries)}
