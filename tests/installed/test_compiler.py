"""Which compiler builds Idem. The compilers here are this machine's cc with other version macros."""
import os
import shutil
import subprocess

import pytest

from prefix import MESON, ROOT

REAL = shutil.which("cc")
MESSAGE = "Idem needs GCC 16 or clang 22"


def write_program(path, text):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


@pytest.fixture
def machine(tmp_path):
    """Runs a command with only the compilers that are given, as in {"cc": "gcc 12"}. Its apt has installed nothing."""
    programs = tmp_path / "bin"
    programs.mkdir()
    for name in "sh", "bash", "dirname", "sed", "tr", "fmt":
        (programs / name).symlink_to(shutil.which(name))
    for name, text in {"apt-get": "exit 1", "dpkg-query": "", "id": "echo 1000", "sudo": '[ "$1" != -n ] || exit 0; exit 1'}.items():
        write_program(programs / name, text)

    def run(compilers, *command, **variables):
        for name, kind in compilers.items():
            family, version = kind.split()
            macros = f"-D__GNUC__=4 -D__clang__ -D__clang_major__={version}" if family == "clang" else f"-D__GNUC__={version}"
            write_program(programs / name, f'PATH="{os.environ["PATH"]}" exec {REAL} -w -U__GNUC__ -U__clang__ -U__clang_major__ {macros} "$@"')
        return subprocess.run(command, cwd=ROOT, env={"PATH": str(programs), **variables}, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)

    return run


@pytest.mark.parametrize("compilers, variables, chosen, is_installed", [
    ({"cc": "gcc 16", "clang-22": "clang 22"}, {}, "cc", False),
    ({"cc": "gcc 17"}, {}, "cc", False),
    ({"cc": "clang 22"}, {}, "cc", False),
    ({"cc": "gcc 15", "gcc-16": "gcc 16"}, {}, "gcc-16", False),
    ({"cc": "gcc 15", "clang": "clang 23"}, {}, "clang", False),
    ({"cc": "gcc 12", "clang-22": "clang 22"}, {}, "clang-22", False),
    ({"cc": "gcc 15", "clang": "clang 21"}, {}, "clang-22", True),
    ({}, {}, "clang-22", True),
    ({"cc": "gcc 12"}, {"CC": "ccache my-cc"}, "ccache my-cc", False),
])
def test_make_installs_clang_22_only_if_it_has_no_other_choice(machine, compilers, variables, chosen, is_installed):
    assert machine(compilers, "scripts/compiler", **variables).stdout == f"{chosen}\n"
    planned = machine(compilers, "scripts/need", "build", **variables).stdout
    assert "To install with apt-get" in planned and ("clang-22" in planned) == is_installed


def test_without_apt_both_compilers_are_named(machine, tmp_path):
    (tmp_path / "bin/apt-get").unlink()
    assert "GCC 16 or clang 22" in machine({"cc": "gcc 15"}, "scripts/need", "build").stdout


def test_meson_refuses_an_older_compiler_with_one_message(machine, tmp_path):
    done = machine({"old-cc": "gcc 15"}, MESON, "setup", tmp_path / "build", CC=str(tmp_path / "bin/old-cc"), PATH=os.environ["PATH"])
    errors = [line for line in done.stdout.splitlines() if "ERROR" in line]
    assert done.returncode != 0 and len(errors) == 1 and MESSAGE in errors[0], done.stdout


@pytest.mark.parametrize("kind", ["gcc 15", "clang 21"])
def test_nginxs_own_build_refuses_an_older_compiler_with_one_message(machine, kind):
    done = machine({"old-cc": kind}, "sh", "-c", ". nginx/config", CC="old-cc", ngx_addon_dir="nginx")
    assert done.returncode == 1 and done.stdout.startswith(MESSAGE) and done.stdout.count("\n") == 1
