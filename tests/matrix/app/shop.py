"""What a Python service has besides the guide's recipes: its logging, its work, and an unguarded page. It does not use Idem."""
import contextvars
import logging.handlers
import os
import pathlib
import threading
import time
import uuid

order = contextvars.ContextVar("order")  # It is set only within a request or task.
greeted = set()


class Chat(logging.Handler):
    """Posts over one connection, which has a lock of its own."""

    connection = threading.Lock()

    def emit(self, record):
        with self.connection:
            time.sleep(0.3)


def add_order(record):
    """Raises LookupError outside a request."""
    record.order = order.get()
    return True


def set_up_logging(kind):
    if kind == "none":
        return
    handlers = [logging.StreamHandler()]
    if kind == "mail":
        server = "127.0.0.1", int(os.environ["MAIL_PORT"])
        handlers.append(logging.handlers.SMTPHandler(server, "shop@example.test", "team@example.test", "log"))
    elif kind == "chat":
        handlers.append(Chat())
    elif kind == "filter":
        handlers[0].addFilter(add_order)
    for handler in handlers:
        handler.setLevel("WARNING")
    logging.basicConfig(handlers=handlers)


def note(ledger, *words):
    with open(ledger, "a") as file:
        file.write(" ".join(map(str, words)) + "\n")


def visit():
    """Each worker logs its first visit, so a worker that has answered can use the log."""
    if os.getpid() not in greeted:
        greeted.add(os.getpid())
        logging.getLogger("shop").warning("a first visitor")
    time.sleep(0.02)  # Leave the next visitor to another worker.
    return {"pid": os.getpid()}


def work(name):
    """Returns a body and a status. A slow order lasts until a little after the server was told to stop."""
    note("effects", name)
    if name.startswith("slow"):
        while not pathlib.Path("stopping").exists():
            time.sleep(0.02)
        time.sleep(0.5)
    if name.startswith("abandoned"):
        time.sleep(5)  # By default, gunicorn's ASGI worker cancels a request three seconds after its client has left.
    return {"id": str(uuid.uuid4())}, 502 if name.startswith("failing") else 201


def wrap_wsgi(app):
    def serve(environ, start_response):
        order.set(environ["QUERY_STRING"])
        return app(environ, start_response)

    return serve


def wrap_asgi(app):
    async def serve(scope, receive, send):
        if scope["type"] == "http":
            order.set(scope["query_string"].decode())
        await app(scope, receive, send)

    return serve


set_up_logging(os.environ["LOG"])
