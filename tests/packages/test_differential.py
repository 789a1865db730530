"""Every host gives a client what the gateway gives it, and runs the handler as often. That also holds if the host changes between two requests.

A seed makes one sequence. IDEM_TEST_SEED chooses the seeds, as in IDEM_TEST_SEED=7,100-199.
"""
import collections.abc
import dataclasses
import itertools
import pathlib
import random

import pytest

from all_hosts import AllHosts
from harness.counts import read_seeds
from harness.gateway import ROOT
from sequences import (CONTENTS, CONTRACTS_OF_THE_GATEWAY, EVENTS, HEADERS, HOSTS, ROUTES, TWO_OUTCOMES, UNIQUE, Sequence,
                       generate, list_key_parts, make_lookup, make_request, make_response)

pytestmark = pytest.mark.ci

QUICK, LONG = 96, 2000


# ---- the differences that stay ----


@dataclasses.dataclass
class Difference:
    """These hosts play no sequence that has a step for which applies(route, step) is true. The example must show the difference.

    With needs_two_hosts, each of them still plays such a sequence alone.
    """
    hosts: tuple
    applies: collections.abc.Callable
    example: Sequence
    needs_two_hosts: bool = False


def has_key_in_header(route, step):
    return any(place.startswith("$http_") for place, _ in list_key_parts(route, step))


def states_outcome(step):
    return any(line.startswith("Idempotency-Outcome") for line in step["fields"])


def states_outcome_unguarded(route, step):
    """An outer Idem still gets the outcome, but only as one valid word."""
    if step["Idempotency-Attempt"]:
        return step["fields"] in (TWO_OUTCOMES, ("Idempotency-Outcome: perhaps",))
    return step["method"] not in route.list_methods() and states_outcome(step)


def is_click_with_list(route, step):
    has_lines = any(len(step[name]) > 1 for name in HEADERS) or step["coding"] == "gzip twice"
    return route.options.get("contract") in ("checkout", "double-submit") and (has_lines or "," in "".join(step["X-Forwarded-Host"]))


def is_stream(step):
    return CONTENTS[step["content"]][0] == EVENTS and step["status"] != 204


UNREADABLE = ("gzip and further bytes", "gzip and zeros", "cut gzip", "unpacked gzip", "raw deflate", "br")
ETAG = ('ETag: "1"',)

# A host's server, framework or language forces these. Never add one that Idem could cure.
FORCED = {
    "ASGI hides a final question mark":
        Difference(("fastapi",), lambda _, step: step["query"] == "?", Sequence("plain", [{}, {"query": "?"}])),
    "WSGI joins the lines of a key":
        Difference(("flask", "django"), lambda route, step: len(step["key"]) > 1 and has_key_in_header(route, step),
                   Sequence("github", [{"key": (UNIQUE, f"{UNIQUE}-2")}])),
    "under WSGI, Django reads no body that lacks a length":
        Difference(("django",), lambda _, step: step["is_chunked"], Sequence("plain", [{}, {"is_chunked": True}])),
    "a response of Django has one line for each header":
        Difference(("django",), lambda _, step: step["fields"] == TWO_OUTCOMES or step["packing"] == "gzip twice",
                   Sequence("plain", [{"fields": TWO_OUTCOMES}, {}])),
    "only Node has a decoder for Brotli":
        Difference(("express",), lambda _, step: step["packing"] == "br", Sequence("plain", [{"packing": "br"}, {}])),
}
# These could be cured. For the first four, a cure would change ids, so a retry of a request to 0.14.0 would run again.
NOT_CURED = {
    "a contract's header may have underscores, unless the server drops it":
        Difference(("express", "fastapi", "go", "c"),
                   lambda route, step: step["underscores"] == "instead" and "contract" in route.options and has_key_in_header(route, step),
                   Sequence("shopify", [{"underscores": "instead"}] * 2)),
    "Node's zlib ignores zeros after gzip":
        Difference(("express",), lambda _, step: "gzip and zeros" in (step["coding"], step["packing"]),
                   Sequence("stripe", [{}, {"coding": "gzip and zeros"}])),
    "a click's id depends on how its host has split or joined a header's lines":
        Difference(HOSTS, is_click_with_list, Sequence("clicks", [{"Accept": ("image/png", "text/html")}] * 2), needs_two_hosts=True),
    "an event's id has the first line of a header, unless its host has joined the lines":
        Difference(("express", "flask", "django"), lambda route, step: route.options.get("contract") == "cloudevents" and len(step["Ce-Type"]) > 1,
                   Sequence("cloudevents", [{"Ce-Type": ("paid",)}, {"Ce-Type": ("paid", "sent")}])),
    "the adapter also removes Idempotency-Outcome from an unguarded response":
        Difference(("c",), states_outcome_unguarded, Sequence("stripe", [{"method": "PUT", "fields": ("Idempotency-Outcome: executed",)}])),
    "a replay loses its ETag even if it cannot be unpacked":
        Difference(HOSTS[1:], lambda _, step: step["packing"] in UNREADABLE and step["fields"] == ETAG,
                   Sequence("plain", [{"packing": "raw deflate", "fields": ETAG}, {}])),
    "a streamed 4xx that leaves a doubt is not replaced by a 5xx":
        Difference(HOSTS[1:], lambda _, step: is_stream(step) and step["status"] // 100 == 4 and (step["status"] == 408 or states_outcome(step)),
                   Sequence("asking", [{"content": "events", "status": 408}])),
    "the head of a stream tells an outer Idem no outcome":
        Difference(("express", "fastapi", "go"), lambda _, step: is_stream(step) and bool(step["Idempotency-Attempt"]),
                   Sequence("plain", [{"content": "events", "Idempotency-Attempt": ("1",), "fields": ("Idempotency-Outcome: unknown",)}])),
}
DIFFERENCES = FORCED | NOT_CURED


# ---- the differences that are cured ----


def on_address(*lines):
    return {"key": (f"{UNIQUE}-1",), "Host": ("10.0.0.1",), "X-Forwarded-Host": lines}


PACKED = {"packing": "gzip", "Accept-Encoding": ("gzip",)}
BEHIND_ADDRESS = {"Host": ("10.0.0.1",), "X-Forwarded-Host": ("10.0.0.2", "a.example")}
CURED = {
    "an event with a compressed response": Sequence("cloudevents", [PACKED] * 2),
    "an event whose response cannot be unpacked": Sequence("cloudevents", [{"packing": "raw deflate"}] * 2),
    "a failed lookup": Sequence("asking", [{}, {"lookup": (503, None)}, {"lookup": (0, None)}, {}]),
    "an empty first member": Sequence("id-in-members", [{"place": 1, "earlier": ("",)}] * 2),
    "two lines of X-Forwarded-Host": Sequence("plain", [on_address("10.0.0.2", "a.example"), on_address("10.0.0.2", "b.example")]),
    "an event in two members of gzip": Sequence("stripe", [{"coding": "gzip in two members"}] * 2),
    "a key beside its name with an underscore": Sequence("double-submit", [{"underscores": "beside"}] * 2),
    "a compressed stream that is resumed": Sequence("plain", [PACKED | {"content": "events"}, PACKED | {"Last-Event-ID": ("1",)}]),
    "a cart in a member": Sequence("cart-in-member", [{}] * 2),
    "a click on a checkout": Sequence("checkout", [{}] * 2),
    "a buyer without a session": Sequence("checkout", [{"Authorization": ()}] * 2),
    "an event's id in two lines": Sequence("github", [{"key": (UNIQUE, f"{UNIQUE}-2")}]),
    "an event whose 4xx leaves a doubt": Sequence("stripe", [{"status": 408}, {}]),
    "a click behind a forwarded address": Sequence("clicks", [BEHIND_ADDRESS, {}, BEHIND_ADDRESS]),
    "the receipt for an event, to an outer Idem": Sequence("github", [{"content": "long"}, {"Idempotency-Attempt": ("1",)}]),
    "a replay in x-gzip": Sequence("plain", [{"packing": "x-gzip"}, {}]),
    "gzip in the first line of Accept-Encoding": Sequence("plain", [PACKED, {"Accept-Encoding": ("gzip", "br")}]),
    "gzip in the last line of Accept-Encoding": Sequence("plain", [PACKED, {"Accept-Encoding": ("br", "gzip")}]),
}


@pytest.fixture(scope="module")
def all_hosts(tmp_path_factory):
    with AllHosts(tmp_path_factory.mktemp("hosts")) as hosts:
        yield hosts.start()


# ---- comparing ----


def can_play(sequence, play):
    """A play names the host of the first request, and that of the others."""
    route, steps = ROUTES[sequence.route], [sequence.complete(step) for step in sequence.steps]
    concerned = [each for each in DIFFERENCES.values() if set(play) & set(each.hosts) and (play[0] != play[1] or not each.needs_two_hosts)]
    return set(play) <= set(route.hosts) and not any(each.applies(route, step) for each in concerned for step in steps)


def list_plays(sequence, pairs):
    """Returns each host alone and these pairs, as far as they can play the sequence."""
    return [play for play in [*zip(HOSTS, HOSTS), *pairs] if can_play(sequence, play)]


def pair_with_gateway(sequence):
    return [pair for host in ROUTES[sequence.route].hosts for pair in (("gateway", host), (host, "gateway"))]


def choose_pairs(sequence, seed):
    pairs = [pair for pair in itertools.permutations(HOSTS, 2) if can_play(sequence, pair)]
    return random.Random(seed).sample(pairs, min(len(pairs), 3))


def play_all(all_hosts, sequence, plays):
    """Returns the plays by their results. The gateway's come first."""
    by_results = {}
    for first, other in dict.fromkeys([("gateway", "gateway"), *plays]):
        results = all_hosts.play(sequence, [first, *[other] * (len(sequence.steps) - 1)])
        by_results.setdefault(tuple(results), []).append((first, other))
    return by_results


def shrink(all_hosts, sequence, play):
    """Returns a sequence for which this play still differs from the gateway's, and which has nothing that it could lack."""
    def differs(simpler):
        return can_play(simpler, play) and len(play_all(all_hosts, simpler, [play])) > 1

    before, position = sequence, 0
    while position < len(candidates := list(sequence.list_simpler())):
        if differs(candidates[position]):
            sequence = candidates[position]
        else:
            position += 1
    return sequence if sequence is before else shrink(all_hosts, sequence, play)


# ---- reporting ----


def show_message(headers, body):
    return " | ".join([*(f"{name}: {value}" for name, value in headers), repr(body[:300])[1:]])


def show(sequence, by_results):
    lines = [repr(sequence)]
    for number, step in enumerate(sequence.steps):
        sent, response, lookup = make_request(sequence, step), make_response(sequence, step, number + 1), make_lookup(sequence, step)
        lines += [f"{number + 1}. {sent['method']} {sent['target']} | {'chunked | ' * sent['chunked']}{show_message(sent['headers'], sent['body'])}",
                  f"   the handler would answer {response.status} | {show_message(response.headers, response.body)}"]
        if "ask" in ROUTES[sequence.route].options and number > 0:
            lines.append(f"   the lookup would answer {lookup.status} | {show_message(lookup.headers, lookup.body)}")
        by_result = {}
        for results, plays in by_results.items():
            by_result.setdefault(results[number], []).extend(" then ".join(dict.fromkeys(play)) for play in plays)
        for result, names in by_result.items():
            lines.append(f"   {', '.join(names) if len(by_result) > 1 else 'all'}: {result.answer}, executions: {result.executions}"
                         + f" | {show_message(result.headers, result.body)}" * (len(by_result) > 1))
    return "\n".join(lines)


def find_difference(all_hosts, sequence, pairs):
    """Returns the report on a minimal sequence, or None if the hosts agree."""
    by_results = play_all(all_hosts, sequence, list_plays(sequence, pairs))
    if len(by_results) == 1:
        return None
    play = list(by_results.values())[1][0]
    minimal = shrink(all_hosts, sequence, play)
    again = play_all(all_hosts, minimal, list_plays(minimal, [play]))
    return show(minimal, again) if len(again) > 1 else "This difference has occurred only once.\n" + show(sequence, by_results)


# ---- tests ----


@pytest.mark.parametrize("name", CURED)
def test_the_hosts_agree_where_they_have_once_differed(all_hosts, name):
    if report := find_difference(all_hosts, CURED[name], pair_with_gateway(CURED[name])):
        pytest.fail(report, pytrace=False)


# The long run has several cases, so that the release check can resume within it.
LONG_RUN = [pytest.param(seeds, id=f"from-{seeds[0]}", marks=pytest.mark.release)
            for seeds in (range(first, first + LONG // 8) for first in range(QUICK, QUICK + LONG, LONG // 8))]


@pytest.mark.parametrize("seeds", [pytest.param(read_seeds() or range(QUICK), id="quick"), *([] if read_seeds() else LONG_RUN)])
def test_the_hosts_agree_on_generated_sequences(all_hosts, seeds):
    for seed in seeds:
        sequence = generate(seed)
        if report := find_difference(all_hosts, sequence, choose_pairs(sequence, seed)):
            pytest.fail(f"To repeat this, set IDEM_TEST_SEED={seed}.\n{report}", pytrace=False)


@pytest.mark.parametrize("name", DIFFERENCES)
def test_each_listed_difference_still_occurs(all_hosts, name):
    difference = DIFFERENCES[name]
    hosts = [host for host in difference.hosts if host in ROUTES[difference.example.route].hosts]
    plays = [("gateway" if difference.needs_two_hosts else host, host) for host in hosts if host != "gateway"]
    assert not any(can_play(difference.example, play) for play in plays)
    by_results = play_all(all_hosts, difference.example, plays)
    agreeing, *others = by_results.values()
    assert others if difference.needs_two_hosts else agreeing == [("gateway", "gateway")], show(difference.example, by_results)


@pytest.mark.parametrize("route", ROUTES)
def test_each_route_guards(all_hosts, route):
    """Hosts would also agree on a route that refuses every request, or lets all pass."""
    sequence = Sequence(route, [{"status": 201}] * 2)
    (results, *others) = play_all(all_hosts, sequence, list_plays(sequence, []))
    assert ([(result.answer, result.executions) for result in results], others) == ([("201", 1), ("201 replayed", 0)], [])


def test_each_contract_has_a_route():
    played = {route.options["contract"] for route in ROUTES.values() if "contract" in route.options}
    assert {path.stem for path in pathlib.Path(ROOT, "contracts").glob("*.conf")} == played | CONTRACTS_OF_THE_GATEWAY
