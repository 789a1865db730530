#!/usr/bin/python3
"""Doxygen's filter: prints a header, whose comments are for people, with comments as Doxygen wants them.

    reference.py HEADER

What is said stands before what it speaks of, and holds up to the next empty line; or, of a member, behind it.
"""
import pathlib
import re
import sys
from collections.abc import Iterator

import manual

DECLARATION = re.compile(r"\n*(?:#define (?:[^\n]*\\\n)*[^\n]*|[^#;{]*(?:\{.*?^\}[^;\n]*)?;?)\n?", re.M | re.S)
TOKEN = re.compile(r"/\*.*?\*/|\n[ \t]*\n|\n|[;,{}]|[^;,{}/\n]+|/", re.S)


def escaped(line: str) -> str:
    return re.sub(r"([\\@<>&#%])", r"\\\1", line)


def told(comment: str, mark: str = "/**") -> str:
    """Prose and lists as they are; what is indented, letter for letter."""
    lines = []
    for block in manual.paragraphs(manual.unstarred(comment)):
        drawn = any(line.startswith("  ") for line in block) and not re.match(r" *- ", block[0])
        lines += ["@verbatim", *block, "@endverbatim", ""] if drawn else [*map(escaped, block), ""]
    return "\n".join([mark, *lines]) + "*/\n"


def with_members(code: str) -> Iterator[str]:
    """A declaration, and what is said of its members."""
    said, between, at_start = None, True, True  # before a member; after the last one; of a line
    depth = 0  # of parentheses
    for token in TOKEN.findall(code):
        if token.startswith("/*") and at_start:
            said = token[2:-2]
            continue
        if token.startswith("/*"):
            token = told(token[2:-2], "/**<")
        elif token.startswith("\n"):
            at_start = True
            said = None if token.count("\n") > 1 else said
        elif token in ";,{":
            between = depth == 0
        elif token.strip():
            if between and said:
                yield told(said)
            between = at_start = False
            depth += token.count("(") - token.count(")")
        yield token


def documented(header: pathlib.Path) -> Iterator[str]:
    """Piece by piece."""
    for number, (comment, code) in enumerate(manual.pieces(header.read_text(encoding="utf-8"))):
        about = told(comment)
        if number == 0:
            place = "@mainpage libidem" if header.name == "idem.h" else f"@file {header.name}"
            yield about.replace("/**", f"/** {place}", 1)
        for one in filter(str.strip, DECLARATION.findall(code)):
            if number == 0 or one.startswith("\n"):
                about = ""
            yield about + "".join(with_members(one.strip("\n"))) + "\n"


if __name__ == "__main__":
    print("".join(documented(pathlib.Path(sys.argv[1]))))
