"""Where Idem must read a response, the backend is still offered gzip if the client accepts it."""
from harness.client import request

OFFERS = {
    ("gzip;q=1.0,deflate;q=0.6,identity;q=0.3",): "gzip",  # Ruby
    ("br;q=1.0, gzip;q=0.9, deflate;q=0.8",): "gzip",  # Alamofire
    ("GZip ; Q=0.001",): "gzip",
    ("gzip , br",): "gzip",
    ("x-gzip;q=0.5",): "gzip",
    ("*",): "gzip",
    ("br", "gzip;q=0.5", "zstd"): "gzip",
    ("gzip;q=0.000, br",): "identity",
    ("*, gzip;q=0",): "identity",
    ("gzip;q=0", "*"): "identity",
    ("*;q=0, identity",): "identity",
    ("pack200-gzip",): "identity",
    ("br",): "identity",
    (): None,
}


def test_the_backend_is_offered_gzip_exactly_if_the_client_accepts_it(guarded, tally, key):
    gateway = guarded()
    for number, (lines, coding) in enumerate(OFFERS.items()):
        request(gateway, "/", f"{key}-{number}", headers=[("Authorization", "alice"), *(("Accept-Encoding", line) for line in lines)])
        assert tally.requests[number].header("Accept-Encoding") == [coding] * len(lines), lines
