"""What lies between a gateway and a server: a wire that is slow or breaks, and a network that loses all."""
import atexit
import itertools
import os
import queue
import socket
import subprocess
import threading
import time


class Wire:
    """Passes TCP on to a port; what either side says arrives delay seconds later."""

    def __init__(self, port, delay=0.0):
        self.to = port
        self.delay = delay
        self.is_awake = threading.Event()  # while it is clear, everything that is said waits
        self.is_awake.set()
        self.waking = None
        self.clients = []
        self.forgotten = set()
        self.left = None  # how many bytes the server may still say, before its connection breaks
        self.listener = socket.create_server(("127.0.0.1", 0), backlog=128)
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self):
        try:
            self.listener.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass
        self.listener.close()

    def sleep(self, seconds):
        """As a server that wakes from zero: it is silent until so long after the next connection has come."""
        self.is_awake.clear()
        self.waking = threading.Timer(seconds, self.is_awake.set)

    def forget_connections(self):
        """As a NAT gateway does: from now on, all that is said on today's connections is lost, and neither side is told."""
        self.forgotten.update(self.clients)

    def _accept(self):
        while True:
            try:
                client, _ = self.listener.accept()
                server = socket.create_connection(("127.0.0.1", self.to))
            except ConnectionRefusedError:
                client.close()
                continue
            except OSError:
                return
            for end in (client, server):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.clients.append(client)
            if self.waking is not None:
                self.waking.start()
                self.waking = None
            self._pass_on(client, server, False)
            self._pass_on(server, client, True)

    def _pass_on(self, source, target, is_answer):
        late = queue.SimpleQueue()
        threading.Thread(target=self._hear, args=(source, late), daemon=True).start()
        threading.Thread(target=self._say, args=(target, late, is_answer, target if is_answer else source), daemon=True).start()

    def _hear(self, source, late):
        data = b"more"
        while data:
            try:
                data = source.recv(65536)
            except OSError:
                data = b""
            late.put((time.monotonic() + self.delay, data))

    def _note(self, client, data, is_answer):
        """Lets a subclass see what is about to arrive."""

    def _say(self, target, late, is_answer, client):
        while True:
            due, data = late.get()
            wait = due - time.monotonic()
            if wait > 0:
                time.sleep(wait)
            self.is_awake.wait()
            if client in self.forgotten:
                return
            if is_answer and self.left is not None:
                data = data[:self.left]
                self.left -= len(data)
            self._note(client, data, is_answer)
            try:
                target.sendall(data)
                if not data:
                    target.shutdown(socket.SHUT_RDWR)
                    return
            except OSError:
                return


class CountingWire(Wire):
    """Counts how often the clients of PostgreSQL wait for its answer, once they have logged in, and the bytes that they send."""

    READY_FOR_QUERY = b"Z\0\0\0\5"

    def __init__(self, port):
        self.trips, self.logged_in, self.waiting = 0, set(), set()
        self.sizes_sent = []
        super().__init__(port)

    def count_trips(self, run):
        """Returns a low count of several runs, because preparations and the store's periodic work add to some."""
        for _ in range(12):  # Skip the first claims of a process, which come with heartbeats.
            run()
        counts = []
        for _ in range(16):
            before = self.trips
            run()
            counts.append(self.trips - before)
        return sorted(counts)[len(counts) // 4]

    def count_copies(self, size):
        """Returns how many times the clients have sent so many bytes. Their other statements must add up to less than half of that."""
        return round(sum(self.sizes_sent) / size)

    def _note(self, client, data, is_answer):
        if not is_answer:
            self.sizes_sent.append(len(data))
            self.waiting.add(client)
        elif data:
            self.trips += client in self.waiting and client in self.logged_in
            self.waiting.discard(client)
            if self.READY_FOR_QUERY in data:
                self.logged_in.add(client)


class Island:
    """A network of its own (network_namespaces(7)) with one address, which can be cut off: nothing is answered then,
    and nothing is refused."""

    numbers = itertools.count()

    def __init__(self):
        number = next(self.numbers)
        self.name = f"idem-{os.getpid()}-{number}"
        link = f"i{os.getpid()}n{number}"
        # of the 65536 in 198.18.0.0/15 (RFC 2544), four for each island of each run
        block = (os.getpid() * 8 + number) % 16384 * 4
        network = f"198.18.{block // 256}"
        self.here, self.address = f"{network}.{block % 256 + 1}", f"{network}.{block % 256 + 2}"
        self._ip("netns", "add", self.name)
        atexit.register(self.remove)
        self._ip("link", "add", link, "type", "veth", "peer", "name", "out", "netns", self.name)
        self._ip("addr", "add", self.here + "/30", "dev", link)
        self._ip("link", "set", link, "up")
        self._ip("-n", self.name, "addr", "add", self.address + "/30", "dev", "out")
        self._ip("-n", self.name, "link", "set", "out", "up")
        self.run = ["ip", "netns", "exec", self.name]

    @staticmethod
    def _ip(*words):
        subprocess.run(["ip", *words], check=True, stdout=subprocess.DEVNULL)

    def cut_off(self):
        self._ip("-n", self.name, "route", "add", "blackhole", self.here)

    def join(self):
        self._ip("-n", self.name, "route", "del", "blackhole", self.here)

    def remove(self):
        if self.name is not None:
            # the link goes with the network at its other end
            subprocess.run(["ip", "netns", "del", self.name], check=False)
            self.name = None
