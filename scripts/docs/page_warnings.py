"""The table of risks in reference/warnings.md, from the table of warnings.

The page words its fixes by hand, because a log line is too terse for it. tests/installed/test_docs_warnings.py holds
those fixes to the settings that the log lines name.
"""
from markup import code, table
from tables import Row

RISKS = {
    "leak": "Somebody gets data that is meant for another.",
    "repeat": "A request runs twice.",
    "refusal": "A good request is not executed, or does not get its response.",
    "note": "The risk is low.",
}


def link_codes(rows: list[Row], harm: str) -> str:
    return ", ".join(f"[`{name}`](#{name})" for name in sorted({row["code"] for row in rows if row["harm"] == harm}))


def blocks(rows: list[Row]) -> dict[str, str]:
    return {"risks": table(["risk", "`harm`", "warnings"], ([risk, code(harm), link_codes(rows, harm)] for harm, risk in RISKS.items()))}
