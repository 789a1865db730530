"""Imitations of a managed Redis: proxies before real servers that hide fields of INFO, know no #!lua, or shard keys."""
import contextlib
import itertools
import re
import socket
import threading
import zlib


def read_value(stream):
    """The bytes of one value of the Redis protocol, or none at the end of the stream."""
    line = stream.readline()
    count = int(line[1:]) if line[:1] in (b"$", b"*") else -1
    if line[:1] == b"$" and count >= 0:
        return line + stream.read(count + 2)
    return line + b"".join(read_value(stream) for _ in range(count))


class Managed:
    def __init__(self, *servers, hidden=(), shebang=True):
        """Each connection goes to the next of the servers."""
        self.addresses = itertools.cycle((server.host, server.port) for server in servers)
        self.hidden, self.shebang = hidden, shebang
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.host, self.port = self.listener.getsockname()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                server = socket.create_connection(next(self.addresses))
                for way in ((client, server, self.command), (server, client, self.reply)):
                    threading.Thread(target=self.relay, args=way, daemon=True).start()

    @staticmethod
    def relay(source, target, change):
        with contextlib.suppress(OSError), source, source.makefile("rb") as stream:
            while value := read_value(stream):
                target.sendall(change(value))
            target.shutdown(socket.SHUT_RDWR)

    def command(self, value):
        """Lua itself refuses the changed line, as it refuses #!lua in a server that does not know it."""
        return value if self.shebang else value.replace(b"\r\n#!lua", b"\r\n#?lua")

    def reply(self, value):
        if not re.match(rb"\$\d+\r\n# ", value):
            return value
        lines = value[:-2].split(b"\r\n")[1:]
        info = b"\r\n".join(line for line in lines if not line.decode().startswith(tuple(self.hidden)))
        return b"$%d\r\n%s\r\n" % (len(info), info)

    def stop(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


class Sharding(Managed):
    """Sends each command to the server of its first key. SCAN walks through all servers, unless it is refused."""

    def __init__(self, *servers, scans=True):
        self.servers, self.scans = servers, scans
        super().__init__(*servers)

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, client):
        with contextlib.suppress(OSError), client, client.makefile("rb") as stream, contextlib.ExitStack() as stack:
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sockets = [stack.enter_context(socket.create_connection((each.host, each.port))) for each in self.servers]
            shards = [stack.enter_context(each.makefile("rwb")) for each in sockets]
            while line := stream.readline():
                client.sendall(self.route(shards, [read_value(stream).split(b"\r\n", 1)[1][:-2] for _ in range(int(line[1:]))]))

    def route(self, shards, words):
        if words[0] != b"SCAN":
            key = words[3:4] if words[0].startswith(b"EVAL") else words[1:2]
            return self.ask(shards[zlib.crc32(b"".join(key)) % len(shards)], words)
        if not self.scans:
            return b"-ERR unknown command 'SCAN'\r\n"
        cursor, shard = divmod(int(words[1]), len(shards))
        _, _, cursor, names = self.ask(shards[shard], [b"SCAN", b"%d" % cursor, *words[2:]]).split(b"\r\n", 3)
        cursor = b"%d" % (int(cursor) * len(shards) + shard if int(cursor) else (shard + 1) % len(shards))
        return b"*2\r\n$%d\r\n%s\r\n%s" % (len(cursor), cursor, names)

    @staticmethod
    def ask(shard, words):
        shard.write(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words))
        shard.flush()
        return read_value(shard)
