#!/usr/bin/python3
"""Builds for other platforms, in BUILD/cross/. "make cross" runs it.

Usage: build.py BUILD

It writes the npm package with all four addons, the wheels, and the bundle for the other architecture.
"""
import os
import pathlib
import subprocess
import sys

from targets import ROOT, Target, addon_targets, bundle_target, make_once, quote, run, write_script
from wheels import build_wheels

MODULE = "packaging/ngx_http_idempotency_module.so"


def build_files(target: Target, options: list[str], *names: str) -> None:
    target.compile(*options, *names)
    # Until it installs them, Meson lets them look for libraries in this machine's directories.
    run("patchelf", "--remove-rpath", *names, cwd=target.build)


def build_npm_package(build: pathlib.Path) -> None:
    targets = addon_targets(build)
    for target in targets:
        build_files(target, ["-Dnginx=disabled"], "node/idem.node", "node/idem-postgres.node", "node/openssl.node")
    (build / "cross/node").mkdir(exist_ok=True)
    run("env", "STRIP=llvm-strip-22", ROOT / "node/pack", build / "cross", *(f"{target.node_platform}={target.build}" for target in targets))


def configure_nginx(target: Target) -> pathlib.Path:
    """Returns nginx's sources. Their configure runs uname and the programs that it compiles, so both are replaced."""
    def fill(directory: pathlib.Path) -> None:
        run(ROOT / "scripts/unpack", "own", directory, "nginx-dev")
        write_script(directory / "uname", f'if [ "$1" = -m ]; then echo {target.machine}; else /bin/uname "$@"; fi')
        write_script(directory / "emulate", f'exec {quote(*target.emulator(), "-L", target.debian())} "$0.elf"')
        write_script(directory / "cc", f"""{quote(*target.compiler())} "$@"
            for word; do
                case $word in */autotest) mv "$word" "$word.elf"; cp {quote(directory / "emulate")} "$word" ;; esac
            done""")

    tools = make_once(target.cache / "nginx", fill, repr(target.compiler()))
    source = tools / "usr/share/nginx/src"
    target.cross_file()  # It may empty the build directory.
    # Meson's own call of this script then finds the headers complete.
    run("env", "CC=cc", f"PATH={tools}:{os.environ['PATH']}", ROOT / "nginx/generate-headers.sh", source, target.build / "nginx/headers")
    return source


def build_bundle(target: Target) -> None:
    build_files(target, [f"-Dnginx_source={configure_nginx(target)}"], "cli/idem", MODULE)
    run("env", "STRIP=llvm-strip-22", ROOT / "packaging/bundle/build", target.build / "cli/idem", target.build / MODULE, target.cache,
        target.machine, target.debian(), *target.emulator())


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    build = pathlib.Path(sys.argv[1]).resolve()
    try:
        build_npm_package(build)
        build_wheels(build)
        build_bundle(bundle_target(build))
    except subprocess.CalledProcessError as error:
        sys.exit(f"This command failed: {quote(*error.cmd)}")


if __name__ == "__main__":
    main()
