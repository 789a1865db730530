"""docs/project/build.md from a clone on a minimal Debian, as an ordinary user. The tests follow each other on one machine."""
import contextlib
import subprocess

import pytest

from chroot import ENVIRONMENT
from container import assert_charges_once, run_gateway, with_bundle
from debian_nginx import Nginx
from fresh import commands

pytestmark = pytest.mark.sweep

PAGE = "docs/project/build.md"
MODULE = "ngx_http_idempotency_module.so"


@pytest.fixture(scope="module")
def person(newcomer):
    return newcomer("bookworm", "new")


@contextlib.contextmanager
def charged_once(person, tally, key):
    nginx = Nginx(person.machine, tally.port)
    try:
        first, retry = nginx.post(key), nginx.post(key)
        assert tally.count("/charges") == 1
        assert first.status == 200 and not first.replayed and retry.replayed and retry.same_as(first)
        yield nginx
    finally:
        nginx.stop()


def test_sudo_asks_for_a_password_only_on_a_terminal(person, request):
    rule = person.machine.path("etc/sudoers.d/with-password")
    rule.write_text("new ALL=(ALL) PASSWD: ALL\n")
    request.addfinalizer(rule.unlink)
    person.machine("sh", "-c", "echo new:swordfish | chpasswd")
    assert 'scripts/need demo" as root' in person("! scripts/need demo")

    command = person.machine.command(*person.words("timeout 900 script -qec 'scripts/need demo' /dev/null"))
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, env=ENVIRONMENT) as terminal:
        seen = b""
        while b"password for new" not in seen:
            part = terminal.stdout.read(4096)
            assert part, seen
            seen += part
        terminal.stdin.write(b"swordfish\n")
        rest = terminal.stdout.read()
    assert terminal.returncode == 0 and b"To install with apt-get: curl jq" in seen, seen + rest
    assert person("scripts/need demo") == ""


def test_a_half_installed_service_of_the_user_is_not_started(person):
    person("cd /tmp; apt-get download memcached; sudo dpkg --unpack memcached_*.deb")
    assert "Your memcached is half installed" in person("! scripts/need build")
    person("sudo dpkg --purge memcached")


def test_an_interrupted_installation_is_finished(person):
    person("cd /tmp; apt-get download libjansson-dev; sudo dpkg --unpack libjansson-dev_*.deb")
    person("scripts/need build")
    assert person("sudo dpkg --audit; scripts/need build") == ""


def test_nginxs_lua_module_gets_its_own_luajit_beside_that_of_wrk(person):
    person("sudo apt-get install wrk libluajit-5.1-2; sudo scripts/get-packages '' 'nginx-dev libnginx-mod-http-lua'")
    person.machine.path("tmp/lua.conf").write_text("""
        load_module /var/cache/idem-build/usr/lib/nginx/modules/ndk_http_module.so;
        load_module /var/cache/idem-build/usr/lib/nginx/modules/ngx_http_lua_module.so;
        events {}
        http { init_by_lua_block { require("table.isarray"); io.write("only OpenResty has this"); os.exit(0) } }""")
    assert person("scripts/env nginx -e stderr -c /tmp/lua.conf") == "only OpenResty has this"
    assert "install ok installed" in person("dpkg --status libluajit-5.1-2")


def test_make_bundle_installs_no_nginx_and_its_tarball_executes_a_charge_once(person, tally, tmp_path):
    person(commands(PAGE, "make bundle").rstrip() + " --check\ntest ! -e /usr/sbin/nginx")
    bundle, = person.clone.glob("build/idem-*.tar.gz")
    with run_gateway(with_bundle(tmp_path / "root", bundle), tmp_path, f"http://127.0.0.1:{tally.port}") as gateway:
        assert_charges_once(gateway, tally)


def test_built_installed_and_loaded_it_executes_a_charge_once(person, tally):
    person(commands(PAGE, "make PREFIX=/usr") + commands(PAGE, "ln -s"))
    assert person("find . ! -user new") == ""
    with charged_once(person, tally, "source"):
        assert "a test key was claimed, recorded, replayed and deleted" in person(commands("docs/gateway/nginx.md", "idem doctor"))
    person("idem serve --upstream http://127.0.0.1:9000 --check")


def test_a_running_nginx_is_left_alone(person, tally):
    def state():
        return nginx.list_workers(), person.services(), person("ls -lR /etc/nginx /usr/sbin/nginx")

    with charged_once(person, tally, "alone") as nginx:
        before = state()
        person("scripts/need test; make demo STORE=redis")
        assert state() == before


def test_nginxs_own_build_makes_a_module_that_works(person, tally):
    person("""sed 's/^deb /deb-src /' /etc/apt/sources.list | sudo tee /etc/apt/sources.list.d/source.list
              sudo apt-get update; cd; apt-get source --tar-only nginx
              mkdir nginx-VERSION; tar -xf nginx_*.orig.tar.gz -C nginx-VERSION --strip-components=1""")
    person("cd\n" + commands(PAGE, "./configure").replace("/path/to", "$HOME") + f"sudo cp objs/{MODULE} /usr/lib/nginx/modules/")
    with charged_once(person, tally, "configure"):
        pass


def test_meson_builds_for_another_nginx_also_without_a_static_hiredis(person, tally):
    printed = person("sudo rm /usr/lib/*/libhiredis.a\n" + commands(PAGE, "meson setup").replace("/path/to", "$HOME")
                     + f"sudo cp build-other/packaging/{MODULE} /usr/lib/nginx/modules/")
    assert "there is no static hiredis" in printed
    with charged_once(person, tally, "meson"):
        pass


def test_uninstall_removes_the_module_and_the_command(person):
    person(f"sudo make uninstall; test ! -e /usr/bin/idem; test ! -e /usr/lib/nginx/modules/{MODULE}")


def test_make_deb_refuses_to_upgrade_an_installed_nginx(person):
    person(r"sudo sed -i -E '/^Package: nginx$/,/^$/ s/^Version: .*/Version: 1.22.1-8/' /var/lib/dpkg/status")
    assert "apt would upgrade and restart your nginx" in person("! make deb")
