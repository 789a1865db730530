"""Reads the numbers of the engine's messages from its C headers, for the three packages."""

import re

from .files import ROOT

HEADERS = "src/host/channel.h", "src/host/driver.h", "src/http/settings.h", "src/warnings/language.h", "wasm/engine.h"


def read_constants() -> dict[str, str]:
    """Returns the members of the headers' enums, and the FAULT_ codes. Each value is a valid literal in JavaScript,
    Python and Go.
    """
    constants = {}
    for header in HEADERS:
        text = re.sub(r"/\*.*?\*/", "", (ROOT / header).read_text("utf-8"), flags=re.S)
        for members in re.findall(r"\benum \w* ?\{(.*?)\}", text, re.S):
            value = -1
            for member in filter(str.strip, members.split(",")):
                name, _, given = map(str.strip, member.partition("="))
                value = int(given, 0) if given else value + 1
                constants[name] = str(value)
        constants.update(re.findall(r'^#define (FAULT_\w+) ("[^"]*")', text, re.M))
    return constants
