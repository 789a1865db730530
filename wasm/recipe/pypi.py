"""Gets the tools of wasm/tools/pypi.json.

If pip or uv runs the build, that installer downloads the tools, because only it knows all of the user's index settings.

A build cannot pass a wheel's hash to the installer. So pypi.json has a hash of each tool's unpacked files, which is
checked after any kind of download.
"""

import hashlib
import importlib.metadata
import importlib.util
import json
import os
import pathlib
import shutil
import sys
import sysconfig

from .cache import find_cache, locate, make_once
from .files import ROOT
from .programs import run

PINS = ROOT / "wasm/tools/pypi.json"


def find_platform() -> str:
    """Returns the tag of the wheels that run here."""
    machine = os.uname().machine
    if sys.platform == "darwin":
        return f"macosx_14_0_{machine}"
    if sys.platform != "linux":
        return f"{sys.platform}_{machine}"
    if "musl" in (sysconfig.get_config_var("HOST_GNU_TYPE") or ""):
        return f"musllinux_1_2_{machine}"
    return f"manylinux_2_28_{machine}"


def hash_folder(folder: pathlib.Path) -> str:
    names = [path.relative_to(folder) for path in folder.rglob("*") if path.is_file()]
    digest = hashlib.sha256()
    for name in sorted(name.as_posix() for name in names if "__pycache__" not in name.parts):
        digest.update(name.encode() + b"\0" + hashlib.sha256((folder / name).read_bytes()).digest())
    return digest.hexdigest()


def find_installer(python: str = sys.executable) -> list[str]:
    """Returns the command that installs packages for that interpreter."""
    if importlib.util.find_spec("pip"):
        # Pass --python only if needed, because the pip that comes with macOS is too old for that option.
        other = [] if python == sys.executable else ["--python", python]
        return [sys.executable, "-m", "pip", *other, "install", "--no-user", "--no-compile"]
    if shutil.which("uv"):
        return ["uv", "pip", "install", "--link-mode=copy", "--python", python]
    sys.exit(f"idem: the engine's compiler comes from PyPI, but {sys.executable} has no pip. Install pip (on Debian, python3-pip) or uv.")


class Tool:
    def __init__(self, name: str) -> None:
        self.name = name
        self.pin = json.loads(PINS.read_bytes())[name]
        self.requirement = f"{name}=={self.pin['version']}"

    def find_hash(self) -> str:
        if find_platform() not in self.pin["sha256"]:
            sys.exit(f'idem: the engine is built on Linux or macOS, on x86-64 or arm64. Run "make built" there, for {find_platform()}.')
        return str(self.pin["sha256"][find_platform()])

    def is_cached(self) -> bool:
        return locate(self.name, self.find_hash()).exists()

    def list_installed(self) -> list[pathlib.Path]:
        found = importlib.metadata.distributions(name=self.name)
        return [pathlib.Path(str(each.locate_file(self.pin["folder"]))) for each in found if each.version == self.pin["version"]]

    def check(self) -> None:
        """Ends the build if the tool is missing and nothing could download it."""
        if not self.is_cached() and not self.list_installed():
            find_installer()

    def describe_download(self) -> str:
        return f"downloading {self.requirement} from PyPI ({self.pin['megabytes']} MB), once, into {find_cache()}"

    def download(self, into: pathlib.Path, *options: str) -> None:
        command = [*find_installer(), "--quiet", "--no-deps", "--only-binary=:all:", f"--target={into}", *options, self.requirement]
        advice = "If you use a mirror of PyPI, name it in pip's settings or in PIP_INDEX_URL. For uv, that is UV_DEFAULT_INDEX."
        # These pip and uv checks are safe to switch off: --target changes no Python environment, and fill() checks the
        # hash.
        run(*command, cwd=into, advice=advice, PIP_REQUIRE_VIRTUALENV="0", PIP_REQUIRE_HASHES="0", UV_REQUIRE_HASHES="0")

    def fill(self, into: pathlib.Path) -> None:
        folder, installed = into / self.pin["folder"], self.list_installed()
        if installed:
            shutil.copytree(installed[0], folder, ignore=shutil.ignore_patterns("__pycache__"))
        else:
            self.download(into)
        if hash_folder(folder) != self.find_hash():
            sys.exit(f"idem: the files of {self.requirement} differ from their hash in {PINS}. Check your index and its cache.")

    def get(self) -> pathlib.Path:
        """Returns the tool's folder."""
        doing = f"checking the hash of {self.requirement}" if self.list_installed() else self.describe_download()
        return make_once(self.name, self.find_hash(), doing, self.fill) / str(self.pin["folder"])
