"""What is wrong with a store is found before it costs something."""
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

import pytest

from harness.client import request
from harness.gateway import NGINX, temp_paths
from harness.idem import Store, idem
from harness.ports import free_port
from harness.postgres import Postgres, Standby, postgres
from harness.redis import Cluster, Redis, Watched, redis as shared_redis
from harness.wait import wait_until


def doctor(what, *words, code=0, **more):
    """The lines that it prints, by their grades."""
    found = {"ok": [], "warning": [], "problem": []}
    for line in idem("doctor", what, *words, code=code, **more).splitlines():
        grade, text = line.split(maxsplit=1)
        found[grade].append(text)
    return found


def its_version():
    """What the doctor says of the redis-server in PATH."""
    return "the server reports Redis " + shared_redis().info("redis_version")


def has(lines, text):
    assert any(text in line for line in lines), (text, lines)
    return True


@pytest.mark.durable_only
@pytest.mark.each_store("ci")
def test_a_store_that_works_has_no_problem_and_keeps_its_keys(guarded):
    gateway = guarded()
    store = Store(gateway)
    request(gateway, "/a", "key")
    before = store.list()
    found = doctor(store.uri, code=None)
    assert has(found["ok"], "a test key was claimed, recorded, replayed and deleted")
    assert [each["id"] for each in store.list()] == [each["id"] for each in before]
    assert request(gateway, "/a", "key").replayed


# A configuration


def test_all_stores_of_a_configuration_are_looked_at(guarded):
    gateway = guarded()
    found = doctor(gateway.path("nginx.conf"), "--nginx", NGINX, code=None)
    assert has(found["ok"], "nginx takes") and has(sum(found.values(), []), "keys: ")


def test_a_configuration_that_nginx_refuses_is_told(tmp_path):
    conf = tmp_path / "nginx.conf"
    conf.write_text("events {}\nhttp { nonsense; }\n", encoding="ascii")
    assert has(doctor(str(conf), "--nginx", NGINX, code=3)["problem"], 'unknown directive "nonsense"')
    conf.write_text(f"pid {tmp_path}/pid;\nevents {{}}\nhttp {{ access_log off; {temp_paths(tmp_path)} }}\n", encoding="ascii")
    assert has(doctor(str(conf), "--nginx", NGINX, code=1)["problem"], "no store is declared")
    assert has(doctor(str(conf), "--nginx", "/nowhere/nginx", code=3)["problem"], "/nowhere/nginx: No such file")
    assert has(doctor(str(tmp_path / "none.conf"), code=3)["problem"], "none.conf: No such file")


@pytest.mark.root
@pytest.mark.release
def test_who_may_not_do_what_nginx_does_is_told_who_may():
    with tempfile.TemporaryDirectory() as directory:
        os.chmod(directory, 0o755)
        conf = pathlib.Path(directory) / "nginx.conf"
        conf.write_text(f"pid {directory}/nginx.pid;\nevents {{}}\nhttp {{}}\n", encoding="ascii")
        nobody = {"user": "nobody", "group": "nogroup", "extra_groups": []}
        found = doctor(str(conf), "--nginx", NGINX, code=3, **nobody)["problem"]
    assert has(found, "nginx.pid\" failed (13: Permission denied) — run this as root")
    assert not any("will not start" in line for line in found)


def doctor_of(gateway, code=None, program=NGINX):
    gateway.write()
    found = doctor(gateway.path("nginx.conf"), "--nginx", program, code=code)
    assert "swordfish" not in str(found) + idem.said
    return found


def make_wrapper(directory, command):
    """Returns a program that runs the shell command with nginx's arguments."""
    wrapper = directory / "wrapper"
    wrapper.write_text(f'#!/bin/sh\nexec {command} "$@"\n', encoding="ascii")
    wrapper.chmod(0o755)
    return str(wrapper)


WORKS = "keys: a test key was claimed, recorded, replayed and deleted"


@pytest.fixture
def locked(tmp_path):
    """A Redis that wants the password in the file "password"."""
    server = Redis()
    (tmp_path / "password").write_text("swordfish\n", encoding="ascii")
    server.cli("ACL", "SETUSER", "me", "on", ">swordfish", "~mine*", "&*", "+@all")
    server.cli("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    server.cli("CONFIG", "SET", "requirepass", "swordfish")
    yield server
    server.stop()


@pytest.mark.redis_only
@pytest.mark.parametrize("included", [False, True])
@pytest.mark.parametrize("text", [
    "idempotency_store keys {uri} password_file={file};",
    "idempotency_store keys {uri} # not password=wrong;\n    password_file={file};",
    "idempotency_store\nkeys\n{uri}\npassword=swordfish\n;",
    "sendfile on; 'idempotency_store' \"keys\" '{uri}' \"password_file={file}\";"])
def test_a_store_is_read_however_its_directive_is_written(nginx, locked, tmp_path, text, included):
    text = text.format(uri=f"redis://{named(locked)}", file=tmp_path / "password")
    (tmp_path / "store.conf").write_text(text, encoding="ascii")
    gateway = nginx("", http=f"include {tmp_path}/store.conf;" if included else text, run=False)
    assert has(doctor_of(gateway, code=1)["ok"], WORKS)


@pytest.mark.redis_only
@pytest.mark.parametrize("words, text", [
    ("user=me prefix=mine", WORKS),
    ("user=me prefix=other", "NOPERM"),
    ("db=99", "DB index is out of range"),
    ("wait_replicas=1,50", "wait_replicas is 1, but"),
    ("evicting=refuse", "new keys are refused once memory use reaches"),
    ("connections=2 timeout=5s", WORKS),
    ("key_file={dir}/keys", "new records are encrypted")])
def test_options_after_the_uri_apply(nginx, locked, tmp_path, words, text):
    (tmp_path / "keys").write_text("ab" * 32 + "\n", encoding="ascii")
    words = ["password=swordfish", *words.format(dir=tmp_path).split()]
    gateway = nginx("", http="\n".join([f"idempotency_store keys redis://{named(locked)}", *words, ";"]), run=False)
    assert has(sum(doctor_of(gateway).values(), []), text)


@pytest.mark.release
@pytest.mark.redis_only
@pytest.mark.parametrize("words, code", [("ca={dir}/crt", 1), ("verify=none", 1), ("ca={dir}/crt server_name=other", 3)])
def test_tls_options_after_the_uri_apply(nginx, tmp_path, words, code):
    port = free_port()
    server = Redis("--port", "0", "--tls-port", str(port), *make_certificate(tmp_path, 60))
    gateway = nginx("", run=False, http=f"""idempotency_store keys rediss://127.0.0.1:{port}
        cert={tmp_path}/crt key={tmp_path}/key {words.format(dir=tmp_path)};""")
    found = doctor_of(gateway, code=code)
    assert has(found["ok"], WORKS) if code == 1 else has(found["problem"], "mismatch")
    server.stop()


@pytest.mark.redis_only
@pytest.mark.parametrize("word", ["sentinel_password=swordfish", "sentinel_password_file={dir}/password"])
def test_a_sentinels_login_after_the_uri_applies(nginx, tmp_path, word):
    (tmp_path / "password").write_text("swordfish\n", encoding="ascii")
    group = Watched(replicas=0, sentinels=1)
    group.sentinels[0].cli("ACL", "SETUSER", "me", "on", ">swordfish", "&*", "+@all")
    group.sentinels[0].cli("ACL", "SETUSER", "default", "off")
    line = f"{group.line().rstrip(';')}\nsentinel_user=me {word.format(dir=tmp_path)};"
    assert has(doctor_of(nginx("", http=line, run=False))["ok"], WORKS)
    group.stop()


def test_relative_paths_begin_at_the_prefix(guarded, tmp_path):
    gateway = guarded(http="idempotency_store keys lmdb:keys.idem size=8m;")
    found = doctor_of(gateway, program=make_wrapper(tmp_path, f"{NGINX} -p {gateway.dir}"))
    assert has(found["ok"], WORKS) and has(found["ok"], "the running nginx has no warnings")


def test_includes_begin_beside_a_link_to_the_configuration(nginx, tmp_path):
    gateway = nginx("", http="include stores.conf;", run=False)
    gateway.write()
    (tmp_path / "stores.conf").write_text("idempotency_store keys memory:;")
    (tmp_path / "link.conf").symlink_to(gateway.path("nginx.conf"))
    assert "without errors" in idem("doctor", "--nginx", NGINX, str(tmp_path / "link.conf"))


@pytest.mark.parametrize("uri", ["lmdb:keys?key=HEX", "lmdb:keys?keyfile=HEX", "memory: HEX"])
def test_a_key_in_a_misspelled_option_is_not_printed(nginx, uri):
    found = doctor_of(nginx("", http=f"idempotency_store keys {uri.replace('HEX', '0f' * 32)};", run=False), code=3)
    assert has(found["problem"], "invalid value") and "0f0f" not in str(found)


@pytest.mark.postgres_only
def test_the_number_of_workers_is_the_one_that_nginx_reads(nginx):
    found = doctor_of(nginx("", workers="\n7", run=False))
    assert has(sum(found.values(), []), "7 workers need")


@pytest.mark.redis_only
def test_the_stores_are_checked_without_the_modules_report(nginx, tmp_path, locked):
    """The wrapper drops the variable, as sudo does. The module then writes no report."""
    (tmp_path / "more.conf").write_bytes(b"# idempotency_store old memory:;\r\nidempotency_store a memory:; 'idempotency_store' b\r\n memory:;")
    gateway = nginx("location / { return 200 '; idempotency_store text memory:;'; }", run=False, http=f"""include {tmp_path}/more.conf;
        idempotency_store keys "redis://me@127.0.0.1:{locked.port}" # it's rented;
            'prefix=mine;\\'' password_file={tmp_path}/password;""")
    found = doctor_of(gateway, program=make_wrapper(tmp_path, f"env -u IDEM_DOCTOR_FD {NGINX}"))
    assert has(found["ok"], WORKS)
    assert set(re.findall(r"^(\w+): ", "\n".join(found["ok"]), re.M)) == {"a", "b", "keys"}


def test_without_the_modules_report_a_sound_store_passes_and_a_relative_path_is_warned_of(guarded, tmp_path):
    for line, warns in (("memory:", False), ("lmdb:keys.idem size=8m", True)):
        gateway = guarded(http=f"idempotency_store keys {line};")
        wrapper = make_wrapper(tmp_path, f"env -u IDEM_DOCTOR_FD {NGINX} -p {gateway.dir}")
        found = doctor(gateway.path("nginx.conf"), "--nginx", wrapper, code=None if warns else 0, cwd=gateway.dir)
        assert ("prefix is not known" in str(found["warning"])) == (WORKS in str(found["ok"])) == warns


def test_a_module_without_a_store_is_not_called_old(nginx):
    problem, = doctor_of(nginx("", http="", run=False), code=1)["problem"]
    assert problem.startswith("no store is declared — declare one")


def test_the_module_writes_no_store_to_a_named_file(nginx, tmp_path):
    gateway = nginx("", run=False)
    gateway.write()
    with open(tmp_path / "named", "wb") as file:
        subprocess.run(gateway.command("-t", "-q"), check=True, pass_fds=[file.fileno()],
                       env=dict(os.environ, IDEM_DOCTOR_FD=str(file.fileno())))
    assert (tmp_path / "named").read_bytes() == b""


# Memory


@pytest.mark.skipif(os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >= 256 << 30, reason="the largest memory store fits this machine")
def test_a_memory_store_that_the_machine_has_no_room_for_is_a_problem():
    assert has(doctor("memory:?size=8m")["ok"], "the machine has enough memory")
    problems = doctor("memory:?size=256g", code=1)["problem"]
    assert has(problems, "and the machine has") and has(problems, "nginx will not start: set a smaller size")


def test_a_memory_store_with_an_invalid_size_is_a_problem():
    assert has(doctor("memory:?size=9000g", code=1)["problem"], "nginx will not start: set a size within the allowed range")
    assert has(doctor("memory:?size=much", code=1)["problem"], "has an invalid size")


# LMDB


def directory(store):
    return store.uri.split(":", 1)[1].split("?")[0]


@pytest.fixture
def kept(guarded):
    gateway = guarded()
    request(gateway, "/a?h=X-Y:" + "y" * 64, "key")
    return Store(gateway)


@pytest.mark.disk_only
def test_a_directory_that_others_may_read_is_warned_of(kept):
    assert has(doctor(kept.uri)["ok"], "is accessible only to its owner")
    os.chmod(directory(kept), 0o755)
    assert has(doctor(kept.uri)["warning"], "has mode 755 — it holds responses")


@pytest.mark.disk_only
@pytest.mark.root
@pytest.mark.release
def test_files_of_another_owner_are_a_problem(kept):
    assert has(doctor(kept.uri)["ok"], "belong to the owner of the directory")
    os.chown(directory(kept) + "/idem.run", 65534, 65534)
    assert has(doctor(kept.uri, code=1)["problem"], "give that file the same owner as its directory")


@pytest.mark.disk_only
def test_a_store_that_may_outgrow_its_disk_is_warned_of(guarded, tmp_path):
    more = shutil.disk_usage(tmp_path).free // (1 << 30) + 100
    gateway = guarded(http=f"idempotency_store keys lmdb:{{dir}}/keys.idem?size={more}g;")
    assert has(doctor(Store(gateway).uri)["warning"], "free up disk space, or give the store a smaller size")


@pytest.mark.disk_only
@pytest.mark.root
@pytest.mark.release
def test_how_much_of_a_disk_is_kept_is_told_where_it_refuses_keys(guarded, small_disk):
    """df shows that 31 MB are free, and the store is a new one."""
    gateway = guarded(http=f"idempotency_store keys lmdb:{small_disk}/keys?size=1g;", workers=1)
    assert request(gateway, "/a", "key").status == 503
    kept = r"no space left for them: 3\d MB are free, and 64 MB are reserved for the responses"
    assert re.search(kept, gateway.log()) and "so a new, empty one was made" in gateway.log()
    assert re.search(kept, " ".join(doctor(Store(gateway).uri, code=3)["problem"]))
    subprocess.run(["mount", "-o", "remount,size=128m", small_disk], check=True)  # room is made
    wait_until(lambda: request(gateway, "/a", "key").status == 200, 10, "the store to work by itself")
    assert has(doctor(Store(gateway).uri)["warning"], "new keys are refused when less than 64.0 MB are free")


@pytest.mark.disk_only
def test_damage_is_a_problem(guarded, key):
    gateway = guarded()
    store = Store(gateway)
    request(gateway, "/a?h=X-Y:" + "y" * 64, key)
    gateway.stop()
    assert has(doctor(store.uri)["ok"], "all checksums are correct")
    with open(directory(store) + "/data.mdb", "r+b") as data:
        damaged = data.read().replace(b"y" * 64, b"Y" * 64)
        data.seek(0)
        data.write(damaged)
    assert has(doctor(store.uri, code=1)["problem"], "restore a backup")


@pytest.mark.release
@pytest.mark.disk_only
def test_no_page_that_was_wiped_ends_a_command_without_a_word(guarded, tmp_path):
    """LMDB itself ends the process that reads some of them."""
    gateway = guarded()
    for n in range(100):
        request(gateway, f"/a?len={n * 50}", f"key-{n}")
    gateway.stop()
    with open(directory(Store(gateway)) + "/data.mdb", "rb") as data:
        whole = data.read()
    fatal = 0
    for page in range(0, len(whole), 3 * 4096):
        copy = tmp_path / f"copy-{page}"
        copy.mkdir(mode=0o700)
        (copy / "data.mdb").write_bytes(whole[:page] + bytes(4096) + whole[page + 4096:])
        for command in ("doctor", "verify"):
            said = idem(command, f"lmdb:{copy}", code=None) + idem.said
            assert idem.code in (0, 1, 3), (page, idem.code, said)
            assert idem.code == 0 or f"{copy}/data.mdb" in said and "restore" in said, (page, said)
            fatal += idem.code == 3
        shutil.rmtree(copy)
    assert fatal


@pytest.mark.disk_only
def test_a_store_that_is_not_there_is_a_problem():
    assert has(doctor("lmdb:/nowhere/keys", code=3)["problem"], "/nowhere/keys: No such file")


@pytest.mark.disk_only
def test_a_full_one_is_a_problem(guarded):
    gateway = guarded(http="idempotency_store keys lmdb:{dir}/keys.idem?size=1m;")
    store = Store(gateway)
    n = 0
    while request(gateway, f"/a?len=20000&n={n}", f"key-{n}").status != 503:
        n += 1
    assert "full" in " ".join(doctor(store.uri, code=None)["problem"])


# Redis


def server_doctor(server, options="", code=0):
    return doctor(f"redis://{server.host}:{server.port}{options}", code=code)


@pytest.mark.redis_only
def test_what_redis_forgets_is_found():
    server = Redis("--save", "", "--appendonly", "no", "--maxmemory-policy", "allkeys-lru")
    found = server_doctor(server, code=1)
    assert has(found["problem"], "maxmemory-policy is allkeys-lru — eviction lets requests be executed again")
    assert has(found["problem"], "persistence is off — a restart loses all keys")
    assert has(found["warning"], "maxmemory is not set")
    server.cli("CONFIG", "SET", "maxmemory-policy", "noeviction")
    server.cli("CONFIG", "SET", "save", "60 1")
    assert has(server_doctor(server)["warning"], "appendonly is no")
    server.cli("CONFIG", "SET", "appendonly", "yes")
    server.cli("CONFIG", "SET", "appendfsync", "everysec")
    assert has(server_doctor(server)["warning"], "appendfsync everysec — a power cut loses")
    server.cli("CONFIG", "SET", "appendfsync", "always")
    server.cli("CONFIG", "SET", "maxmemory", "1gb")
    found = server_doctor(server)
    assert not found["warning"] and has(found["ok"], "appendfsync always") and has(found["ok"], "its maxmemory, 1.0 GB")
    assert has(found["ok"], "the server's clock")
    server.cli("SETRANGE", "others", str(20 << 20), "x")  # much more than the server's buffers vary by
    server.cli("CONFIG", "SET", "maxmemory", str(int(server.info("used_memory")) * 5 // 4))
    assert has(server_doctor(server)["warning"], "3/4 of its maxmemory")


@pytest.mark.release
@pytest.mark.redis_only
def test_replicas_that_nobody_waits_for_are_warned_of():
    server = Redis()
    assert has(server_doctor(server, "?wait_replicas=1,100", code=3)["problem"], "cannot claim a test key")
    replica = Redis("--replicaof", server.host, str(server.port))
    wait_until(lambda: "state=online" in server.cli("INFO", "replication"), what="the replica")
    assert has(server_doctor(server, code=None)["warning"], "1 replicas are connected, and wait_replicas waits for 0")
    assert has(server_doctor(server, "?wait_replicas=1,1000", code=None)["ok"], "wait_replicas waits for all")
    replica.stop()


@pytest.mark.redis_only
def test_rights_that_are_missing_are_found():
    server = Redis()
    server.cli("ACL", "SETUSER", "me", "on", ">secret", "~idem:*", "&idem:*", "-@all", "+info", "+ping")
    found = doctor(f"redis://me:secret@{server.host}:{server.port}", code=3)
    assert has(found["problem"], "cannot claim a test key") and "secret" not in str(found)


@pytest.mark.redis_only
def test_a_server_that_is_not_there_is_a_problem():
    assert has(doctor("unix:/nowhere/redis.sock", code=3)["problem"], "/nowhere/redis.sock")


@pytest.fixture
def watched():
    watched = Watched()
    # who started first has tried the others in vain, and does not miss them until some moments later
    wait_until(lambda: all("disconnected" not in sentinel.cli("SENTINEL", "SENTINELS", "main")
                           and sentinel.cli("SENTINEL", "CKQUORUM", "main").startswith("OK")
                           for sentinel in watched.sentinels), what="the Sentinels to be connected")
    yield watched
    watched.stop()


def named(server):
    return f"{server.host}:{server.port}"


def of(found, grade, server):
    """What was found of one server."""
    return [line.split(": ", 1)[1] for line in found[grade] if line.startswith(named(server) + ": ")]


@pytest.mark.release
@pytest.mark.redis_only
def test_sentinels_and_each_server_that_they_watch_are_looked_at(watched):
    uri = watched.line(options="?wait_replicas=2,1000").split()[2]
    master, replica, other = watched.servers
    for server in watched.servers:
        server.cli("CONFIG", "SET", "appendonly", "yes")
        server.cli("CONFIG", "SET", "appendfsync", "always")
        server.cli("CONFIG", "SET", "maxmemory", "1gb")
    found = doctor(uri)
    assert found["warning"] == [] and has(found["ok"], "a test key was claimed, recorded, replayed and deleted")
    for sentinel in watched.sentinels:
        assert has(found["ok"], f"Sentinel {named(sentinel)}: enough Sentinels are reachable")
    assert has(of(found, "ok", master), "2 replicas are connected, and wait_replicas waits for all")
    for server in watched.servers:
        for what in (its_version(), "maxmemory-policy is noeviction", "appendfsync always", "the server's clock"):
            assert has(of(found, "ok", server), what)
    for server in (replica, other):
        assert has(of(found, "ok", server), "the replica is connected to its master")
    # each has its own faults
    replica.cli("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    other.cli("CONFIG", "SET", "appendonly", "no")
    found = doctor(uri, code=1)
    assert has(of(found, "problem", replica), "maxmemory-policy is allkeys-lru — eviction lets requests be executed again")
    assert has(of(found, "problem", other), "persistence is off") and len(found["problem"]) == 2
    assert has(doctor(uri.split("?", maxsplit=1)[0], code=1)["warning"], "2 replicas are connected, and wait_replicas waits for 0")
    # who is gone is told, and the rest is looked at
    other.kill()
    watched.sentinels[0].kill()
    watched.sentinels[1].kill()
    wait_until(lambda: watched.sentinels[2].cli("SENTINEL", "CKQUORUM", "main").startswith("NOQUORUM"), what="no quorum")
    found = doctor(uri, code=3)
    assert has(found["problem"], "cannot claim a test key") and has(found["problem"], "wait_replicas is 2, but the number of connected replicas is 1")
    assert has(of(found, "warning", other), "cannot query the replica: Connection refused — restore it, or remove it")
    assert has(found["warning"], f"Sentinel {named(watched.sentinels[0])}: cannot query the Sentinel: Connection refused — restore it")
    assert has(found["problem"], f"Sentinel {named(watched.sentinels[2])}: NOQUORUM")
    assert has(found["problem"], "no failover is possible: restore the missing Sentinels")
    assert has(of(found, "ok", replica), "the replica is connected to its master")
    # one that nobody replaces, because there is no quorum
    master.kill()
    found = doctor(uri, "--timeout", "2s", code=3)
    assert has(of(found, "problem", master), "cannot query the master: Connection refused — its keys are refused: restore the server")
    assert has(of(found, "warning", replica), "the replica is not connected to its master")


@pytest.mark.release
@pytest.mark.redis_only
def test_a_server_that_is_not_what_others_say_is_a_problem(watched):
    uri = watched.line().split()[2]
    replica = watched.servers[1]
    replica.cli("REPLICAOF", "NO", "ONE")  # the Sentinels mend that, but not at once
    assert has(of(doctor(uri, code=1), "problem", replica), "the server reports that it is a master, but the others list it as a replica")
    found = doctor(f"redis://{named(watched.servers[2])}", "--timeout", "1s", code=3)
    assert has(found["problem"], "the server is a replica — use the master's address")


@pytest.mark.release
@pytest.mark.redis_only
def test_a_name_that_no_sentinel_knows_is_a_problem(watched):
    uri = watched.line().split()[2].replace("/main", "/other")
    found = doctor(uri, "--timeout", "2s", code=3)
    assert has(found["problem"], 'the Sentinel does not know the master "other" — compare the name in the URI with sentinel.conf')


@pytest.mark.release
@pytest.mark.redis_only
def test_each_node_of_a_cluster_is_looked_at():
    cluster = Cluster()
    try:
        uri = cluster.line(options="?wait_replicas=1,1000", seeds=2).split()[2]
        found = doctor(uri, code=1)
        assert has(found["ok"], "the cluster has a master for every slot")
        masters = cluster.masters()
        for server in cluster.servers:
            assert has(of(found, "problem", server), "persistence is off — a restart loses all keys")
            assert has(of(found, "ok", server), its_version()) and has(of(found, "ok", server), "the server's clock")
            role = "1 replicas are connected" if server in masters else "the replica is connected to its master"
            assert has(of(found, "ok", server), role)
        # a replica of the second master, and the node that is asked first, are gone
        gone = [server for server in cluster.servers if server not in masters][0]
        gone.kill()
        wait_until(lambda: any("connected_slaves:0" in server.cli("INFO", "replication") for server in masters),
                   what="its master to miss it")
        found = doctor(uri.split("?", maxsplit=1)[0], code=1)
        assert has(of(found, "warning", gone), "cannot query the replica: Connection refused")
        assert has(found["warning"], "no replica is connected — no failover is possible: add a replica")
        seed = cluster.servers[0]
        assert seed in masters
        seed.kill()
        found = doctor(uri, "--timeout", "2s", code=None)
        assert has(found["warning"], f"cannot query {named(seed)}: Connection refused")
        assert has(sum((of(found, grade, cluster.servers[1]) for grade in found), []), its_version())
    finally:
        cluster.stop()


def make_certificate(directory, days):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", str(days), "-subj", "/CN=ours",
                    "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", directory / "key", "-out", directory / "crt"],
                   check=True, capture_output=True)
    return ("--tls-cert-file", str(directory / "crt"), "--tls-key-file", str(directory / "key"), "--tls-ca-cert-file",
            str(directory / "crt"))


@pytest.mark.redis_only
@pytest.mark.parametrize("days", [5, 60])
def test_a_server_with_tls_is_looked_at_and_so_is_its_certificate(tmp_path, days):
    port = free_port()
    server = Redis("--port", "0", "--tls-port", str(port), "--appendonly", "yes", "--appendfsync", "always",
                   "--maxmemory", "1gb", *make_certificate(tmp_path, days))
    uri = f"rediss://127.0.0.1:{port}?ca={tmp_path}/crt&cert={tmp_path}/crt&key={tmp_path}/key"
    found = doctor(uri)
    assert has(found["ok"], "appendfsync always") and has(found["ok"], its_version())
    if days < 14:
        assert has(found["warning"], "certificate expires in ") and has(found["warning"], "days — renew it")
    else:
        assert found["warning"] == [] and has(found["ok"], "certificate is valid for ")
    # one that is not trusted: why is said
    assert has(doctor(f"rediss://127.0.0.1:{port}", code=3)["problem"], "its certificate is not to be trusted")
    server.stop()


@pytest.mark.redis_only
def test_a_password_is_used_and_never_shown():
    server = Redis()
    server.cli("CONFIG", "SET", "requirepass", "swordfish")
    found = doctor(f"redis://:swordfish@{server.host}:{server.port}", code=1)
    assert has(found["ok"], its_version())
    found = doctor(f"redis://:wrongfish@{server.host}:{server.port}", code=3)
    assert has(found["problem"], "the server rejected the URI's user or password")
    assert "fish" not in str(found) + idem.said
    server.stop()


# PostgreSQL


@pytest.mark.postgres_only
def test_a_server_that_is_down_is_a_problem_with_a_cure():
    found = doctor(f"postgres://127.0.0.1:{free_port()}/x", code=3)
    assert has(found["problem"], "Connection refused — start the server or correct the URI")


@pytest.mark.postgres_only
def test_what_postgres_forgets_is_found():
    server = Postgres("fsync=off")
    server.need("idem")
    uri = f"postgres://gateway@{server.host}:{server.port}/postgres"
    assert has(doctor(uri, code=1)["problem"], "fsync is off — ")
    found = doctor(uri, code=1)
    assert has(found["ok"], "connected standbys: 0")
    assert has(found["ok"], "the server is PostgreSQL") and has(found["ok"], "the server's clock")
    assert has(found["ok"], 'the schema "idem" has version 3') and has(found["ok"], "is not a superuser")
    assert has(doctor(uri.replace("gateway@", "owner@"), code=1)["warning"], "is a superuser")
    assert has(doctor(uri + "?schema=other", code=3)["problem"], 'the schema "other" is missing — run idem init')


@pytest.mark.release
@pytest.mark.postgres_only
def test_a_standby_that_no_commit_waits_for_is_warned_of():
    server = Postgres()
    server.need("idem")
    uri = f"postgres://gateway@{server.host}:{server.port}/postgres"
    standby = Standby(server)
    wait_until(lambda: server.sql("SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'") == "1",
               what="the standby")
    assert has(doctor(uri, code=None)["warning"], "connected standbys: 1, none of them synchronous")
    server.wait_for_standby()
    assert has(doctor(uri, code=None)["ok"], "with synchronous replication")
    standby.stop()


@pytest.mark.release
@pytest.mark.postgres_only
def test_rows_that_nobody_removes_are_warned_of(guarded):
    gateway = guarded()
    store = Store(gateway)
    schema = re.search("schema=([a-z0-9_]+)", store.uri).group(1)
    gateway.stop()
    owners = store.uri.replace("gateway@", "owner@")
    assert has(doctor(owners, code=None)["ok"], "0 rows expired over 10 minutes ago")
    postgres().sql(f"""INSERT INTO {schema}.cells (scope, key, state, tag, fingerprint, attempt, created, written,
            lease_ms, retain_ms, expires, look_at, payload)
        SELECT decode(md5('s'), 'hex'), decode(md5(n::text), 'hex'), 'doubt', decode(md5('t'), 'hex'),
            decode(repeat('00', 32), 'hex'), 1, now() - interval '1 hour', now() - interval '1 hour', 0, 1000,
            now() - interval '1 hour', now() + interval '1 hour', ''
        FROM generate_series(1, 10001) n""")
    assert has(doctor(owners, code=None)["warning"], "10001 rows expired over 10 minutes ago")
    assert not any("rows" in line for lines in doctor(store.uri, code=None).values() for line in lines)


@pytest.mark.postgres_only
def test_a_role_without_rights_is_told():
    server = Postgres()
    server.psql("-f", os.path.join(os.path.dirname(__file__), "../../../src/stores/postgres/schema.sql"))
    uri = f"postgres://gateway@{server.host}:{server.port}/postgres"
    assert has(doctor(uri, code=3)["problem"], "permission denied for schema idem — to grant access, run idem init STORE --role ROLE")


def test_a_closed_port_is_reported_without_waiting_for_the_timeout():
    problem, = doctor(f"http://127.0.0.1:{free_port()}/", "--timeout", "1h", code=3)["problem"]
    assert "refused" in problem and "timed out" not in problem
