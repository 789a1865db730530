"""Servers as a provider hosts them: with TLS and a password, at the other end of a wire."""
import contextlib
import os
import subprocess
import tempfile

from .ports import free_port
from .postgres import Postgres, as_user
from .redis import Redis
from .wire import Wire

PASSWORD = "s3cret"
WORKS = "it works"


def make_certificate(directory, name):
    """Returns the path of a self-signed certificate for localhost. Its key is beside it."""
    subprocess.run(f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}.key -out {name} -subj /CN={name} "
                   "-addext subjectAltName=DNS:localhost".split(), cwd=directory, check=True, env={"PATH": os.defpath}, capture_output=True, **as_user())
    return f"{directory}/{name}"


class Hosted:
    """kind: "postgres" or "redis". environment: "NAME=VALUE" for the server."""

    def __init__(self, kind, environment=()):
        self.kind, self.ends = kind, contextlib.ExitStack()
        self.directory = self.ends.enter_context(tempfile.TemporaryDirectory())
        os.chmod(self.directory, 0o755)
        os.chown(self.directory, as_user().get("user", -1), -1)
        self.untrusted = "certificate verify failed" if kind == "postgres" else "not to be trusted"
        self.certificate = make_certificate(self.directory, "server")
        if kind == "postgres":
            self.server = Postgres("ssl=on", f"ssl_cert_file={self.certificate}", f"ssl_key_file={self.certificate}.key", environment=environment)
            self.server.need("idem")
            self.server.sql(f"ALTER ROLE gateway PASSWORD '{PASSWORD}'; ALTER ROLE owner PASSWORD '{PASSWORD}'")
            self.server.want_passwords()
            port = self.server.port
        else:
            port = free_port()
            self.server = Redis("--tls-port", str(port), "--tls-cert-file", self.certificate, "--tls-key-file", f"{self.certificate}.key",
                                "--tls-auth-clients", "no", environment=environment)
            self.server.cli("ACL", "SETUSER", "gateway", "on", f">{PASSWORD}", "~*", "&*", "+@all")
        self.ends.callback(self.server.stop)
        self.wire = Wire(port)
        self.ends.callback(self.wire.close)
        self.ends.callback(self.wire.is_awake.set)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.ends.close()

    def url(self, options, who="gateway", host="localhost"):
        """As the provider shows it, with these options."""
        scheme, database = ("postgres", "postgres") if self.kind == "postgres" else ("rediss", "0")
        return f"{scheme}://{who}:{PASSWORD}@{host}:{self.wire.port}/{database}?{options}"

    def uri(self, more="", who="gateway"):
        """With the file of its certificate, and the default timeout."""
        trust = "sslmode=verify-full&sslrootcert=" if self.kind == "postgres" else "ca="
        return self.url(trust + self.certificate + more, who)

    def verified(self, **more):
        """It asks for the check of the certificate, and names no file."""
        return self.url("sslmode=verify-full" if self.kind == "postgres" else "verify=full", **more)

    def list_other_urls(self):
        """The URLs of other clients, each with WORKS or with words of its refusal."""
        url = self.url
        if self.kind == "redis":
            return {self.uri("&family=0"): WORKS,
                    url("ssl_cert_reqs=none"): WORKS,
                    url("ssl_cert_reqs=required"): self.untrusted,
                    self.uri("&prefx=a"): "an unknown option"}
        other = make_certificate(self.directory, "other")
        return {url("schema=public&pgbouncer=true&connection_limit=1&pool_timeout=0&connect_timeout=15"): WORKS,
                url("sslmode=require&supa=base-pooler.x"): WORKS,
                url("sslmode=require&uselibpqcompat=true"): WORKS,
                url("sslmode=no-verify"): WORKS,
                url("ssl=require").replace("postgres:", "postgresql+asyncpg:"): WORKS,
                url("sslmode=require").replace("postgres:", "postgresql+psycopg:"): WORKS,
                url(f"sslaccept=strict&sslmode=require&sslcert={self.certificate}"): WORKS,
                url(f"sslaccept=strict&sslmode=require&sslcert={other}"): self.untrusted,
                url("connection=2"): 'parameter: "connection"'}
