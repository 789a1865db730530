"""Servers that want TLS and passwords, and tables of logins for every language: each URI has WORKS, or words of its refusal."""
import contextlib
import os
import pathlib
import subprocess
import tempfile

from .hosted import WORKS
from .ports import free_port
from .postgres import Postgres, as_user, postgres
from .redis import Redis


@contextlib.contextmanager
def make_keys():
    """Self-signed certificates. The servers' is for the name localhost alone."""
    with tempfile.TemporaryDirectory() as directory:
        os.chown(directory, as_user().get("user", -1), -1)
        for name in ("localhost", "service"):
            subprocess.run(f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}.key -out {name} -subj /CN={name} "
                           f"-addext subjectAltName=DNS:{name}".split(), cwd=directory, check=True, env={"PATH": os.defpath}, **as_user())
        for name, text in {"password": "s3cret:é\n", "pgpass": "*:1:*:*:wrong\nlocalhost:*:postgres:gateway:s3cret\\:é\n"}.items():
            pathlib.Path(directory, name).touch(0o600)
            pathlib.Path(directory, name).write_text(text, "utf-8")
        yield directory


def start_redis(keys, request):
    """Returns the logins, and a URI whose server is trusted if the process trusts the file localhost."""
    port = free_port()
    server = Redis("--tls-port", str(port), "--tls-cert-file", f"{keys}/localhost", "--tls-key-file", f"{keys}/localhost.key", "--tls-ca-cert-file", f"{keys}/service")
    request.addfinalizer(server.stop)
    server.cli("CONFIG", "SET", "requirepass", "s3cret:é")
    name, address = (f"rediss://:s3cret%3A%C3%A9@{host}:{port}?cert={keys}/service&key={keys}/service.key" for host in ("localhost", "127.0.0.1"))
    return {f"{name}&ca={keys}/localhost": WORKS,
            name: "set ca=FILE",
            f"{name}&ca={keys}/service&verify=ca": "set ca=FILE",
            f"{name}&ca={keys}/password": "cannot use ca=",
            f"{address}&ca={keys}/localhost": "set server_name=NAME",
            f"{address}&ca={keys}/localhost&server_name=localhost": WORKS,
            f"{address}&ca={keys}/localhost&verify=ca": WORKS,
            f"{address}&verify=none": WORKS,
            f"redis://localhost:{server.port}?password_file={keys}/password": WORKS,
            f"redis://:s3cret@localhost:{server.port}?prefix=a": "does not take the password",
            f"redis://:s3cret@localhost:{free_port()}?prefix=a": "Connection refused"}, name


def start_postgres(keys, request):
    """Returns the logins, and the function that has made their URIs."""
    pathlib.Path(keys, "rules").write_text("""local all all trust
        hostssl all gateway 127.0.0.1/32 scram-sha-256
        hostssl all service 127.0.0.1/32 cert
        hostnossl all owner 127.0.0.1/32 md5""", "ascii")
    server = Postgres("ssl=on", f"ssl_cert_file={keys}/localhost", f"ssl_key_file={keys}/localhost.key", f"ssl_ca_file={keys}/service", f"hba_file={keys}/rules")
    request.addfinalizer(server.stop)
    server.need("idem")
    server.sql("ALTER ROLE gateway PASSWORD 's3cret:é'; GRANT gateway TO service; SET password_encryption = md5; ALTER ROLE owner PASSWORD 's3cret'")

    def uri(options, who="gateway:s3cret%3A%C3%A9", host="localhost", port=server.port):
        return f"postgres://{who}@{host}:{port}/postgres?{options}"

    trusted, certificate = f"sslrootcert={keys}/localhost", f"sslcert={keys}/service&sslkey={keys}/service.key"
    return {uri(f"sslmode=verify-full&{trusted}&channel_binding=require"): WORKS,
            uri(f"sslmode=verify-full&{trusted}", host="127.0.0.1"): "hostname mismatch",
            uri(f"sslmode=verify-ca&{trusted}", host="127.0.0.1"): WORKS,
            uri("sslmode=verify-ca"): "needs a root certificate",
            uri("sslmode=require"): WORKS,
            uri(f"sslmode=require&sslrootcert={keys}/service"): "certificate verify failed",
            uri("sslmode=require", port=postgres().port): "does not support SSL",
            uri("sslmode=on"): "sslmode must be one of disable, allow",
            uri("conections=2"): 'parameter: "conections"\n',
            uri("sslmode=allow"): WORKS,
            uri("sslmode=prefer", "owner:s3cret"): WORKS,
            uri("sslmode=require", "gateway:s3cret"): "password authentication failed",
            uri("sslmode=require", "gateway"): "no password supplied",
            uri(f"password_file={keys}/password", "gateway"): WORKS,
            uri(f"passfile={keys}/pgpass", "gateway"): WORKS,
            uri(certificate, "service"): WORKS,
            uri(f"{certificate}&channel_binding=require", "service"): "channel_binding=require needs",
            uri("sslmode=require", "gateway:s3cret%zz"): "invalid syntax"}, uri
