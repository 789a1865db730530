"""Runs programs on Debian's musl. Debian has no other library for it, so those built for glibc get a shim."""
import pathlib
import re
import subprocess

from targets import Target, Word, make_once, run

# These take the same arguments as musl's function, or further ones at the end.
RENAMED = {"fcntl64": "fcntl", "__register_atfork": "pthread_atfork", "__longjmp_chk": "siglongjmp", "__open_2": "open", "__open64_2": "open",
           **{f"__{name}_chk": name for name in ("memcpy", "memmove", "memset", "strcpy", "strncpy", "strcat", "explicit_bzero", "read", "pread", "realpath", "poll")},
           **{f"__{name}": name for name in ("getauxval", "sysconf")},
           **{f"__isoc23_{name}": name for name in ("strtol", "strtoll", "strtoul", "strtoull", "sscanf", "fscanf")}}
RETURN_ZERO = {"__cxa_thread_atexit_impl", "__cpu_indicator_init"}
VARIABLES = {"__libc_single_threaded", "__libc_stack_end", "__cpu_model"}


def define(name: str, machine: str) -> str:
    if name in RENAMED:
        jump = f"b {RENAMED[name]}" if machine == "aarch64" else f"jmp {RENAMED[name]}@PLT"
        return f'__attribute__((naked)) void {name}(void) {{ __asm__("{jump}"); }}'
    if name in RETURN_ZERO:
        return f"int {name}(void) {{ return 0; }}"
    if name == "gnu_get_libc_version":
        return f'const char *{name}(void) {{ return ""; }}'
    if name in VARIABLES:
        return f"char {name}[64];"
    return f'__attribute__((weak)) void {name}(void) {{ dprintf(2, "add {name}() to tests/platforms/musl.py\\n"); abort(); }}'


def loader(target: Target, system: pathlib.Path) -> list[Word]:
    def replace_parts_of_glibc(directory: pathlib.Path) -> None:
        for name in ("ld-linux-x86-64.so.2", "ld-linux-aarch64.so.1", "libresolv.so.2"):
            (directory / name).symlink_to(libc)

    libc = target.sysroot() / "usr/lib/libc.so"
    first = make_once(target.build / "loader", replace_parts_of_glibc)
    path = f"{first}:{system}/usr/lib/{target.machine}-linux-gnu:{system}/lib/{target.machine}-linux-gnu"
    emulator = target.emulator()
    return [*emulator, *(["-L", system] if emulator else []), libc, "--library-path", path]


def missing_symbols(words: list[Word], file: pathlib.Path) -> set[str]:
    said = subprocess.run([*words, "--list", file], capture_output=True, text=True, check=False).stderr
    return set(re.findall(r"(\w+): symbol not found", said))


def command(target: Target, system: pathlib.Path, program: pathlib.Path) -> list[Word]:
    """system: the Debian whose libraries the program loads. Through an addon it may also load libpq and OpenSSL."""
    words = loader(target, system)
    files = (program, system / f"usr/lib/{target.machine}-linux-gnu/libpq.so.5")
    names = sorted({name for file in files for name in missing_symbols(words, file)})
    source = target.build / f"shim_{program.name}.c"
    source.write_text("\n".join(["int dprintf(int, const char *, ...); void abort(void);", *(define(name, target.machine) for name in names)]))
    run(*target.compiler(), "-shared", "-fPIC", "-fno-builtin", "-o", source.with_suffix(".so"), source, "tests/platforms/glibc_on_musl.c")
    return [*words, "--preload", source.with_suffix(".so"), program]
