"""Most clients of the scenarios send no credential. So a host that is not told who calls gets "anonymous share".

The mark as_written turns that off.
"""
import re

is_shared = True


def select(item):
    global is_shared
    is_shared = item.get_closest_marker("as_written") is None


def settings(names_callers):
    return {"anonymous": "share"} if is_shared and not names_callers else {}


def directives(configuration):
    """Returns what to add to http{}."""
    names_callers = re.search(r"idempotency_(scope|token|whoami|anonymous)\s", configuration)
    return "idempotency_anonymous share;" if settings(names_callers) else ""
