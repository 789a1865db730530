"""The man pages: man finds one for each function, and it says what the header says."""
import os
import re
import subprocess

import interface
import pytest

pytestmark = pytest.mark.release


def man(installed, page):
    """A page as man shows it, with one space between words."""
    pages = next(installed.root.rglob("man3")).parent
    run = subprocess.run(["man", "--warnings", "--no-hyphenation", "-M", str(pages), "3", page], capture_output=True,
                         text=True, check=False, env=dict(os.environ, MANWIDTH="200", LC_ALL="C.UTF-8"))
    assert (run.returncode, run.stderr) == (0, "")
    return re.sub(r"\s+", " ", re.sub(r".\x08", "", run.stdout))


def page_of(header):
    return {"idem.h": "libidem", "open.h": "idem_open.h"}.get(header.name, f"idem_{header.stem}")


@pytest.mark.parametrize("function", ["idem_begin", "idem_open"])
def test_a_function_leads_to_the_page_of_its_header(installed, function):
    assert "NAME idem_call, idem_open, idem_close, " in man(installed, function)


@pytest.mark.parametrize("header", interface.HEADERS, ids=lambda header: header.name)
def test_each_function_of_a_header_has_a_page(installed, header):
    pages = next(installed.root.rglob("man3"))
    for name, _ in interface.declarations(interface.code(header)):
        page = (pages / f"{name}.3").read_text(encoding="utf-8")
        assert page == f".so man3/{page_of(header)}.3\n" or page.startswith(f".TH {name.upper()} 3 ")


@pytest.mark.parametrize("header", interface.HEADERS, ids=lambda header: header.name)
def test_each_header_is_told_whole(installed, header):
    text = man(installed, page_of(header))
    for comment in re.findall(r"/\*(.*?)\*/", header.read_text(encoding="utf-8"), re.S):
        for word in re.sub(r"^ *\*", "", comment, flags=re.M).replace(" - ", " ").split():
            assert word.rstrip(".") in text
    for name, line in interface.declarations(interface.code(header)):
        assert f" {name}" in text[:text.index(" SYNOPSIS ")]
        assert re.sub(r"\s", "", line) in re.sub(r"\s", "", text)
    for kind in (interface.structs, interface.enums):
        for name, members in kind(interface.code(header)):
            assert all(re.search(rf"\b{member}\b", text) for member in (name, *members))


@pytest.mark.parametrize("header", interface.HEADERS, ids=lambda header: header.name)
def test_a_program_is_built_as_the_page_says(installed, tmp_path, header):
    """One that uses all functions of the header."""
    text = man(installed, page_of(header))
    packages = re.search(r"link with \$\(pkg-config --cflags --libs ([^)]*)\)", text).group(1).split()
    names = [name for name, _ in interface.declarations(interface.code(header))]
    source = tmp_path / "all.c"
    source.write_text(f"#include <idem/{header.name}>\nconst void *all[] = {{{', '.join(['0', *('&' + name for name in names)])}}};\n"
                      "int main(void) { return all[0] != 0; }\n", encoding="utf-8")
    run = subprocess.run(["cc", *installed.flags("--cflags", packages=packages), source, "-o", tmp_path / "all",
                          *installed.flags("--libs", packages=packages)], capture_output=True, text=True, check=False)
    assert run.returncode == 0, run.stderr


def test_the_first_page_names_all_others(installed):
    text = man(installed, "libidem")
    assert all(header.name == "idem.h" or f"{page_of(header)}(3)" in text for header in interface.HEADERS)


@pytest.mark.parametrize("header", interface.HEADERS, ids=lambda header: header.name)
def test_no_function_stands_without_a_word_of_its_own(header):
    """All that comes before the second comment has the header's alone."""
    beginning = header.read_text(encoding="utf-8").split("\n/*", 1)[0]
    assert not list(interface.declarations(interface.code_of(beginning)))
