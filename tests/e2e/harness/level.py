"""The level of defaults that a scenario's hosts get, unless their own configuration names one.

A conftest.py calls select() before each test. Without that, the harness adds no level.
"""
import os
import re

RECOMMENDED = "0.5"
DEFAULT = os.environ.get("IDEM_LEVEL") or RECOMMENDED

current = "off"


def select(item):
    global current
    mark = item.get_closest_marker("level")
    current = mark.args[0] if mark else DEFAULT


def expect(recommended, without):
    """For a detail that depends on the level, in a scenario about something else."""
    return recommended if current == RECOMMENDED else without


def lost_status():
    """The status for the client whose response the backend has lost."""
    return expect(502, without=409)


def settings(names_callers=True):
    """Most clients of the scenarios send no credential. So a host that is not told who calls admits them, unlike level 0.5."""
    if current == "off":
        return {}
    return {"defaults": current} if names_callers else {"defaults": current, "anonymous": "share"}


def directives(configuration):
    """Returns what to add to http{}."""
    if "idempotency_defaults" in configuration:
        return ""
    names_callers = re.search(r"idempotency_(scope|token|whoami|anonymous)\s", configuration)
    return " ".join(f"idempotency_{name} {value};" for name, value in settings(names_callers).items())
