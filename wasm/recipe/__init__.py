"""Builds the engine for pip, npm, Go and Meson. Read engine.py first. This package must run on macOS, whose Python is
3.9.
"""

import os
import sys

if sys.version_info < (3, 9):
    sys.exit(f"idem: building the engine needs Python 3.9 or later, but {sys.executable} is older. Put a newer python3 first in PATH.")
if os.name != "posix":
    sys.exit("idem: the engine is built on Linux or macOS. Use WSL, or install a built package, as docs/packages/install.md describes.")
