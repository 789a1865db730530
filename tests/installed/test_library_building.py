"""Idem inside another project, and installed and removed by hand."""
import os
import subprocess

import pytest

from prefix import BUILD, CC, MESON, ROOT

pytestmark = pytest.mark.sweep


def test_a_meson_project_finds_the_libraries_in_its_subproject(tmp_path):
    (tmp_path / "subprojects").mkdir()
    (tmp_path / "subprojects/idem").symlink_to(ROOT)
    (tmp_path / "meson.build").write_text(f"""project('shop', 'c')
subproject('idem')
executable('once', '{ROOT}/tests/installed/once.c', dependencies: [dependency('libidem'), dependency('libidem-microhttpd')])
""")
    subprocess.run([MESON, "setup", "build"], cwd=tmp_path, env={**os.environ, "CC": CC}, check=True)
    subprocess.run(["ninja", "-C", "build", "once"], cwd=tmp_path, check=True)


def test_uninstall_removes_what_install_brought(tmp_path):
    make = ["make", "-C", ROOT, f"BUILD={BUILD}", f"DESTDIR={tmp_path}/root", f"INSTALLED={tmp_path}/list"]
    subprocess.run([*make, "install"], check=True)
    assert list(tmp_path.rglob("LICENSE"))
    subprocess.run([*make, "uninstall"], check=True)
    assert [path for path in (tmp_path / "root").rglob("*") if not path.is_dir()] == []
