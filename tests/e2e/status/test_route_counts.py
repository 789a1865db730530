"""The status page and the metrics show the version and each route."""
from harness.client import request
from harness.status import LOCATION, samples, status
from harness.wait import wait_until


def find(gateway, metric):
    return [(dict(labels), value) for (name, labels), value in samples(gateway).items() if name == metric and value]


def test_routes_are_counted_by_their_names_and_never_by_a_path(nginx, tally):
    locations = {"/a": "", "= /a": "", r"~ ^/users/\d+$": "idempotency keys observe;", "/hooks/9f86d081884c7d659a2feaa0c55ad015": ""}
    gateway = nginx("idempotency keys;" + LOCATION +
                    "".join(f"location {name} {{ {text} proxy_pass http://127.0.0.1:{tally.port}; }}" for name, text in locations.items()))
    for path in "/a", "/a", "/a/b", "/users/1", "/users/2":
        request(gateway, path, path)
    wait_until(lambda: sum(sum(route["requests"].values()) for route in status(gateway)["routes"]) == 5)
    assert [(route["route"], route["requests"]["executed"]) for route in status(gateway)["routes"]] == [
        ("/a", 2), ("/hooks/***", 0), (r"^/users/\d+$", 2)]
    assert [(labels["route"], labels["mode"], labels["result"], value) for labels, value in find(gateway, "idempotency_route_requests_total")] == [
        ("/a", "guard", "executed", 2), ("/a", "guard", "replayed", 1), (r"^/users/\d+$", "observe", "executed", 2)]


def test_the_version_is_shown(guarded):
    gateway = guarded("", LOCATION)
    shown = status(gateway)
    assert shown["warnings"] == []
    assert find(gateway, "idempotency_build_info") == [({"version": shown["version"]}, 1)]
