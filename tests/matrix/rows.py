"""Chooses the matrix's rows: for any two circumstances, each possible pair of their values is in some row."""
import collections
import itertools
import os
import pathlib
import random
import re

from harness.gateway import ROOT

Row = collections.namedtuple("Row", "framework server loading store state log opening ending")

VERSION = re.search(r"\bversion: '(.*?)'", pathlib.Path(ROOT, "meson.build").read_text())[1]
SEED = os.environ.get("IDEM_TEST_SEED", VERSION)

ASGI = "uvicorn", "uvicorn_workers", "daphne"
GUNICORN_ASGI = "gunicorn_asgi"  # It has only the row HANG_UP.
GUNICORN = "gunicorn", "gunicorn_threads", "gunicorn_gevent", "gunicorn_patched"
UWSGI = "uwsgi", "uwsgi_threads", "uwsgi_gevent", "uwsgi_gevent_late"
ONE_PROCESS = "uvicorn", "daphne", "node"

# Each field lists the values of a circumstance.
PYTHON = Row(
    framework=("fastapi", "django", "flask"),
    server=(*ASGI, *GUNICORN, *UWSGI),
    loading=("preload", "lazy"),  # whether the master loads the application, or each worker
    store=("redis", "postgres", "sqlite"),
    state=("healthy", "evicting", "refusing", "silent", "late"),  # see store_states.py
    log=("none", "basic", "mail", "chat", "filter"),  # see app/shop.py
    opening=("start", "nothing"),
    ending=("stop", "reload", "replace"),  # A reload, or the replacement of each worker, comes before the stop.
)
JOBS = PYTHON._replace(framework=("job",), server=("celery", "multiprocessing"), ending=("stop", "replace"))
NODE = PYTHON._replace(framework=("express", "fastify"), server=("node", "cluster", "pm2"), loading=("lazy",), log=("none",),
                       ending=("stop", "replace"))
HANG_UP = Row("fastapi", GUNICORN_ASGI, "lazy", "redis", "healthy", "basic", "start", "stop")


def is_possible(row):
    return not any([
        row.framework == ("flask" if row.server in ASGI else "fastapi"),
        row.server in ASGI and row.loading == "preload",
        row.server in ONE_PROCESS and row.ending != "stop",
        row.server == "celery" and row.loading == "lazy",
        # The manual advises against start() here, because it can hang a worker. known.py has one such row.
        row.server == "uwsgi_gevent_late" and row.opening == "start",
        # This server patches after it has loaded the application, even with lazy-apps. Its preloaded rows cover that order.
        row.server == "uwsgi_gevent_late" and row.loading == "lazy",
        # Even without Idem, this master does not replace a worker that has ended.
        (row.server, row.loading, row.ending) == ("gunicorn_patched", "preload", "replace"),
        # The handler's lock is made before patch_all(), so any two lines at once would block the worker, even without Idem.
        row.server in ("gunicorn_gevent", "uwsgi_gevent_late") and (row.loading, row.log) == ("preload", "chat"),
        row.state == "evicting" and row.store != "redis",
    ])


def list_pairs(row):
    return set(itertools.combinations(enumerate(row), 2))


def cover_pairs(values):
    """Yields the row with the most pairs that are still missing, until none is. The seed decides between equal rows."""
    candidates = [(row, list_pairs(row)) for row in map(Row._make, itertools.product(*values)) if is_possible(row)]
    random.Random(SEED).shuffle(candidates)
    missing = set().union(*(pairs for _, pairs in candidates))
    while missing:
        row, pairs = max(candidates, key=lambda candidate: len(candidate[1] & missing))
        missing -= pairs
        yield row


def list_worst():
    """A hang can need four circumstances at once, which the pairs seldom combine. So each forking server gets them all."""
    troubles = itertools.cycle([("evicting", "chat"), ("late", "chat"), ("late", "mail")])
    rows = (Row("flask", server, "preload", "redis", *next(troubles), "start", "reload") for server in (*GUNICORN, *UWSGI))
    yield from filter(is_possible, rows)
    for server in JOBS.server:
        yield Row("job", server, "preload", "redis", "late", "chat", "start", "replace")
    # The store's warning comes outside a request, so the filter raises, while the store works.
    yield Row("flask", "gunicorn", "lazy", "redis", "evicting", "filter", "nothing", "stop")
