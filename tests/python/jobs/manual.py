"""Follows docs/packages/python-jobs.md. first_tasks.py and killed.py run its examples for Celery."""

import datetime
import os
import subprocess
import sys
import threading
import types
import zoneinfo

import shop

from tools import attempt, expect


def transfer(sale, cents):
    sent.append(sale)
    if sent.count(1042) == 1:
        raise TimeoutError
    return object()  # Like a response of requests, it is no JSON.


sent = []
names = shop.follow("job", bank=types.SimpleNamespace(transfer=transfer))
pay_out = names["pay_out"]
expect([pay_out(1, 10), pay_out(1, 10), attempt(pay_out, 1, 20)], [None, None, "key-reused"])
expect([attempt(pay_out, 1042, 10) for _ in range(2)], ["TimeoutError", "outcome-unknown"])

commands = shop.MANUAL["find_recipe"]("sh", "resolve-job")
said = subprocess.check_output(["/bin/sh", "-ec", commands], env={**os.environ, "PATH": os.path.dirname(sys.executable)}, text=True)
assert "TimeoutError" in said and "1042" in said, said
expect([pay_out(1042, 10), sent], [None, [1, 1042, 1042]])

# A duplicate waits until the first run ends, however long that takes.
started, may_end, receipts = threading.Event(), threading.Event(), []
pay_slowly = names["idem"].once("slow", key=lambda sale: sale, wait=0, ttl="1d")(lambda sale, cents: started.set() or may_end.wait(60))
threading.Thread(target=pay_slowly, args=(2, 10)).start()
started.wait()
names.update(pay_out=pay_slowly, send_receipt=receipts.append, time=types.SimpleNamespace(sleep=lambda _: may_end.set()))
names["handle"](2, 10)
expect([may_end.is_set(), receipts], [True, [2]])

with_input = names["idem"].once("payout", key=lambda sale_id: sale_id, input=lambda cents: cents, ttl="1d")(lambda sale_id, cents: "paid again")
expect(attempt(with_input, 1, 10), "key-reused")

shop.Base.metadata.create_all(shop.engine)
book = shop.follow("sqlalchemy", idem=names["idem"])["book"]
expect([book(7), book(7), shop.list_orders()], [None, None, [7]])


def send_mail(issue, reader):
    tried.append(reader)
    if len(tried) == 5:
        raise ConnectionResetError


tried = []
mail_all = shop.follow("loop", idem=names["idem"], send_mail=send_mail)["mail_all"]
expect([attempt(mail_all, "may", range(10)) for _ in range(3)], ["ConnectionResetError", None, None])
expect(tried, [*range(10), 4])

reports = []
for now in (3599, 3600, 3630, 7200):
    replica = shop.follow("job")["idem"]
    clock = types.SimpleNamespace(time=lambda now=now: now)
    shop.follow("schedule", idem=replica, time=clock, send_report=reports.append)["on_schedule"]()
expect(reports, [1, 2])

# The job is planned for half past. Its first run still has no offset, and the change must skip no later run.
printed = shop.RECIPES["schedule"]
half_past = shop.MANUAL["find_text"](r"and (-?\d+) for 09:30 UTC")
for offset, now in ((0, 9001), (half_past, 9030), (half_past, 12599), (half_past, 12601), (half_past, 16200)):
    shop.RECIPES["schedule"] = printed.replace("offset_minutes = 0", f"offset_minutes = {offset}")
    clock = types.SimpleNamespace(time=lambda now=now: now)
    shop.follow("schedule", idem=replica, time=clock, send_report=reports.append)["on_schedule"]()
expect(reports, [1, 2, 3, 4, 5])

# In Berlin, two o'clock comes twice on 31 October 2027. Then the job is planned for midnight, and one replica fires early.
digests, printed = [], shop.RECIPES["daily-schedule"]
for hour, utc in ((2, "10-31T00:00"), (2, "10-31T01:00"), (2, "11-01T01:00"), (0, "11-01T22:59:59"), (0, "11-01T23:00:01")):
    shop.RECIPES["daily-schedule"] = printed.replace("planned_hour = 2", f"planned_hour = {hour}")
    clock = types.SimpleNamespace(now=datetime.datetime.fromisoformat(f"2027-{utc}Z").astimezone)
    dates = {"datetime": clock, "timedelta": datetime.timedelta, "ZoneInfo": zoneinfo.ZoneInfo}
    shop.follow("daily-schedule", idem=replica, send_digest=digests.append, **dates)["on_schedule"]()
expect([str(day) for day in digests], ["2027-10-31", "2027-11-01", "2027-11-02"])
