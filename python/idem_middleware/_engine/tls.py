"""The authorities that Python trusts, and TLS for Redis."""

import errno
import importlib.util
import ipaddress
import os
import ssl

from .._wire import sized

# OpenSSL's X509_V_ERR_ codes.
UNKNOWN_AUTHORITY = 2, 18, 19, 20, 21
WRONG_NAME = 62, 64


def find_authorities() -> str | None:
    """Returns the file of certificate authorities that Python trusts, or None.

    If Python has no authorities at all, as in python.org's builds for macOS, it returns certifi's
    file.
    """
    paths = ssl.get_default_verify_paths()
    if paths.cafile or paths.capath:
        return paths.cafile
    spec = importlib.util.find_spec("certifi")
    path = os.path.join(os.path.dirname(spec.origin), "cacert.pem") if spec and spec.origin else ""
    return path if os.path.exists(path) else None


def make_context(verifies: bool, ca: str, cert: str, key: str) -> ssl.SSLContext:
    """Raises ValueError, naming the option, if a file cannot be used.

    It avoids create_default_context(), which would refuse some certificates that the gateway
    accepts.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.check_hostname = False
    context.verify_mode = ssl.CERT_REQUIRED if verifies else ssl.CERT_NONE
    try:
        if ca:
            context.load_verify_locations(ca)
        elif verifies:
            context.load_default_certs()
            if not ssl.get_default_verify_paths().cafile and (path := find_authorities()):
                context.load_verify_locations(path)
    except OSError as error:
        raise ValueError(f"cannot use ca={ca}: {error.strerror}") from error
    try:
        if cert:
            # Without the empty password, OpenSSL would prompt on the terminal.
            context.load_cert_chain(cert, key or None, password="")
    except OSError as error:
        raise ValueError(f"cannot use cert={cert} with key={key}: {error.strerror}") from error
    return context


def _is_entry_for(kind: str, value: str, name: str) -> bool:
    try:
        return kind == "IP Address" and ipaddress.ip_address(name) == ipaddress.ip_address(
            value.strip()
        )
    except ValueError:
        return False


def has_any_name(connection: ssl.SSLSocket, names: list[str]) -> bool:
    """Tells whether a cluster node's certificate matches the node's address or a host of the URI.

    OpenSSL itself can check only one name.
    """
    certificate = connection.getpeercert() or {}
    entries: tuple[tuple[str, str], ...] = certificate.get("subjectAltName", ())  # type: ignore[assignment]
    address, *hosts = names
    patterns = {
        pattern.lower() for host in hosts for pattern in (host, "*." + host.partition(".")[2])
    }
    return any(
        _is_entry_for(kind, value, address) or (kind == "DNS" and value.lower() in patterns)
        for kind, value in entries
    )


def describe_fault(error: Exception) -> bytes:
    """Encodes an error as a code and a text, which wasm/engine.h calls a fault."""
    code, words = "", str(error)
    if isinstance(error, ssl.SSLCertVerificationError):
        code, words = "untrusted", error.verify_message
        if error.verify_code in UNKNOWN_AUTHORITY:
            code = "unknown-authority"
        elif error.verify_code in WRONG_NAME:
            code = "wrong-name"
    elif isinstance(error, ssl.SSLError):
        words = f"TLS: {error.reason or error}"
    elif isinstance(error, OSError):
        number = error.errno or (errno.ETIMEDOUT if isinstance(error, TimeoutError) else 0)
        code, words = errno.errorcode.get(number, "").removeprefix("WSA"), error.strerror or words
    return sized(code.encode()) + sized(words.encode(errors="replace"))
