"""Idem's own cookie behind Varnish and nginx's cache. A hit is a request that does not reach the tally."""
import contextlib
import http.cookiejar
import urllib.request
import uuid

import pytest

from harness.fronts import start_varnish
from harness.manual import read

pytestmark = [pytest.mark.sweep, pytest.mark.disk_only]

PUBLIC = ["/style.css?h=Cache-Control:max-age=600", "/news?h=Cache-Control:public,max-age=600"]
PRIVATE = "/offers?h=Cache-Control:private"
BALANCER = "lb=" + "5f" * 32
GUESTS = 3

# Statements for Varnish.
REMOVE_KNOWN = r"""set req.http.Cookie = regsuball(req.http.Cookie, "(^|; *)(_ga|tracker)=[^;]*", "");
                   set req.http.Cookie = regsub(req.http.Cookie, "^; *", "");
                   if (req.http.Cookie == "") { unset req.http.Cookie; }"""
REMOVE_IDEMS_IF_ALONE = read("examples/contracts/visitor_cookie.vcl")
REMOVE_IDEMS_ALWAYS = REMOVE_KNOWN.replace("tracker", "tracker|idem_visitor")


def set_cookie(cookie):
    return f"{PRIVATE}&h=Set-Cookie:{cookie.replace('ID', uuid.uuid4().hex)}"


# What a guest does before it reads the public pages: the cookies that its private pages set, in order.
HISTORIES = {"reader": [], "analytics": ["_ga=GA1.1.1234567890.1700000000"], "shopper": ["sessionid=ID"], "tracked": ["tracker=ID"],
             "signed out": ["sessionid=ID", "sessionid=%3BMax-Age=0"]}


class Guest:
    """A client that keeps cookies, and has a browser's headers."""

    def __init__(self, site, *headers):
        self.url, self.jar = f"http://127.0.0.1:{site.port}", http.cookiejar.CookieJar()
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor(self.jar))
        self.opener.addheaders = [("User-Agent", "Mozilla/5.0"), ("Sec-Fetch-Site", "same-origin"), *headers]

    def visit(self, target, form=None):
        with self.opener.open(self.url + target, form, timeout=20) as response:
            response.read()

    def cookie(self, name):
        return {cookie.name: cookie.value for cookie in self.jar}.get(name)


@pytest.fixture
def start_site(serve, nginx, tmp_path_factory):
    """Starts `idem serve` behind Varnish with the statements `varnish`, or else behind nginx with the directives `cache`."""
    def start(cookie="on", varnish=None, cache=""):
        directory = tmp_path_factory.mktemp("site")
        (directory / "idem.conf").write_text(f"trusted-proxy 127.0.0.1\nvisitor-cookie {cookie}\nroute POST /orders contract=double-submit\n")
        gateway = serve("--config", str(directory / "idem.conf"), directory=directory, scope=None).ready()
        if varnish is None:
            # One worker stores a response before it reads the next request.
            return nginx(f"location / {{ proxy_cache pages; {cache} proxy_pass http://127.0.0.1:{gateway.port}; }}",
                         http=f"proxy_cache_path {directory}/pages keys_zone=pages:1m;", workers=1)
        server = start_varnish(directory, gateway.port, varnish)
        servers.callback(server.stop)
        return server

    with contextlib.ExitStack() as servers:
        yield start


def count_hits(site, tally):
    """Returns the hits of public pages for each history, in a warm cache."""
    hits = {}
    for target in PUBLIC:
        Guest(site).visit(target)
    for name, cookies in HISTORIES.items():
        guests = [Guest(site) for _ in range(GUESTS)]
        for guest in guests:
            for target in [*map(set_cookie, cookies), PRIVATE]:
                guest.visit(target)
        before = tally.count()
        for guest in guests:
            for target in PUBLIC:
                guest.visit(target)
        hits[name] = GUESTS * len(PUBLIC) - (tally.count() - before)
    return hits


def expect_hits(names):
    return {name: GUESTS * len(PUBLIC) * (name in names) for name in HISTORIES}


@pytest.mark.parametrize("varnish, cached", [
    pytest.param(None, HISTORIES, id="nginx"),
    pytest.param("", {"reader", "signed out"}, id="varnish"),
    pytest.param(REMOVE_KNOWN + REMOVE_IDEMS_IF_ALONE, HISTORIES.keys() - {"shopper"}, id="varnish removes known cookies")])
def test_the_cookie_changes_no_hit(start_site, tally, varnish, cached):
    assert [count_hits(start_site(cookie, varnish), tally) for cookie in ("off", "on")] == [expect_hits(cached)] * 2


def test_a_varnish_that_removes_an_id_but_not_idems_cookie_loses_the_hits_of_those_guests(start_site, tally):
    cached = {"reader", "analytics", "signed out"}
    assert [count_hits(start_site(cookie, REMOVE_KNOWN), tally) for cookie in ("off", "on")] == [expect_hits(cached | {"tracked"}), expect_hits(cached)]


@pytest.mark.parametrize("varnish, orders", [pytest.param(REMOVE_KNOWN + REMOVE_IDEMS_IF_ALONE, 1, id="if alone"),
                                             pytest.param(REMOVE_IDEMS_ALWAYS, 2, id="always")])
def test_varnish_must_leave_the_cookie_beside_a_session(start_site, tally, varnish, orders):
    guest = Guest(start_site(varnish=varnish))
    guest.visit(set_cookie("sessionid=ID"))
    for _ in range(2):
        guest.visit(set_cookie("clicks=ID"))
        guest.visit("/orders", b"item=1")
    assert tally.count("/orders") == orders


def test_a_cache_that_ignores_only_cache_control_stores_no_response_with_the_cookie(start_site, tally):
    """So each new guest misses, until a request that gets no cookie has filled the cache."""
    for cookie, misses in ("off", 1), ("on", GUESTS):
        site, before = start_site(cookie, cache="proxy_ignore_headers Cache-Control; proxy_cache_valid 10m;"), tally.count()
        for _ in range(GUESTS):
            Guest(site, ("Cookie", BALANCER)).visit(PRIVATE)
        assert tally.count() - before == misses


CARELESS = "proxy_ignore_headers Set-Cookie Cache-Control; proxy_cache_valid 10m;"


def order_as_two_guests(site, first_cookie, addresses):
    """Each guest gets its first cookie from a page of its own, then reads a cached page and orders twice."""
    guests = [Guest(site, ("X-Forwarded-For", address)) for address in addresses]
    for number, guest in enumerate(guests):
        guest.visit(f"{set_cookie(first_cookie)}&guest={number}")
        with contextlib.suppress(KeyError):
            guest.jar.clear("127.0.0.1", "/", "idem_visitor")  # as when the browser is restarted
        guest.visit(PRIVATE)
    for guest in guests:
        for _ in range(2):
            guest.visit("/orders", b"item=1")
    return [guest.cookie("idem_visitor") for guest in guests]


@pytest.mark.parametrize("first_cookie, addresses, orders", [
    pytest.param("sessionid=ID", ["192.0.2.1"] * 2, 2, id="two sessions"),
    pytest.param("cart=ID", ["192.0.2.1"] * 2, 2, id="two other ids"),
    pytest.param(BALANCER, ["192.0.2.1", "192.0.2.2"], 2, id="two addresses"),
    pytest.param(BALANCER, ["192.0.2.1"] * 2, 1, id="no difference")])
def test_two_guests_who_get_one_value_from_a_cache_stay_apart_if_anything_else_differs(start_site, tally, first_cookie, addresses, orders):
    one, other = order_as_two_guests(start_site(cache=CARELESS), first_cookie, addresses)
    assert one and one == other
    assert tally.count("/orders") == orders


def test_without_the_cookie_a_cache_cannot_merge_guests_who_differ_in_nothing(start_site, tally):
    assert order_as_two_guests(start_site("off", cache=CARELESS), BALANCER, ["192.0.2.1"] * 2) == [None, None]
    assert tally.count("/orders") == 4
