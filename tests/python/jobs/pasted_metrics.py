"""The recipe for Prometheus that applications have pasted from the manual of 0.9.0."""

import os

from prometheus_client import REGISTRY, Counter, Metric

from idem_middleware import Idem

requests = Counter("idempotency_requests", "Requests and jobs.", ["result"])
unfinished = Counter("idempotency_unfinished_requests", "Repeatable failures.")
keyless = Counter("idempotency_keyless_requests", "Writes that lack a key.")
for word in ("in_doubt", "store_error", "bypass"):
    requests.labels(word)  # Without a 0, Prometheus misses the first increase.


def count(result):
    requests.labels(result.result).inc()
    if result.result == "in_doubt" and (result.repeatable or result.transaction):
        unfinished.inc()
    if result.result == "bypass" and result.method in ("POST", "PATCH"):
        keyless.inc()


idem = Idem(os.environ["IDEM_STORE_URI"], on_result=count)


class IdemCollector:
    def describe(self):
        return []  # So register() does not connect.

    def collect(self):
        metrics = {}
        for name, labels, value in idem.metrics():
            metrics.setdefault(name, Metric(name, "Idem's store.", "unknown"))
            metrics[name].add_sample(name, labels, value)
        return metrics.values()


REGISTRY.register(IdemCollector())
