"""Idem's own cookie behind nginx's cache and Varnish. A hit is a request that does not reach the tally."""
import contextlib

import pytest

from harness.clicks import RAN, REPLAYED, Person
from harness.fronts import start_varnish
from harness.manual import read

pytestmark = pytest.mark.as_written

BALANCER = {"lb": "5f" * 32}
PAGES = ["/news?h=Cache-Control:public,max-age=600", "/offers?h=Cache-Control:private", "/plain"]
STORES_EVERY_PAGE = "proxy_ignore_headers Set-Cookie Cache-Control Expires; proxy_cache_valid any 10m;"
STORES_SEARCHES = "proxy_cache_methods POST; proxy_ignore_headers Set-Cookie;"

# Statements for Varnish.
REMOVE_TRACKER = r"""set req.http.Cookie = regsuball(req.http.Cookie, "(^|; *)tracker=[^;]*", "");
                     set req.http.Cookie = regsub(req.http.Cookie, "^; *", "");
                     if (req.http.Cookie == "") { unset req.http.Cookie; }"""
REMOVE_IDEMS = read("examples/contracts/visitor_cookie.vcl")


@pytest.fixture
def start_site(serve, nginx, tmp_path_factory):
    """Starts `idem serve` behind Varnish with the statements `varnish`, or else behind nginx with the directives `cache`."""
    def start(varnish=None, cache=""):
        directory = tmp_path_factory.mktemp("site")
        (directory / "idem.conf").write_text("trusted-proxy 127.0.0.1\nroute POST /orders contract=double-submit\n")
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


def read_page(guest, page):
    return guest.post(page, None, method="GET", Content_Type=None)


@pytest.mark.parametrize("cache", [STORES_EVERY_PAGE, STORES_EVERY_PAGE.replace("Set-Cookie ", "")], ids=["with cookies", "only without cookies"])
def test_a_cache_that_stores_every_page_shares_no_cookie_and_loses_no_hit(start_site, tally, cache):
    """The guests differ in nothing but Idem's cookie. The first one fills the cache before it has that cookie, and again afterwards."""
    site = start_site(cache=cache)
    guests = [Person(site, BALANCER) for _ in range(3)]
    for guest in guests:
        for number in range(2):
            assert [read_page(guest, page.replace("/", f"/{number}", 1)).all("Set-Cookie") for page in PAGES] == [[]] * len(PAGES)
            guest.fill_cart()
    assert tally.count() - tally.count("/cart") == 2 * len(PAGES)
    assert [guest.send("/orders") for guest in guests * 2] == [RAN] * 3 + [REPLAYED] * 3


def test_a_cache_that_stores_the_answers_to_searches_shares_no_cookie(start_site, tally):
    site = start_site(cache=STORES_SEARCHES)
    guests = [Person(site, BALANCER).fill_cart() for _ in range(2)]
    assert [guest.post("/search?h=Cache-Control:max-age=600").all("Set-Cookie") for guest in guests] == [[], []]
    assert tally.count("/search") == 1 and [guest.send("/orders") for guest in guests] == [RAN, RAN]


@pytest.mark.sweep
@pytest.mark.parametrize("varnish, misses", [(REMOVE_TRACKER, 2), (REMOVE_TRACKER + REMOVE_IDEMS, 1)], ids=["without the lines", "with them"])
def test_varnish_uses_its_cache_for_a_guest_who_has_only_idems_cookie(start_site, tally, varnish, misses):
    site = start_site(varnish)
    for guest in [Person(site, {}) for _ in range(2)]:
        guest.post("/track?h=Set-Cookie:tracker=0123456789abcdef")
        read_page(guest, PAGES[0])
    assert tally.count("/news") == misses


@pytest.mark.sweep
def test_the_lines_for_varnish_leave_the_cookie_on_each_write(start_site):
    site = start_site(REMOVE_TRACKER + REMOVE_IDEMS)
    for first_cookie in "tracker", "sessionid":
        guest = Person(site, {})
        guest.post(f"/cart?h=Set-Cookie:{first_cookie}=0123456789abcdef")
        assert [guest.send(path) for path in ("/orders", "/orders", "/cart", "/orders")] == [RAN, REPLAYED, RAN, RAN]
