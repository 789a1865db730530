#!/usr/bin/python3
"""The interface of the shared libraries, as one text.

Every function with its library and the version of its symbol, every struct with its layout, and every constant.

    tests/installed/interface.py BUILD           compares that of BUILD with interface.txt
    tests/installed/interface.py BUILD record    writes interface.txt anew
"""
import difflib
import pathlib
import re
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
HEADERS = sorted((ROOT / "include" / "idem").glob("*.h"))
RECORD = pathlib.Path(__file__).with_name("interface.txt")
CURE = """The interface is not what tests/installed/interface.txt says.
  What was added since the last release: record it, and if a release has symbols already, put the new ones under a new
  version in src/libidem.map.
  What was changed or removed after a release breaks every program: raise soversion in src/meson.build and the number
  of src/libidem0, too.
  To record: tests/installed/interface.py BUILD record
"""


def code(header):
    return code_of(header.read_text(encoding="utf-8"))


def code_of(text):
    """Without comments, lines of the preprocessor, and functions that are inline."""
    text = re.sub(r"/\*.*?\*/", " ", text, flags=re.S)
    text = re.sub(r"^#.*(\\\n.*)*$", "", text, flags=re.M)
    return re.sub(r"^static inline.*?^}", "", text, flags=re.M | re.S)


def declarations(text):
    """Name and declaration of each function and object that is exported."""
    for found in re.findall(r"\bIDEM_API\b(.*?);", text, re.S):
        line = " ".join(re.sub(r"\bIDEM_MUST_CHECK\b|\bextern\b", "", found).split())
        yield re.search(r"(\w+)\s*(\(|$|\[)", line).group(1), line


def declarators(body):
    """The names of a struct's members."""
    for line in re.sub(r"\balignas\(\d+\)", "", body).split(";"):
        pointers = re.findall(r"\(\*(\w+)\)", line)
        if pointers:
            yield pointers[0]
        elif line.strip():
            for part in line.split(","):
                yield re.search(r"(\w+)\s*(\[[^\]]*\]\s*)*(:\s*\d+\s*)?$", part).group(1)


def structs(text):
    for name, body in re.findall(r"^struct (idem_\w+) \{\n(.*?)^\};", text, re.M | re.S):
        assert "{" not in body, f"struct {name} has a struct inside: measure that too"
        yield name, list(declarators(body))


def enums(text):
    for name, body in re.findall(r"^enum (idem_\w+) \{\n(.*?)^\};", text, re.M | re.S):
        yield name, [part.split("=")[0].strip() for part in body.split(",") if part.strip()]


def measuring(text):
    """A program that prints the layouts."""
    lines = ["#include <stdio.h>", "#include <idem/idem.h>", *[f"#include <idem/{header.name}>" for header in HEADERS],
             "int main(void) {"]
    for name, members in structs(text):
        lines.append(f'printf("struct {name}: %zu bytes, aligned to %zu\\n", sizeof(struct {name}), '
                     f"_Alignof(struct {name}));")
        lines += [f'printf("    %zu %s, %zu bytes\\n", offsetof(struct {name}, {member}), "{member}", '
                  f"sizeof(((struct {name} *)0)->{member}));" for member in members]
    for name, constants in enums(text):
        lines.append(f'printf("enum {name}: %zu bytes\\n", sizeof(enum {name}));')
        lines += [f'printf("    %s = %d\\n", "{constant}", (int){constant});' for constant in constants]
    return "\n".join([*lines, "return 0; }"]) + "\n"


def layouts(text):
    with tempfile.TemporaryDirectory() as directory:
        source, program = pathlib.Path(directory, "layout.c"), pathlib.Path(directory, "layout")
        source.write_text(measuring(text), encoding="utf-8")
        subprocess.run(["cc", "-std=c11", "-I", ROOT / "include", source, "-o", program], check=True)
        return subprocess.run([program], check=True, capture_output=True, text=True).stdout


def exported(library):
    """Each symbol with its version, except those that only the adapter of the same version can use."""
    listed = subprocess.run(["nm", "-D", "--defined-only", library], check=True, capture_output=True, text=True).stdout
    names = [line.split()[2] for line in listed.splitlines() if line.split()[1] != "A" and "@IDEM_PRIVATE_" not in line]
    return dict(name.split("@@") if "@@" in name else (name, "no version") for name in names)


def symbols(build):
    """Of all libraries that programs are linked to: name, and library with version."""
    return {name: f"{library.name} {version}" for library in sorted(build.glob("*/libidem*.so"))
            for name, version in exported(library).items()}


def interface(build):
    text = "\n".join(code(header) for header in HEADERS)
    there = symbols(build)
    declared = dict(declarations(text))
    lines = [f"{there.get(name, 'NOT EXPORTED')} {line}" for name, line in sorted(declared.items())]
    lines += [f"{there[name]} {name}: IN NO HEADER" for name in sorted(set(there) - set(declared))]
    return "\n".join(lines) + "\n" + layouts(text)


def difference(build):
    recorded = RECORD.read_text(encoding="utf-8") if RECORD.exists() else ""
    return "\n".join(difflib.unified_diff(recorded.splitlines(), interface(build).splitlines(), "interface.txt",
                                          str(build), n=0, lineterm=""))


def main():
    if len(sys.argv) not in (2, 3) or sys.argv[2:] not in ([], ["record"]):
        sys.exit(__doc__)
    build = pathlib.Path(sys.argv[1])
    if len(sys.argv) == 3:
        RECORD.write_text(interface(build), encoding="utf-8")
    elif difference(build):
        sys.exit(CURE + difference(build))


if __name__ == "__main__":
    main()
