"""Reads the product's tables from the program that tables.c makes."""
import dataclasses
import json
import pathlib
import re
import subprocess
from typing import Any

Row = dict[str, Any]


def read_tables(build: pathlib.Path) -> dict[str, list[Row]]:
    tables: dict[str, list[Row]] = {}
    for row in map(json.loads, subprocess.check_output([build / "scripts/docs/tables"]).splitlines()):
        tables.setdefault(row.pop("table"), []).append(row)
    return tables


@dataclasses.dataclass
class Setting:
    """A row of src/http/settings.def."""
    name: str
    type: str
    words: list[str]
    min: str | None
    max: str | None
    defaults: dict[str, str | None]  # for each host that has the setting
    unnamed_in: list[str]
    in_adapter: str | None
    has_directive: bool
    text: str
    node_text: str | None

    @property
    def option(self) -> str:
        """Its name in Node."""
        return "key" if self.name == "key_header" else re.sub(r"_(.)", lambda found: found[1].upper(), self.name)

    def is_named_in(self, host: str) -> bool:
        return host in self.defaults and host not in self.unnamed_in
