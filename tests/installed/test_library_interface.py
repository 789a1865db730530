"""What programs are linked to does not change unnoticed."""
import json
import subprocess

import interface
import pytest
from prefix import BUILD, ROOT, STRICT

HEADERS = [header.name for header in interface.HEADERS]


def test_the_interface_is_the_recorded_one():
    assert interface.difference(BUILD) == "", interface.CURE


def test_nothing_but_the_interface_is_exported():
    text = (ROOT / "tests" / "installed" / "interface.txt").read_text(encoding="utf-8")
    assert "NOT EXPORTED" not in text
    assert "IN NO HEADER" not in text
    exported = interface.exported(BUILD / "src" / "libidem.so")
    assert all(name.startswith("idem_") for name in exported)
    assert set(exported.values()) == {"IDEM_0.1", "IDEM_0.2", "IDEM_0.3", "IDEM_0.4", "IDEM_0.11"}


@pytest.mark.parametrize("compiler", [("cc", "-std=c11", "-xc"), pytest.param(("g++", "-std=c++17", "-xc++"), marks=pytest.mark.release)],
                         ids=["C11", "C++17"])
@pytest.mark.parametrize("header", HEADERS)
def test_each_header_compiles_alone(installed, compiler, header):
    run = subprocess.run([*compiler, *STRICT, "-Wpedantic", "-fsyntax-only", *installed.flags("--cflags"), "-"],
                         input=f"#include <idem/{header}>\n", capture_output=True, text=True, check=False)
    assert run.returncode == 0, run.stderr


def test_every_header_is_installed(installed):
    assert sorted(header.name for header in installed.headers.iterdir()) == HEADERS


def test_every_test_in_c_is_built():
    """tests/stores/meson.build finds its sources by name, so a renamed one would be left out in silence."""
    built = {(BUILD / entry["file"]).resolve() for entry in json.loads((BUILD / "compile_commands.json").read_bytes())}
    assert set(ROOT.glob("tests/**/test_*.c")) - built == set()
