"""The reference as HTML: it has every symbol, and what nobody has documented is an error."""
import re
import shutil
import subprocess

import interface
import pytest
from prefix import ROOT

pytestmark = pytest.mark.release


def make(directory, build):
    return subprocess.run(["make", "-s", "-C", directory, f"BUILD={build}", "reference"], capture_output=True, text=True,
                          check=False)


@pytest.fixture(name="reference", scope="module")
def _reference(tmp_path_factory):
    build = tmp_path_factory.mktemp("build")
    made = make(ROOT, build)
    assert (made.returncode, made.stderr) == (0, "")
    assert made.stdout == f"{build}/reference/index.html\n"
    return build / "reference"


def page_of(header):
    return f"{header.stem.replace('_', '__')}_8h.html"


@pytest.mark.parametrize("header", [header for header in interface.HEADERS if header.name != "idem.h"],
                         ids=lambda header: header.name)
def test_every_symbol_has_its_place(reference, header):
    assert f'href="{page_of(header)}"' in (reference / "index.html").read_text(encoding="utf-8")
    page = (reference / page_of(header)).read_text(encoding="utf-8")
    text = interface.code(header)
    for name, _ in interface.declarations(text):
        assert f"</span>{name}" in page
    for name, constants in interface.enums(text):
        assert f"</span>{name}" in page and all(f"{constant}&#160;" in page for constant in constants)
    for name, _ in interface.structs(text):
        assert (reference / f"struct{name.replace('_', '__')}.html").exists()


SILENT = """IDEM_API const char *idem_strerror(int status);

IDEM_API int idem_silent_function(void);

#define IDEM_SILENT_MACRO 1

struct idem_silent_struct {
	int silent_member; /* but for this */
};

/* All but its member. */
struct idem_told {
	int other_member;
};
"""


def test_what_nobody_has_documented_is_an_error(tmp_path):
    for name in ("include", "scripts"):
        shutil.copytree(ROOT / name, tmp_path / name)
    shutil.copy(ROOT / "Makefile", tmp_path)
    header = tmp_path / "include" / "idem" / "types.h"
    header.write_text(header.read_text(encoding="utf-8").replace(SILENT.splitlines()[0], SILENT), encoding="utf-8")
    made = make(tmp_path, tmp_path / "build")
    assert made.returncode != 0
    assert set(re.findall(r"error: (?:Compound|Member) (\w+).* is not documented", made.stderr)) == {
        "idem_silent_function", "IDEM_SILENT_MACRO", "idem_silent_struct", "other_member"}
