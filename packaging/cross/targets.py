"""The platforms that a release is built for, and the files that compile for them. Nothing is installed."""
import dataclasses
import os
import pathlib
import re
import shlex
import shutil
import subprocess
from collections.abc import Callable
from typing import Literal

ROOT = pathlib.Path(__file__).resolve().parents[2]
# For each name of "uname -m": Debian's and Node's.
MACHINES = {"x86_64": ("amd64", "x64"), "aarch64": ("arm64", "arm64")}
PACKAGES = ["libc6-dev", "musl-dev", "libssl-dev", "libjansson-dev", "libhiredis-dev", "liblmdb-dev", "libpq-dev",
            "libcurl4-openssl-dev", "libmicrohttpd-dev", "libpcre2-dev", "zlib1g-dev", "libcmocka-dev", "libfcgi-dev", "nginx"]
HARDENING = ["-fstack-protector-strong", "-D_FORTIFY_SOURCE=2"]

# What an addon links statically: its sources, and the macros that its own build would define on Linux.
LIBRARIES: dict[str, tuple[list[str], list[str]]] = {
    "lmdb": (["libraries/liblmdb/mdb.c", "libraries/liblmdb/midl.c"], ["MDB_USE_ROBUST"]),
    "hiredis": (["alloc.c", "async.c", "hiredis.c", "net.c", "read.c", "sds.c"], []),
    "jansson": (["src/*.c"], ["USE_URANDOM", *(f"HAVE_{name}" for name in (
        "ATOMIC_BUILTINS", "ENDIAN_H", "FCNTL_H", "SCHED_H", "STDINT_H", "SYS_TIME_H", "UNISTD_H",
        "OPEN", "READ", "CLOSE", "GETPID", "GETTIMEOFDAY", "SCHED_YIELD"))]),
}

Word = str | pathlib.Path


def run(*command: Word, cwd: pathlib.Path = ROOT) -> None:
    subprocess.run(command, cwd=cwd, check=True)


def make_once(directory: pathlib.Path, fill: Callable[[pathlib.Path], None], recipe: str = "") -> pathlib.Path:
    """Starts again if an earlier run did not finish, or had another recipe."""
    mark = directory / "complete"
    if not mark.exists() or mark.read_text("utf-8") != recipe:
        print(f"Preparing {directory}/", flush=True)
        if directory.exists():
            shutil.rmtree(directory)
        directory.mkdir(parents=True)
        fill(directory)
        mark.write_text(recipe, "utf-8")
    return directory


def write_script(path: pathlib.Path, text: str) -> None:
    path.write_text(f"#!/bin/sh\nset -e\n{text}\n", encoding="utf-8")
    path.chmod(0o755)


def quote(*words: Word) -> str:
    return shlex.join(map(str, words))


def unpack_system(directory: pathlib.Path, suite: str, machine: str, *packages: str) -> None:
    run(ROOT / "scripts/unpack", "--whole", f"--arch={MACHINES[machine][0]}", suite, directory, *packages)
    # Absolute links would lead to this machine's files.
    for link in [path for path in directory.rglob("*") if path.is_symlink() and path.readlink().is_absolute()]:
        destination = directory / link.readlink().relative_to("/")
        link.unlink()
        link.symlink_to(os.path.relpath(destination, link.parent))
    if not (directory / "lib").exists():
        (directory / "lib").symlink_to("usr/lib")
    # qemu would prefer them to this machine's.
    for name in ("dev", "etc", "proc", "run", "tmp"):
        if (directory / name).exists():
            shutil.rmtree(directory / name)


@dataclasses.dataclass(frozen=True)
class Target:
    """Each method fetches or builds what it returns, below cache."""
    cache: pathlib.Path
    machine: str
    # "debian" is the glibc of this machine's Debian, which a bundle brings along.
    libc: Literal["glibc-2.28", "musl", "debian"]

    @property
    def build(self) -> pathlib.Path:
        return self.cache / f"{self.machine}-{self.libc}"

    @property
    def node_platform(self) -> str:
        """As findPlatform() in node/lib/addons.js."""
        return f"linux-{MACHINES[self.machine][1]}" + ("-musl" if self.libc == "musl" else "")

    def debian(self) -> pathlib.Path:
        def fill(directory: pathlib.Path) -> None:
            gcc = subprocess.check_output(["/usr/bin/gcc", "-dumpversion"], text=True).strip()  # Debian's, not a newer one in PATH.
            unpack_system(directory, "own", self.machine, f"libgcc-{gcc}-dev", *PACKAGES)

        return make_once(self.cache / f"debian-{self.machine}", fill)

    def emulator(self) -> list[Word]:
        """The words before a program of this target. Debian 12's qemu aborts in programs that fork; that of 13 is static."""
        if self.machine == os.uname().machine:
            return []
        qemu = make_once(self.cache / "qemu", lambda directory: run(ROOT / "scripts/unpack", "trixie", directory, "qemu-user"))
        # Graviton 2. The default has pointer authentication, which is slow to emulate.
        return [qemu / f"usr/bin/qemu-{self.machine}", *(["-cpu", "neoverse-n1"] if self.machine == "aarch64" else [])]

    def sysroot(self) -> pathlib.Path:
        """Has the C library."""
        def copy_musl(directory: pathlib.Path) -> None:
            # Without libc.a, which the linker would silently take if libc.so were missing.
            for source, name in (("usr/include", "include"), ("usr/lib", "lib"), ("lib", "lib")):
                shutil.copytree(self.debian() / source / f"{self.machine}-linux-musl", directory / "usr" / name,
                                ignore=shutil.ignore_patterns("libc.a"), dirs_exist_ok=True)

        if self.libc == "debian":
            return self.debian()
        if self.libc == "musl":
            return make_once(self.cache / f"musl-{self.machine}", copy_musl)
        run(ROOT / "scripts/server", self.libc, self.cache / self.libc)
        return self.cache / self.libc / f"{self.machine}-conda-linux-gnu/sysroot"

    def compiler(self) -> list[str]:
        debian = self.debian()
        libgcc, = debian.glob("usr/lib/gcc/*/*/libgcc.a")
        return ["clang-22", f"--target={self.machine}-linux-{'musl' if self.libc == 'musl' else 'gnu'}", f"--sysroot={self.sysroot()}",
                # Debian supplies the headers that the C library lacks: other libraries', the kernel's, and sys/queue.h for musl.
                f"-idirafter{debian}/usr/include/{self.machine}-linux-gnu", f"-idirafter{debian}/usr/include",
                "--start-no-unused-arguments", "-fuse-ld=lld", f"--gcc-toolchain={self.sysroot()}/usr",
                f"-B{libgcc.parent}", f"-L{libgcc.parent}", "-static-libgcc", "--end-no-unused-arguments"]

    def libraries(self) -> pathlib.Path:
        """Adds LIBRARIES to the sysroot, because Debian's builds need Debian's glibc. The result has their files for pkg-config."""
        def fill(directory: pathlib.Path) -> None:
            sources = make_once(self.cache / "sources", lambda place: run(ROOT / "scripts/unpack", "--source", "own", place, *LIBRARIES))
            for name, (patterns, macros) in LIBRARIES.items():
                files = sorted(path for pattern in patterns for path in (sources / name).glob(pattern))
                objects = directory / name
                objects.mkdir()
                (objects / f"{name}_private_config.h").write_text("".join(f"#define {macro} 1\n" for macro in macros))
                # Debian 12's hiredis calls a function with an int that takes a size_t. Debian's compiler only warns of that.
                run(*self.compiler(), "-c", "-w", "-Wno-incompatible-function-pointer-types", "-O2", "-fPIC", *HARDENING, f"-ffile-prefix-map={sources}/=",
                    "-I.", "-include", f"{name}_private_config.h", *files, cwd=objects)
                run("ar", "rcs", self.sysroot() / f"usr/lib/lib{name}.a", *sorted(objects.glob("*.o")))
                description = (self.debian() / f"usr/lib/{self.machine}-linux-gnu/pkgconfig/{name}.pc").read_text()
                (directory / f"{name}.pc").write_text(re.sub(r"(?m)^Libs:.*", f"Libs: -l{name}", description))
            # Meson looks for it without pkg-config. No addon links it.
            shutil.copy(self.debian() / f"usr/lib/{self.machine}-linux-gnu/libz.so", self.sysroot() / "usr/lib")

        return make_once(self.cache / f"libraries-{self.build.name}", fill, repr((LIBRARIES, HARDENING, self.compiler())))

    def cross_file(self) -> pathlib.Path:
        libraries = [] if self.libc == "debian" else [self.libraries()]
        descriptions = [*libraries, self.debian() / f"usr/lib/{self.machine}-linux-gnu/pkgconfig"]
        sections: dict[str, dict[str, str | list[str]]] = {
            "binaries": {"c": self.compiler(), "ar": "ar", "strip": "llvm-strip-22", "pkgconfig": "pkg-config"},
            # The tests' programs link Debian's OpenSSL and libpq, which expect Debian's glibc.
            "built-in options": {"c_args": HARDENING, "c_link_args": ["-Wl,-z,relro,-z,now,--allow-shlib-undefined"]},
            "host_machine": {"system": "linux", "cpu_family": self.machine, "cpu": self.machine, "endian": "little"},
            "properties": {"sys_root": str(self.debian()), "pkg_config_libdir": [str(path) for path in descriptions]},
        }
        text = "".join(f"[{section}]\n" + "".join(f"{name} = {value!r}\n" for name, value in values.items()) for section, values in sections.items())
        text += "needs_exe_wrapper = true\n"
        path = self.cache / f"{self.build.name}.ini"
        # Meson reads the compiler and its options only once.
        if not path.exists() or path.read_text("utf-8") != text:
            if self.build.exists():
                shutil.rmtree(self.build)
            path.write_text(text, "utf-8")
        return path

    def compile(self, *words: str) -> None:
        """words: Meson's options and targets."""
        run(ROOT / "scripts/build.py", self.build, f"--cross-file={self.cross_file()}", "-Ddemo=false", "-Ddebug=false", "-Dwerror=true", *words)


def addon_targets(build: pathlib.Path) -> list[Target]:
    return [target for machine in MACHINES for target in (Target(build / "cross", machine, "glibc-2.28"), Target(build / "cross", machine, "musl"))]


def bundle_target(build: pathlib.Path) -> Target:
    """The architecture that this machine does not have."""
    return Target(build / "cross", "x86_64" if os.uname().machine == "aarch64" else "aarch64", "debian")
