"""A program's time of day, which a test can set while it runs. Monotonic clocks are not affected."""
import email.utils
import os
import shutil
import time

from .client import request
from .gateway import settle
from .tools import tool


class Clock:
    def __init__(self, directory):
        os.chmod(directory, 0o755)  # for servers that run as another user
        self.path = os.path.join(directory, "clock")
        self.environment = {"LD_PRELOAD": shutil.copy(tool("libshifted_clock.so"), directory), "IDEM_CLOCK": self.path}
        self.set(0)

    def set(self, hours=0, minutes=0):
        with open(self.path + ".new", "w", encoding="ascii") as file:
            file.write(str(3600 * hours + 60 * minutes))
        os.replace(self.path + ".new", self.path)  # the program may read it at any moment
        settle(0.01)  # Valkey 9 can answer with the time of a moment ago


def measure_minutes_ahead(gateway):
    """Returns how many minutes the gateway's Date header is ahead of this machine's clock."""
    date = request(gateway, "/time", None).get("Date")
    return round((email.utils.parsedate_to_datetime(date).timestamp() - time.time()) / 60)
