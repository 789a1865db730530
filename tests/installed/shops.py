"""What the tests of services in C share."""
import os
import pathlib
import re
import subprocess

from prefix import CC, MESON, ROOT, Installed

DURABLE = "lmdb", "redis", "postgres"
SANITIZERS = "none", "address,undefined", "thread"


def install_libraries(directory, sanitizer, *options):
    """Builds and installs only the libraries, as a project that embeds Idem does."""
    (directory / "subprojects").mkdir()
    (directory / "subprojects/idem").symlink_to(ROOT)
    (directory / "meson.build").write_text("project('libraries', 'c')\nsubproject('idem')\n", "utf-8")
    subprocess.run([MESON, "setup", "build", f"-Db_sanitize={sanitizer}", "-Db_lundef=false", *options], cwd=directory,
                   env={**os.environ, "CC": CC}, check=True)
    subprocess.run([MESON, "install", "-C", "build", "--quiet", "--destdir", directory / "root"], cwd=directory, check=True)
    return Installed(directory / "root")


def read_peak_memory(shop):
    return 1024 * int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{shop.process.pid}/status").read_text("ascii"))[1])
