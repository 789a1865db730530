#!/usr/bin/python3
"""Makes the man pages of the library from its headers, so that there is one text of each function.

    manual.py VERSION DIRECTORY

writes a page for each header (idem_call.3), which is also the page of its functions (idem_begin.3 leads there), and
libidem.3, which is about all of them. The page of idem/open.h is idem_open.h.3, for idem_open() is a function of another. Meson calls it when it installs, with the DIRECTORY below the prefix.
"""
import functools
import os
import pathlib
import re
import sys
from collections.abc import Iterator

HEADERS = sorted(pathlib.Path(__file__).resolve().parents[1].glob("include/idem/*.h"))
# What pkg-config is asked for, by header; all others are in libidem.
PACKAGES = {"microhttpd": "libidem\\-microhttpd", "postgres_transaction": "libidem libpq"}
# Comments; what the compiler alone reads is taken out before.
COMMENT = re.compile(r"/\*(.*?)\*/", re.S)
PLUMBING = re.compile(r'^#(ifn?def|if|endif|include|define IDEM_(\w+_H$|API\b|MUST_CHECK\b)).*\n|^extern "C" \{\n|^\}\n(?=#endif)', re.M)


def escaped(line: str) -> str:
    line = line.replace("\\", "\\e").replace("-", "\\-")
    return "\\&" + line if line[:1] in (".", "'") else line


def unstarred(comment: str) -> list[str]:
    """The lines of a comment, without what makes it one."""
    return [re.sub(r"^\s*\* ?", "", line).rstrip() for line in comment.strip("\n").split("\n")]


def paragraphs(lines: list[str]) -> Iterator[list[str]]:
    block = []
    for line in [*lines, ""]:
        if line.strip():
            block.append(line)
        elif block:
            yield block
            block = []


def rendered(lines: list[str]) -> Iterator[str]:
    """Prose; what is indented stays as it is, and what begins with "- " is a list."""
    for block in paragraphs(lines):
        if re.match(r" *- ", block[0]):
            for line in block:
                if re.match(r" *- ", line):
                    yield ".IP \\(bu 2"
                yield escaped(re.sub(r"^ *- +", "", line).strip())
            yield ".PP"
        elif any(line.startswith("  ") for line in block):
            yield from (".PP", ".nf", *map(escaped, block), ".fi")
        else:
            yield from (".PP", *(escaped(line.strip()) for line in block))


def pieces(text: str) -> Iterator[tuple[str, str]]:
    """(comment, code), in order; either may be empty. A comment inside of a declaration belongs to that."""
    text = re.sub(r"^#ifdef __cplusplus\n.*?^#endif\n", "", text, flags=re.M | re.S)
    text = PLUMBING.sub("", text)
    for block in re.split(r"\n(?=/\*)", text.strip()):
        comment, code = "", block
        if block.startswith("/*"):
            end = block.index("*/") + 2
            comment, code = block[2:end - 2], block[end:]
        code = re.sub(r"\bIDEM_API |\bextern (?=const)| IDEM_MUST_CHECK\b|\bIDEM_MUST_CHECK ", "", code)
        yield comment, code.strip("\n")


def functions(text: str) -> list[str]:
    """The names of what a header exports, in order."""
    found = re.findall(r"\bIDEM_API\b([^;]*?)(\w+)\s*(?=\(|;)", COMMENT.sub(" ", PLUMBING.sub("", text)))
    return [name for _, name in found]


@functools.cache
def title(header: pathlib.Path) -> str:
    """A name that a function of another header has is that function's."""
    if header.name == "idem.h":
        return "libidem"
    name = "idem_" + header.stem
    taken = any(name in functions(other.read_text(encoding="utf-8")) for other in HEADERS if other != header)
    return name + ".h" if taken else name


def beginning(header: pathlib.Path, version: str, text: str) -> tuple[list[str], list[str]]:
    """Up to the synopsis, and the rest of the first comment."""
    first = unstarred(COMMENT.findall(text)[0])
    heading = " ".join(next(paragraphs(first))).split(" - ", 1)[1]
    sentence = re.match(r"(.*?)(?:\.|(?<=\?))( +|$)(.*)", heading)
    if sentence is None:
        sys.exit(f"{header}: its first comment must begin with a whole sentence")
    about, _, more = sentence.groups()
    names = [title(header), *(name for name in functions(text) if name != title(header))]
    lines = [f'.TH {title(header).upper()} 3 "" "Idem {version}" "The library of Idem"', ".SH NAME",
             f"{', '.join(names)} \\- {escaped(about)}", ".SH SYNOPSIS", ".nf", f".B #include <idem/{header.name}>",
             ".fi", ".PP", "Compile and link with", f".BR \"$(pkg\\-config \\-\\-cflags \\-\\-libs {PACKAGES.get(header.stem, 'libidem')})\" ."]
    rest = [[more]] * bool(more) + list(paragraphs(first))[1:]
    return lines, [line for block in rest for line in [*block, ""]]


def page(header: pathlib.Path, version: str) -> str:
    text = header.read_text(encoding="utf-8")
    lines, idea = beginning(header, version, text)
    lines += [".SH DESCRIPTION", *rendered(idea)]
    for number, (comment, code) in enumerate(pieces(text)):
        if code.strip():
            lines += [".PP", ".nf", *map(escaped, code.expandtabs(8).split("\n")), ".fi"]
        if number > 0:  # the first comment has been told
            told = list(rendered(unstarred(comment)))
            lines += [".RS 4", *told, ".RE"] if code.strip() else told
    lines += [".SH SEE ALSO", ", ".join(f"{title(other)}(3)" for other in HEADERS if other != header)]
    return "\n".join(lines) + "\n"


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    directory = pathlib.Path(os.environ.get("MESON_INSTALL_DESTDIR_PREFIX", "."), sys.argv[2], "man3")
    directory.mkdir(parents=True, exist_ok=True)
    pages = {}
    for header in HEADERS:
        for name in functions(header.read_text(encoding="utf-8")):
            pages[directory / f"{name}.3"] = f".so man3/{title(header)}.3\n"
        pages[directory / f"{title(header)}.3"] = page(header, sys.argv[1])
    for path, text in pages.items():
        path.write_text(text, encoding="utf-8")
    if "MESON_BUILD_ROOT" in os.environ:  # for `make uninstall`: Meson does not list what a script installs
        listing = pathlib.Path(os.environ["MESON_BUILD_ROOT"], "meson-logs/man-pages.txt")
        listing.unlink(missing_ok=True)  # it may be root's
        listing.write_text("".join(f"{path}\n" for path in pages), encoding="utf-8")


if __name__ == "__main__":
    main()
