"""A client that speaks HTTP/3: curl, if it was built for that."""
import os
import subprocess

from .client import Response

CURL = os.environ.get("IDEM_CURL", "curl")


def speaks_http3():
    told = subprocess.run([CURL, "-V"], capture_output=True, text=True, check=False).stdout
    return " HTTP3" in told


def words_for(port, target, key, *words):
    """After some handshakes, curl 8.14 never sends its QPACK table, so nginx waits for the headers that refer to it. Only the
    user agent and the host would enter that table. The former is left out, and zeros before the port make the latter too large."""
    without_table = ["--user-agent", "", "-H", f"Host: 127.0.0.1:{port:04096}"]
    return ["--http3-only", "-k", "-s", "-i", *without_table, "-H", f"Idempotency-Key: {key}", *words, f"https://127.0.0.1:{port}{target}"]


class Http3:
    """One request, on a connection of its own; words are more options of curl."""

    def __init__(self, port, target, key, body=b"{}", *words):
        self.process = subprocess.Popen([CURL, *words_for(port, target, key, "--data-binary", "@-", *words)],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.process.stdin.write(body)
        self.process.stdin.close()

    def read(self):
        """The response, or None: curl left before."""
        told = self.process.stdout.read()
        self.end()
        if not told:
            return None
        head, _, body = told.partition(b"\r\n\r\n")
        status, *fields = head.decode("latin-1").split("\r\n")
        return Response(int(status.split()[1]), "", [tuple(field.split(": ", 1)) for field in fields], body)

    def vanish(self):
        """Without a word to the server."""
        self.process.kill()
        self.end()

    def end(self):
        self.process.wait(30)
        self.process.stdout.close()


class Leaver:
    """One request of a client that leaves after two seconds: it closes its connection, or cancels this request alone,
    while another one goes on beside it."""

    def __init__(self, port, target, key, beside=None):
        words = words_for(port, target, key, "-d", "{}", "--max-time", "2", "-v")
        if beside is not None:
            words = ["-Z", *words_for(port, beside, key + "-beside", "-d", "{}"), "--next", *words]
        self.process = subprocess.Popen([CURL, *words], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)

    def wait(self):
        """Until it has left."""
        assert any(b"timed out" in line for line in self.process.stderr)

    def end(self):
        self.process.stderr.close()
        self.process.wait(30)
