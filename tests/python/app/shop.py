"""What the shops of all frameworks share. Each is an ordinary application, with these routes for each of WAYS:

    /WAY/orders/KIND   lowers the credits of the user that the login has loaded, adds an order, and gives that kind of response
    /WAY/quotes        reads a price through the pool, and then adds an order; its login needs no database
    /WAY/uploads       reads its body, and then adds an order; its login needs no database
    /seats/N           the manual's recipe for a job, under a lock that ends when the job returns

The header Authorization has the user's id. Middleware compresses, and hides the field "secret".
"""

import json
import pathlib
import runpy
import threading

from script import CONFIG

STORE = CONFIG["uri"]
WAYS = ["plain", "guard", "transaction", "job"] if STORE else ["plain"]
ORDER = "INSERT INTO orders VALUES (%d)"
MAIL = "INSERT INTO mails VALUES (%d)"
PRICE = "SELECT 5 FROM pg_sleep(0.05)"
SELL = "INSERT INTO seats SELECT {seat}, {user} WHERE NOT EXISTS (SELECT FROM seats WHERE seat = {seat})"
TEXTS = {"text": "Grüße", "packed": "ticket " * 500, "large": "ticket " * 200_000}
FILES = {"file": pathlib.Path("small.bin").absolute(), "large-file": pathlib.Path("large.bin").absolute()}
FILES["file"].write_bytes(bytes(range(256)))
FILES["large-file"].write_bytes(bytes(range(256)) * 5000)


class SeatTakenError(Exception):
    pass


def issue_ticket(rows):
    if rows == 0:
        raise SeatTakenError
    return {"sold": True, "secret": 1}


def hide_secret(body):
    if b'"secret"' not in body:
        return body
    return json.dumps({name: value for name, value in json.loads(body).items() if name != "secret"}).encode()


def read_recipe(name):
    manual = runpy.run_path(str(pathlib.Path(__file__).parents[2] / "e2e/harness/manual.py"))
    return manual["find_recipe"]("python", name)


def lock_seats(book):
    """Only this lock keeps a seat from being sold twice, so the commit must precede its end."""
    locks = [threading.Lock() for _ in range(100)]

    def book_alone(seat, user):
        with locks[seat]:
            return book(seat, user)

    return book_alone
