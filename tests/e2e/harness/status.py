"""The status page, read as programs read it."""
import json

from prometheus_client.openmetrics.parser import text_string_to_metric_families as parse_open
from prometheus_client.parser import text_string_to_metric_families as parse_text

from .client import request
from .wait import wait_until

LOCATION = "location /idem/ { idempotency_status; }"
OPEN = "application/openmetrics-text"


def get(gateway, path="/idem/json", accept=None, **more):
    headers = [*more.pop("headers", []), *([("Accept", accept)] if accept else [])]
    return request(gateway, path, method=more.pop("method", "GET"), body=None, headers=headers, **more)


def status(gateway):
    response = get(gateway)
    assert response.status == 200, response.body
    return json.loads(response.body)


def store(gateway, name="keys"):
    (found,) = [each for each in status(gateway)["stores"] if each["store"] == name]
    return found


def server(gateway, name="_"):
    (found,) = [each for each in status(gateway)["servers"] if each["server"] == name]
    return found


def counted(gateway, kind="requests", name="_"):
    """The results that were counted, without those that were not."""
    return {result: count for result, count in server(gateway, name)[kind].items() if count}


def wait_for_counts(gateway, expected, kind="requests"):
    """A request is counted when it has ended, which is a moment after its answer came."""
    wait_until(lambda: counted(gateway, kind) == expected, 5, f"{expected}; it is {counted(gateway, kind)}")


def wait_for_waiters(gateway, count):
    """Until so many duplicates wait for the first request with their key."""
    wait_until(lambda: store(gateway)["waiting"] == count, what=f"{count} waiting requests")


def samples(gateway, accept=None):
    """{(name, labels as sorted pairs): value} of what Prometheus reads, by its own parsers."""
    text = get(gateway, "/idem/metrics", accept).body.decode()
    families = (parse_open if accept else parse_text)(text)
    found = {}
    for family in families:
        for sample in family.samples:
            of = (sample.name, tuple(sorted(sample.labels.items())))
            assert of not in found, of
            found[of] = sample.value
    return found


def metric(gateway, name, **labels):
    return samples(gateway)[(name, tuple(sorted(labels.items())))]
