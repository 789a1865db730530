#!/usr/bin/env python3
"""Downloads the versions of tools/pypi.json for each platform, and writes their hashes there. It needs pip."""

import json
import pathlib
import tempfile

from recipe.pypi import PINS, Tool, hash_folder


def main() -> None:
    pins = json.loads(PINS.read_bytes())
    for name, pin in pins.items():
        for platform in pin["sha256"]:
            print(name, platform, flush=True)
            # With --platform, pip ignores wheels built for an older Linux, so name the older platform too.
            older = platform.replace("musllinux_1_2", "musllinux_1_1").replace("manylinux_2_28", "manylinux2014")
            with tempfile.TemporaryDirectory() as directory:
                Tool(name).download(pathlib.Path(directory), f"--platform={platform}", f"--platform={older}")
                pin["sha256"][platform] = hash_folder(pathlib.Path(directory, pin["folder"]))
                paths = [str(path).lower() for path in pathlib.Path(directory).rglob("*")]
                if platform.startswith("macosx") and len(set(paths)) < len(paths):
                    raise SystemExit(f"{name} has paths that differ only in letter case, so its hash would differ on a Mac.")
    PINS.write_text(json.dumps(pins, indent=2) + "\n", "ascii")


if __name__ == "__main__":
    main()
