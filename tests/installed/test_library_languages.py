"""Other languages, by the public header alone."""
import sys

import pytest

from prefix import ROOT

HERE = ROOT / "tests" / "installed"


@pytest.mark.release
def test_a_cxx_program_is_told_what_a_c_program_is(installed, tmp_path):
    program = installed.build(HERE / "charge.cpp", tmp_path / "charge", *installed.flags("--libs"),
                              compiler=("g++", "-std=c++17"))
    for uri in ("memory:", f"lmdb:{tmp_path}/keys"):
        run = installed.run(program, uri)
        assert (run.stdout, run.returncode) == ("execute\nreplay\n", 0), run.stderr


def test_a_python_program_is_told_what_a_c_program_is(installed, tmp_path):
    for uri in ("memory:", f"lmdb:{tmp_path}/keys"):
        run = installed.run(sys.executable, HERE / "charge.py", uri)
        assert (run.stdout, run.returncode) == ("execute\nreplay\n", 0), run.stderr
    run = installed.run(sys.executable, HERE / "charge.py", "mysql://host")
    assert run.returncode == 1
    assert "mysql" in run.stderr
