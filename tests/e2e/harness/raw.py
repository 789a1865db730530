"""A backend that answers with given bytes, for any protocol that nginx speaks to it."""
import socket
import struct
import threading

# The directives that a location needs to pass a request on. `kind` is fastcgi, uwsgi or scgi.
CGI_PARAMS = """
    {kind}_param REQUEST_METHOD $request_method; {kind}_param QUERY_STRING $query_string;
    {kind}_param PATH_INFO $uri; {kind}_param CONTENT_LENGTH $content_length; {kind}_param REQUEST_URI $request_uri;
    {kind}_param SERVER_PROTOCOL $server_protocol; {kind}_param SERVER_NAME g; {kind}_param SERVER_PORT 80;
"""


class RawBackend:
    """Answers each connection with these bytes, whatever it is asked, and closes it."""

    def __init__(self, answer):
        self.answer = answer
        self.served = 0
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            with connection:
                connection.recv(65536)
                self.served += 1
                connection.sendall(self.answer)

    def close(self):
        """Stops listening. shutdown() ends a pending accept(), which could otherwise serve the next socket with this descriptor."""
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


def make_fastcgi_record(kind, content):
    """Returns a FastCGI record of that type for request 1."""
    return struct.pack(">BBHHBB", 1, kind, 1, len(content), 0, 0) + content
