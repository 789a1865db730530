#!/usr/bin/python3
"""Writes the generated blocks of the reference pages in docs/.

A block stands between the lines "<!-- generated: NAME -->" and "<!-- end -->". The rest of a page is kept.
"""
import argparse
import difflib
import pathlib
import re
import sys

import page_admin
import page_codes
import page_commands
import page_defaults
import page_metrics
import page_node
from source_text import ROOT, Mismatch

BLOCK = re.compile(r"^<!-- generated: ([^\n]+) -->\n(?:(?!<!--).)*^<!-- end -->$", re.M | re.S)


def make_blocks(build: pathlib.Path) -> dict[str, dict[str, str]]:
    return {
        "admin-api.md": page_admin.blocks(),
        "causes.md": page_codes.causes(),
        "commands.md": page_commands.blocks(build / "cli/idem"),
        "defaults.md": page_defaults.blocks(),
        "errors.md": page_codes.errors(),
        "metrics.md": page_metrics.blocks(),
        "node-options.md": page_node.blocks(),
        "warnings.md": page_codes.warnings(),
    }


def fill(page: str, text: str, blocks: dict[str, str]) -> str:
    placed = BLOCK.findall(text)
    faults = [f'{page} lacks "{name}": add an entry with the lines "<!-- generated: {name} -->" and "<!-- end -->"'
              for name in blocks if name not in placed]
    faults += [f'{page} has "{name}", which the sources lack: remove its entry' for name in placed if name not in blocks]
    if faults:
        raise Mismatch("\n".join(faults))
    return BLOCK.sub(lambda block: f"<!-- generated: {block[1]} -->\n\n{blocks[block[1]]}\n\n<!-- end -->", text)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path, help="a build directory with an up-to-date idem command")
    parser.add_argument("--check", action="store_true", help="write nothing, and fail if a page would change")
    arguments = parser.parse_args()
    differences: list[str] = []
    for page, blocks in make_blocks(arguments.build).items():
        path = ROOT / "docs" / page
        old = path.read_text("utf-8")
        new = fill(f"docs/{page}", old, blocks)
        if arguments.check:
            differences += difflib.unified_diff(old.splitlines(True), new.splitlines(True), f"docs/{page}", "the sources", n=0)
        elif new != old:
            path.write_text(new, "utf-8")
            print(f"Updated docs/{page}")
    if differences:
        sys.exit("".join(differences) + 'The reference differs from the sources: run "make docs".')


if __name__ == "__main__":
    try:
        main()
    except (Mismatch, OSError) as error:
        sys.exit(str(error))
