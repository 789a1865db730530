"""Stands in for a Kubernetes Service: a new connection goes to the current pod, and an old one stays where it is."""
import contextlib
import select
import socket
import socketserver
import threading

from harness.ports import free_port


class Connection(socketserver.BaseRequestHandler):
    def handle(self):
        with contextlib.suppress(ConnectionError), socket.create_connection(("127.0.0.1", self.server.pod.port)) as pod:
            while True:
                source = select.select([self.request, pod], [], [])[0][0]
                if not (data := source.recv(65536)):
                    return
                (pod if source is self.request else self.request).sendall(data)


class Service(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128

    def __init__(self, scene, pod):
        self.pod, self.port = pod, free_port()
        super().__init__(("127.0.0.1", self.port), Connection)
        threading.Thread(target=self.serve_forever, daemon=True).start()
        scene.callback(self.server_close)
        scene.callback(self.shutdown)
