"""The bundle for arm64, under qemu."""
import contextlib
import getpass
import pathlib
import socket
import subprocess
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

from harness.client import request
from harness.ports import free_port
from harness.tally import Tally
from harness.wait import wait_until
from runtimes import BUILD, CACHE, VERSION
from targets import bundle_target, quote, run, write_script

TARGET = bundle_target(BUILD)


@pytest.fixture(scope="module")
def bundle(tmp_path_factory: pytest.TempPathFactory) -> pathlib.Path:
    """Its two links to the loader become scripts that call qemu, so the kernel needs no binfmt_misc."""
    directory = tmp_path_factory.mktemp("bundle")
    run("tar", "--strip-components=1", "-xf", CACHE / f"idem-{VERSION}-linux-aarch64.tar.gz", cwd=directory)
    for link in (directory / "lib/idem", directory / "lib/nginx"):
        loader = link.resolve()
        link.unlink()
        write_script(link, f'exec {quote(*TARGET.emulator(), loader)} "$@"')
    return directory


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def serve(idem: pathlib.Path, tally: Tally, uri: str) -> Iterator[SimpleNamespace]:
    port = free_port()
    with subprocess.Popen([idem, "serve", "--upstream", f"http://127.0.0.1:{tally.port}", "--store", uri,
                           "--listen", f"127.0.0.1:{port}", "--user", getpass.getuser(), "--workers", "2", "--set", "wait=20s"]) as process:
        try:
            wait_until(lambda: process.poll() is not None or is_listening(port), 120)
            yield SimpleNamespace(port=port)
        finally:
            process.terminate()
    assert process.returncode == 0


@pytest.mark.parametrize("store", ["memory", "lmdb", "redis", "postgres"])
def test_racing_duplicates_are_executed_once_and_x86_64_replays_them(bundle: pathlib.Path, uris: dict[str, str], store: str) -> None:
    keys = [str(uuid.uuid4()) for _ in range(50)]

    def charge(key: str) -> bytes:
        response = request(gateway, "/charges", key, headers=[("Authorization", "me")])
        assert response.status == 200
        return response.body

    with contextlib.closing(Tally()) as tally, ThreadPoolExecutor(4) as clients:
        with serve(bundle / "bin/idem", tally, uris[store]) as gateway:
            bodies = [set(clients.map(charge, [key] * 4)) for key in keys]
        assert {len(distinct) for distinct in bodies} == {1}
        if store != "memory":
            with serve(BUILD / "cli/idem", tally, uris[store]) as gateway:
                assert [{charge(key)} for key in keys] == bodies
        assert tally.count("/charges") == len(keys)


def test_it_has_licenses_and_names_its_sources(bundle: pathlib.Path) -> None:
    sources = (bundle / "licenses/SOURCES").read_text()
    for package, source in {"nginx": "nginx", "libc6": "glibc", "liblmdb0": "lmdb", "libhiredis-dev": "hiredis"}.items():
        assert f"\n{source}=" in sources and "copyright" in (bundle / "licenses" / package).read_text().lower()


@pytest.mark.parametrize("name", ["libexec/idem", "nginx/ngx_http_idempotency_module.so"])
def test_it_is_hardened_and_searches_no_directory_of_the_build(bundle: pathlib.Path, name: str) -> None:
    said = subprocess.check_output(["readelf", "--wide", "--file-header", "--dynamic", "--dyn-syms", bundle / name], text=True)
    assert "DYN (" in said and "BIND_NOW" in said and "__stack_chk_fail" in said and "PATH)" not in said


def test_nginx_was_configured_for_arm64() -> None:
    headers = (TARGET.build / "nginx/headers/objs/ngx_auto_config.h").read_text()
    assert "#define NGX_ALIGNMENT  16" in headers and "NGX_HAVE_GCC_ATOMIC" in headers
