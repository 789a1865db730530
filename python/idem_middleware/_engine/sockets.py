"""The engine's sockets for Redis, and its DNS lookups.

A socket never reconnects, and never repeats a write.
"""

import errno
import os
import socket
import ssl

from .._wire import Reader, sized
from .loop import READ, WRITE, Loop
from .messages import In, Out
from .tls import describe_fault, has_any_name, make_context

RECEIVE_BYTES = 64 * 1024
KEEPALIVE = {"TCP_KEEPIDLE": 15, "TCP_KEEPINTVL": 5, "TCP_KEEPCNT": 3}
WOULD_BLOCK = BlockingIOError, InterruptedError, ssl.SSLWantReadError, ssl.SSLWantWriteError


def open_socket(host: str, port: int) -> socket.socket:
    """Starts connecting, without blocking. If port is 0, host is the path of a Unix socket."""
    family = (socket.AF_INET6 if ":" in host else socket.AF_INET) if port else socket.AF_UNIX
    connection = socket.socket(family)
    try:
        connection.setblocking(False)
        if port:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for name in KEEPALIVE.keys() & vars(socket).keys():
                connection.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), KEEPALIVE[name])
        connection.connect((host, port) if port else host)
    except BlockingIOError as error:
        if error.errno == errno.EAGAIN and not port:  # The server's backlog is full.
            connection.close()
            raise
    except OSError:
        connection.close()
        raise
    return connection


class Socket:
    def __init__(self, loop: Loop, number: int, host: str, port: int) -> None:
        self._loop, self._number, self._peer = loop, number, host.encode() if port else b""
        self._socket = open_socket(host, port)
        self._descriptor = self._socket.fileno()
        self._unsent = bytearray()
        self._names: list[str] = []
        self._proceed = self._finish_connecting
        self._is_open = True
        self._watch(WRITE)

    def _watch(self, events: int) -> None:
        self._loop.watch(self._descriptor, events, self._on_ready)

    def _on_ready(self, _events: int) -> None:
        try:
            self._proceed()
        except OSError as error:
            self._end(describe_fault(error))

    def _end(self, fault: bytes) -> None:
        self._loop.tell(In.ENDED, self._number, fault)
        self.close()

    def _become_ready(self) -> None:
        self._proceed = self._transfer
        self._watch(READ)
        self._loop.tell(In.READY, self._number, self._peer)

    def _finish_connecting(self) -> None:
        if error := self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(error, os.strerror(error))
        self._become_ready()

    def secure(self, context: ssl.SSLContext, sent_name: str, names: list[str]) -> None:
        if not self._is_open:
            return
        self._names = names
        context.check_hostname = len(names) == 1
        name = names[0] if context.check_hostname else sent_name
        try:
            self._socket = context.wrap_socket(
                self._socket, server_hostname=name or None, do_handshake_on_connect=False
            )
        except (OSError, ValueError) as error:
            return self._end(describe_fault(error))
        self._proceed = self._shake_hands
        self._watch(WRITE)

    def _shake_hands(self) -> None:
        assert isinstance(self._socket, ssl.SSLSocket)
        try:
            self._socket.do_handshake()
        except ssl.SSLWantReadError:
            return self._watch(READ)
        except ssl.SSLWantWriteError:
            return self._watch(WRITE)
        if len(self._names) > 1 and not has_any_name(self._socket, self._names):
            return self._end(sized(b"wrong-name") + sized(b"hostname mismatch"))
        self._become_ready()

    def send(self, data: bytes) -> None:
        if not self._is_open:
            return
        was_full = bool(self._unsent)
        self._unsent += data
        if not was_full and not self._flush():
            self._watch(READ | WRITE)
            self._loop.tell(In.FULL, self._number)

    def _flush(self) -> bool:
        """Sends what the socket takes now, and tells whether all bytes are gone."""
        try:
            del self._unsent[: self._socket.send(self._unsent)]
        except WOULD_BLOCK:
            pass
        # The next read reports the error, after any replies that arrived before it.
        except OSError:
            self._unsent.clear()
        return not self._unsent

    def _transfer(self) -> None:
        if self._unsent and self._flush():
            self._become_ready()
        try:
            # RECEIVE_BYTES exceeds the size of a TLS record, so no data stays in OpenSSL's buffer.
            data = self._socket.recv(RECEIVE_BYTES)
        except WOULD_BLOCK:
            return
        if data:
            self._loop.tell(In.RECEIVED, self._number, data)
        else:
            self._end(b"")

    def close(self) -> None:
        if self._is_open:
            self._is_open = False
            self._watch(0)
            self._socket.close()


class Sockets:
    def __init__(self, loop: Loop) -> None:
        self._loop = loop
        self._sockets: dict[int, Socket] = {}
        self._context: ssl.SSLContext | None = None

    def obey(self, kind: int, number: int, rest: bytes) -> None:
        if kind == Out.CONNECT:
            self._connect(number, Reader(rest))
        elif kind == Out.TRUST:
            self._load_trust(number, Reader(rest))
        elif kind == Out.LOOKUP:
            self._look_up(number, Reader(rest))
        elif number not in self._sockets:
            return  # The socket has failed to open.
        elif kind == Out.SEND:
            self._sockets[number].send(rest)
        elif kind == Out.SECURE and self._context:
            sent_name, *names = Reader(rest).read_texts()
            self._sockets[number].secure(self._context, sent_name, names)
        elif kind == Out.SHUT:
            self._sockets.pop(number).close()

    def _connect(self, number: int, message: Reader) -> None:
        try:
            self._sockets[number] = Socket(
                self._loop, number, message.read_text(), message.read_number()
            )
        except OSError as error:
            self._loop.tell(In.ENDED, number, describe_fault(error))

    def _load_trust(self, number: int, message: Reader) -> None:
        try:
            self._context = make_context(message.read_number() != 0, *message.read_texts())
            self._loop.tell(In.READY, number)
        except ValueError as error:
            self._loop.tell(In.ENDED, number, describe_fault(error))

    def _look_up(self, number: int, message: Reader) -> None:
        flags, name = socket.AI_ADDRCONFIG if message.read_number() else 0, message.read_text()

        def find() -> bytes:
            found = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM, flags=flags)
            return b"".join(sized(str(entry[4][0]).encode()) for entry in found)

        self._loop.offload(
            find,
            lambda found: self._loop.tell(
                In.FOUND, number, found if isinstance(found, bytes) else b""
            ),
        )

    def close(self) -> None:
        for each in self._sockets.values():
            each.close()
