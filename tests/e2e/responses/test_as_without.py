"""What a client gets through a guard is what it would get without one, and so is each replay of it."""
import random

import pytest

from harness.client import request

STATUSES = [200, 201, 202, 205, 206, 207, 300, 301, 303, 307, 400, 402, 404, 409, 410, 416, 422, 451, 499, 500, 501, 520]
FIELDS = ["X-B:1", "X-B:2", "X-Empty:", "Set-Cookie:a=1;+Path=/", "Set-Cookie:b=2", "Location:/x", "Location:http://b/q",
          "ETag:%22abc%22", "ETag:W/%22q%22", "Last-Modified:Tue,+15+Nov+1994+12:45:26+GMT", "Last-Modified:rubbish",
          "Cache-Control:no-cache", "Cache-Control:max-age=5", "Expires:0", "Vary:Accept", "Vary:Origin", "Link:%3Ca%3E",
          "Content-Language:de", "Content-Disposition:attachment", "Content-Range:bytes+0-1/9", "Accept-Ranges:bytes",
          "WWW-Authenticate:Basic", "WWW-Authenticate:Bearer", "Refresh:5", "Age:3", "Via:1.1+x", "Retry-After:3", "Server:me",
          "Date:yesterday", "Content-Type:application/json;+charset=%22utf-8%22;+x=y", "X-Accel-Expires:5"]
BODIES = ["", "len=0", "len=1", "len=700", "len=9000", "len=70000", "len=9000&gz=1", "len=700&chunked=1&pieces=100",
          "len=9000&eof=1", "gz=1&eof=1"]


def script(chooser):
    fields = chooser.sample(FIELDS, chooser.randrange(6))
    return "&".join([f"status={chooser.choice(STATUSES)}", f"reason={chooser.choice(['', 'Fine', 'It+is'])}",
                     chooser.choice(BODIES), *("h=" + field for field in fields)])


def told(response):
    """All but what each answer has anew, and how long the body is said to be: that a guard knows better."""
    anew = {"date", "connection", "idempotent-replayed", "content-length", "transfer-encoding"}
    return (response.status, response.reason,
            [(name.lower(), value) for name, value in response.headers if name.lower() not in anew])


@pytest.mark.parametrize("extra", [
    "", "proxy_buffering off;", "proxy_buffers 4 4k; proxy_busy_buffers_size 8k; proxy_max_temp_file_size 0;",
    "gzip on; gzip_types *; gzip_min_length 1; gzip_vary on; gzip_proxied any;", "gunzip on;",
    "expires epoch; add_header X-A b always;", "charset utf-8; charset_types *;",
    "proxy_hide_header X-B; proxy_cookie_path / /x; proxy_redirect http://b/ /z/;",
])
def test_responses_of_all_kinds(nginx, tally, key, extra):
    # The backend closes cleanly: some of its answers end so. And every status is recorded, also a 307.
    gateway = nginx("idempotency_clean_close on; idempotency_retryable none; idempotency_unknown none;" +
                    "".join(f"location /{name}/ {{ {guard} {extra} proxy_pass http://127.0.0.1:{tally.port}/; }}"
                            for name, guard in (("with", "idempotency keys;"), ("without", ""))))
    chooser = random.Random(extra)
    for n in range(30):
        target, version = "/a?" + script(chooser), chooser.choice([1, 2])
        # A replay is unpacked for a client that does not accept gzip, so such a client gets none unless nginx unpacks it anyway.
        accepts_gzip = chooser.choice([False, True]) or ("gz=1" in target and extra != "gunzip on;")
        headers = [("Accept-Encoding", "gzip")] * accepts_gzip
        without, first, again = (request(gateway, place + target, f"{key}-{n}", version, headers=headers)
                                 for place in ("/without", "/with", "/with"))
        assert told(first) == told(without), target
        assert again.replayed and told(again) == told(first) and again.body == first.body, target
    assert tally.count("/a") == 60
