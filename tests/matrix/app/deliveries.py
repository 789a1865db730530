"""What the guide's jobs use, and the ledger "results", which has a line for each delivery. It does not use Idem."""
import types

import shop


def transfer(sale_id, cents):
    body, status = shop.work(sale_id)
    if status != 201:
        raise ConnectionError("The bank has hung up.")
    return body


bank = types.SimpleNamespace(transfer=transfer)
mailer = types.SimpleNamespace(send=lambda sale_id: None)


def note_result(delivery, result):
    if isinstance(result, Exception):
        result = getattr(result, "code", type(result).__name__)
    shop.note("results", delivery, result or "done")
