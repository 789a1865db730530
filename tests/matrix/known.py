"""The expected differences. The matrix skips their rule in the rows that they concern, and checks that each example still breaks it."""
import collections

from rows import Row
from story import EARLY_ALERT, OUTAGE, QUIET_LOG

# explanation: a sentence of the manual. also: the further values of a circumstance that the issue concerns; ... means all.
Issue = collections.namedtuple("Issue", "explanation rule example also")

KNOWN = {
    "idle-gevent-master": Issue(
        "A patched master does not run Idem's thread",
        EARLY_ALERT,
        Row("flask", "gunicorn_patched", "preload", "redis", "silent", "basic", "start", "stop"),
        {"framework": ..., "server": ["uwsgi_gevent"], "store": ..., "log": ..., "ending": ...},
    ),
    "uwsgi-patches-late": Issue(
        "With `gevent-monkey-patch`, `start()` starts threads in the master",
        QUIET_LOG,
        Row("flask", "uwsgi_gevent_late", "preload", "redis", "healthy", "basic", "start", "reload"),
        {},
    ),
    "gunicorn-patches-late": Issue(
        "Otherwise a PostgreSQL that does not answer freezes the worker",
        OUTAGE,
        Row("flask", "gunicorn_gevent", "preload", "postgres", "silent", "basic", "start", "stop"),
        {"framework": ..., "server": ["uwsgi_gevent_late"], "log": ..., "opening": ..., "ending": ...},
    ),
}


def concerns(issue, row):
    for name, value in row._asdict().items():
        also = issue.also.get(name, [])
        if value != getattr(issue.example, name) and also is not ... and value not in also:
            return False
    return True


def find_excused_rules(row):
    return {issue.rule for issue in KNOWN.values() if concerns(issue, row)}
