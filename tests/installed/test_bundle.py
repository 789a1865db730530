"""The bundle runs on a system that has nothing to offer, or the wrong things. test_debian_packages.py runs that of a release."""
import os
import pathlib
import re
import ssl
import subprocess
import tarfile

import pytest

from checkout import VERSION
from chroot import run
from container import PLACE, assert_charges_once, run_gateway, with_bundle
from harness.manual import ROOT
from harness.ports import free_port
from harness.postgres import Postgres
from harness.redis import Redis
from harness.tally import Tally

pytestmark = pytest.mark.release


@pytest.fixture
def system(bundle, tmp_path):
    return with_bundle(tmp_path / "root", bundle)


def test_a_user_without_a_name_serves_on_a_system_with_only_a_shell(system, tally, tmp_path):
    with run_gateway(system, tmp_path, f"http://127.0.0.1:{tally.port}") as gateway:
        assert_charges_once(gateway, tally)
        assert gateway("idem", "list", "--store", "lmdb:/tmp/.local/state/idem").count("done") == 1
        assert pathlib.Path(f"/proc/{gateway.process.pid}/comm").read_text() == "idem\n"
        gateway.terminate()
        assert gateway.process.wait(60) == 0


@pytest.mark.parametrize("place", ["/home/a user/it's \"här\"", "/srv/2000-01-01T00:00;$HOME"])
def test_it_runs_from_any_directory(bundle, tally, tmp_path, place):
    system = with_bundle(tmp_path / "root", bundle, place)
    with run_gateway(system, tmp_path, f"http://127.0.0.1:{tally.port}", program=f".{place}/bin/idem") as gateway:
        assert_charges_once(gateway, tally)


def test_it_runs_through_links_of_another_name(system, tmp_path):
    (tmp_path / "first link").symlink_to(os.path.relpath(system.path("/opt/idem/bin/idem"), tmp_path))
    (tmp_path / "gateway").symlink_to("first link")
    assert re.fullmatch(rf"idem {VERSION}\nnginx 1\S+\nOpenSSL 3.*\nbundled from the package nginx=1\S+\n"
                        r"bundled from the package openssl=3\S+\n", run("./gateway", "--version", cwd=tmp_path))
    printed = run("./gateway", "serve", "--upstream", "http://127.0.0.1:9000", "--print-config", cwd=tmp_path)
    assert f'load_module "{system.path("/opt/idem/nginx")}/' in printed


def test_root_serves_on_a_system_without_debians_users_and_groups(system, tally, tmp_path):
    system.write("/etc/passwd", "root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/sbin/nologin\n")
    system.write("/etc/group", "root:x:0:\nnobody:x:65534:\n")
    system.write("/etc/nsswitch.conf", "passwd: compat sss systemd\ngroup: compat sss systemd\n")
    with run_gateway(system, tmp_path, f"http://127.0.0.1:{tally.port}", "--store", "lmdb:/tmp/keys", user="0:0") as gateway:
        assert_charges_once(gateway, tally)
        assert (gateway.mounts["/tmp"] / "keys/data.mdb").stat().st_uid == 65534


def test_it_ignores_the_systems_libraries_and_openssl_configuration(system, tally, tmp_path):
    for name in ("libc.so.6", "libcrypto.so.3", "libpq.so.5"):
        system.write(f"/usr/lib/{name}", "another version")
    system.write("/usr/lib/ssl/openssl.cnf", "openssl_conf = a\n[a]\nalg_section = b\n[b]\ndefault_properties = fips=yes\n")
    with run_gateway(system, tmp_path, f"http://127.0.0.1:{tally.port}", environment={"LD_LIBRARY_PATH": "/usr/lib"}) as gateway:
        assert_charges_once(gateway, tally)


def test_it_resolves_names_without_the_systems_modules_and_reaches_postgresql(system, tally, tmp_path, request):
    server = Postgres()
    request.addfinalizer(server.stop)
    server.need("keys")
    system.write("/etc/hosts", "127.0.0.1 api.test db.test\n")
    system.write("/etc/nsswitch.conf", "hosts: mdns4_minimal [NOTFOUND=return] resolve [!UNAVAIL=return] files\n")
    store = f"postgres://gateway@db.test:{server.port}/postgres?schema=keys"
    with run_gateway(system, tmp_path, f"http://api.test:{tally.port}", "--store", store) as gateway:
        assert_charges_once(gateway, tally)


def test_it_outlives_the_thread_that_resolves_the_upstreams_name(system, tally, tmp_path):
    system.write("/etc/hosts", "127.0.0.1 api.test\n")
    with run_gateway(system, tmp_path, f"http://api.test:{tally.port}") as gateway:
        gateway.wait_until(lambda: len(os.listdir(f"/proc/{gateway.process.pid}/task")) == 1)
        assert_charges_once(gateway, tally)


@pytest.mark.parametrize("authorities", ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem"])
def test_it_trusts_the_systems_authorities_for_the_api_and_the_store(system, tmp_path, request, authorities):
    certificate, key, port = tmp_path / "certificate", tmp_path / "key", free_port()
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=tls.test",
        "-addext", "subjectAltName=DNS:tls.test", "-out", certificate, "-keyout", key)
    system.write(authorities, certificate.read_text())
    system.write("/etc/hosts", "127.0.0.1 tls.test\n")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    tally = Tally(context)
    request.addfinalizer(tally.close)
    redis = Redis("--port", "0", "--tls-port", str(port), "--tls-cert-file", certificate, "--tls-key-file", key, "--tls-auth-clients", "no")
    request.addfinalizer(redis.stop)
    with run_gateway(system, tmp_path, f"https://tls.test:{tally.port}", "--store", f"rediss://tls.test:{port}") as gateway:
        assert_charges_once(gateway, tally)


def test_each_library_has_its_license_and_its_source(system):
    top = system.path(PLACE)
    sources = (top / "licenses/SOURCES").read_text()
    libraries = [path.name for path in (top / "lib").iterdir() if not path.is_symlink()]
    assert len(libraries) > 10
    for library in libraries:
        packages = re.findall(r"^([^\s:]+)\S*: /(?:usr/)?lib/[^/]+/[^/]+$", run("dpkg-query", "--search", f"*/{library}"), re.M)
        package, = (name for name in set(packages) if (top / "licenses" / name).exists())
        assert run("dpkg-query", "--show", "--showformat", "\n${source:Package}=${source:Version}\n", package) in sources
    assert "\nnginx=1." in sources and "\nhiredis=" in sources
    for name in ("idem", "nginx", "libhiredis-dev", "common-licenses/LGPL-2.1"):
        assert "copyright" in (top / "licenses" / name).read_text().lower()


def test_it_unpacks_into_one_directory_that_only_its_owner_can_change(bundle):
    with tarfile.open(bundle) as archive:
        assert {member.name.split("/")[0] for member in archive} == {f"idem-{VERSION}-linux-{os.uname().machine}"}
        assert {(member.uid, member.mode) for member in archive if not member.issym()} == {(0, 0o644), (0, 0o755)}


def test_a_module_that_nginx_does_not_load_makes_no_bundle(system, tmp_path):
    top = system.path(PLACE)
    done = subprocess.run([ROOT / "packaging/bundle/build", top / "libexec/idem", top / "lib/libz.so.1",
                           tmp_path / "made"], capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "does not load" in done.stderr and not list(tmp_path.glob("made/*"))
