"""The library as `make install DESTDIR=...` leaves it."""
import os
import pathlib
import shlex
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("IDEM_BUILD", ROOT / "build")).resolve()
MESON = "/usr/bin/meson" if pathlib.Path("/usr/bin/meson").exists() else "meson"
# The compiler that builds Idem. A user's programs may be compiled by an older cc.
CC = subprocess.check_output([ROOT / "scripts/compiler"], text=True).strip()
STRICT = ["-Wall", "-Wextra", "-Werror"]


class Installed:
    """root: the DESTDIR."""

    def __init__(self, root):
        self.root = root
        self.libraries = next(root.rglob("libidem.so.0")).parent
        self.headers = next(root.rglob("idem.h")).parent
        self.environment = dict(os.environ, PKG_CONFIG_PATH=str(self.libraries / "pkgconfig"),
                                PKG_CONFIG_SYSROOT_DIR=str(root))

    def flags(self, *wanted, packages=("libidem",)):
        """What pkg-config says."""
        printed = subprocess.run(["pkg-config", *wanted, *packages], env=self.environment, check=True,
                                 capture_output=True, text=True).stdout
        return shlex.split(printed)

    def build(self, source, program, *libraries, compiler=("cc", "-std=c11")):
        run = subprocess.run([*compiler, *STRICT, *self.flags("--cflags"), source, "-o", program, *libraries],
                             capture_output=True, text=True, check=False)
        assert run.returncode == 0, run.stderr
        return program

    def run(self, *command, libraries=None):
        return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False,
                              env=dict(os.environ, LD_LIBRARY_PATH=str(libraries or self.libraries)))
