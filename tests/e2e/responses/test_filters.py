"""What nginx's own filters do to an answer they do to a guarded one: each filter, over what is kept and what is too large
for it, from every kind of source."""
import gzip
import os
import struct
import zlib

import pytest

from harness.client import request
from harness.gateway import version as nginx_version
from harness.packaged import load_module
from harness.stores import store_line

LIMIT = 100_000
# Half of the bytes are not ASCII, so that a charset map has something to do.
LINE = "<p>Gr\u00fc\u00dfe an execution</p>\n".encode("latin-1")
TEXT = "<p>Gr\u00fc\u00dfe an execution</p><!--# include virtual=\"/part\" -->\n".encode("latin-1")


def picture(width, height):
    """A PNG of one colour."""
    def part(name, data):
        return struct.pack(">I", len(data)) + name + data + struct.pack(">I", zlib.crc32(name + data))

    # Not compressed, so that its size is that of the picture.
    rows = zlib.compress((b"\0" + b"\x20\x40\x60" * width) * height, 0)
    return (b"\x89PNG\r\n\x1a\n" + part(b"IHDR", struct.pack(">IIBBBBB", width, height, 8, 2, 0, 0, 0)) + part(b"IDAT", rows)
            + part(b"IEND", b""))


def document(rows):
    return b"<?xml version=\"1.0\"?><list>" + b"<row>execution</row>" * rows + b"</list>"


BODIES = {
    "text": {"small": TEXT * 100, "large": TEXT * 10 + LINE * 40_000 + TEXT * 10},
    "image": {"small": picture(40, 30), "large": picture(300, 200)},
    "xml": {"small": document(100), "large": document(20_000)},
    "gz": {"small": gzip.compress(TEXT * 100, mtime=0), "large": gzip.compress(os.urandom(150_000), mtime=0)},
}
STYLE = """<xsl:stylesheet version="1.0" xmlns:xsl="http://www.w3.org/1999/XSL/Transform"><xsl:output method="text"/>
<xsl:template match="/"><xsl:for-each select="list/row"><xsl:value-of select="."/>;</xsl:for-each></xsl:template></xsl:stylesheet>"""

# The filter's directives, the body that it is for, its type, and what the client sends.
FILTERS = {
    "none": ("", "text", "text/html", []),
    "gzip": ("gzip on; gzip_types *; gzip_comp_level 1;", "text", "text/html", [("Accept-Encoding", "gzip")]),
    "gunzip": ("gunzip on;", "gz", "text/html", []),
    "sub": ("sub_filter execution work; sub_filter_once off; sub_filter_types *;", "text", "text/html", []),
    "ssi": ("ssi on; ssi_types *;", "text", "text/html", []),
    "addition": ("add_before_body /part; add_after_body /part; addition_types *;", "text", "text/html", []),
    "charset": ("charset koi8-x; source_charset latin-x; override_charset on; charset_types *;", "text", "text/html", []),
    "charset to utf-8": ("charset utf-8; source_charset wide-x; override_charset on; charset_types *;", "text", "text/html", []),
    "range": ("proxy_force_ranges on;", "text", "text/html", [("Range", "bytes=70-")]),
    "small range": ("proxy_force_ranges on;", "text", "text/html", [("Range", "bytes=70-5010")]),
    "ranges": ("proxy_force_ranges on;", "text", "text/html", [("Range", "bytes=5-90,100-120")]),
    "no such range": ("proxy_force_ranges on;", "text", "text/html", [("Range", "bytes=90000000-")]),
    "image": ("image_filter rotate 90;", "image", "image/png", []),
    "no image": ("image_filter rotate 90;", "text", "text/html", []),
    "xslt": ("xslt_stylesheet {dir}/style.xslt;", "xml", "text/xml", []),
    "all": ("gzip on; gzip_types *; ssi on; ssi_types *; sub_filter execution work; add_after_body /part; addition_types *;"
            "charset koi8-x; source_charset latin-x;", "text", "text/html", [("Accept-Encoding", "gzip")]),
}
MAPS = """
    charset_map latin-x koi8-x { 65 45; FC C1; DF C2; }
    charset_map wide-x utf-8 { 65 C3A9; FC C3BC; DF C39F; }
"""
SOURCES = ["length", "chunked", "endless", "file", "return"]


def location(name, guard, directives, source, tmp_path, tally, content_type):
    """/NAME/SIZE answers by that source."""
    accel = f"""
        location /{name}-file/ {{ internal; alias {tmp_path}/; types {{ }} default_type {content_type}; {directives} }}
        location /{name}-return/ {{ internal; types {{ }} default_type {content_type}; {directives}
                                    return 200 "see an execution"; }}"""
    return f"""location /{name}/ {{ {guard} {directives} proxy_http_version 1.1;
                                    proxy_pass http://127.0.0.1:{tally.port}/; }}""" + (accel if source in ("file", "return") else "")


def seen(response):
    """Status, what the client makes of the body, and the fields by which it does so; without a boundary, which is random."""
    body = response.body
    content_type, _, boundary = (response.get("Content-Type") or "").partition("; boundary=")
    if boundary:
        body = body.replace(boundary.encode(), b"")
    if response.get("Content-Encoding") == "gzip":
        body = gzip.decompress(body)
    return (response.status, content_type, response.get("Content-Encoding"), response.get("Content-Range"),
            response.get("ETag"), body)


@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize("sendfile", ["on", "off"])
@pytest.mark.parametrize("size", ["small", "large"])
@pytest.mark.parametrize("modules", [(), pytest.param(("image", "xslt"), marks=pytest.mark.release)], ids=["built-in", "all"])
@pytest.mark.ci
def test_a_filter_does_to_a_guarded_answer_what_it_does_to_any(nginx, tally, tmp_path, key, source, sendfile, size, modules):
    (tmp_path / "style.xslt").write_text(STYLE)
    loaded = [name for name in modules if nginx_version() < (1, 23)]
    names = [name for name in FILTERS if (name not in ("image", "no image") or "image" in loaded)
             and (name != "xslt" or "xslt" in loaded)]
    parts = []
    for number, name in enumerate(names):
        directives, kind, content_type, _ = FILTERS[name]
        tally.bodies[kind + size] = BODIES[kind][size]
        (tmp_path / (kind + size)).write_bytes(BODIES[kind][size])
        for place, guard in (("with", "idempotency keys;"), ("without", "")):
            parts.append(location(f"{place}{number}", guard, directives.replace("{dir}", str(tmp_path)), source, tmp_path, tally,
                                  content_type))
    # No text of a configuration is as long as the others.
    limit = 10 if (source, size) == ("return", "large") else LIMIT
    gateway = nginx(f"""
        sendfile {sendfile}; idempotency_max_response {limit}; client_body_buffer_size 1k;
        {"".join(parts)}
        location /part {{ proxy_pass http://127.0.0.1:{tally.port}/part?is=part; }}""",
        http=store_line() + MAPS, modules="".join(load_module(f"ngx_http_{name}_filter") for name in loaded))
    tally.bodies["part"] = b"[a part]"
    tally.open("sse")
    wrong = []
    for number, name in enumerate(names):
        _, kind, content_type, headers = FILTERS[name]

        def ask(place, headers=headers, kind=kind, content_type=content_type, number=number):
            script = f"h=Content-Type:{content_type}&" + (f"h=Content-Encoding:gzip&is={kind}{size}" if kind == "gz" else f"is={kind}{size}")
            if source == "endless":
                script = "sse=1&h=Content-Type:text/event-stream"
            elif source == "chunked":
                script += "&chunked=1&pieces=5000"
            elif source != "length":
                script += f"&h=X-Accel-Redirect:/{place}{number}-{source}/{kind}{size}"
            # The body lies in a file: what an include sends on must be there still.
            return request(gateway, f"/{place}{number}/{number}?{script}", f"{key}-{number}", body=b"x" * 5000, headers=headers)

        without, first, again = ask("without"), ask("with"), ask("with")
        # A body that was held is sent whole if several parts of it are asked for.
        whole = name == "ranges" and first.status == 200 and first.body == BODIES[kind][size]
        if seen(first) != seen(without) and not whole:
            wrong.append((name, "first", [str(part)[:90] for part in seen(without)], [str(part)[:90] for part in seen(first)]))
        if tally.count(f"/{number}") != 2:
            wrong.append((name, "executions", tally.count(f"/{number}")))
        # An image filter takes whatever it gets for a picture, refusals too.
        if "image" not in name and (again.status == 409) != (size == "large" and source != "endless"):
            wrong.append((name, "retry", again.status, again.body[:90]))
        if again.status == 200 and "range" not in name and seen(again) != seen(first):
            wrong.append((name, "replay", seen(first)[:5], seen(again)[:5]))
        if "range" in name and again.replayed and (again.status, again.get("Content-Range")) != (200, None):
            wrong.append((name, "replay of a part", again.status, again.get("Content-Range")))
    assert not wrong, "\n".join(map(str, wrong))


def test_a_replay_has_the_charset_that_the_backend_asked_nginx_for(nginx, tally, key):
    gateway = nginx(f"""location / {{ idempotency keys; charset latin-x; source_charset latin-x; charset_types *;
                                      proxy_pass http://127.0.0.1:{tally.port}; }}""", http=store_line() + MAPS)
    tally.bodies["text"] = LINE
    first, again = (request(gateway, "/a?is=text&h=X-Accel-Charset:koi8-x", key) for _ in range(2))
    assert first.get("Content-Type") == "text/plain; charset=koi8-x" and b"\xc1" in first.body
    assert again.replayed and again.same_as(first) and again.get("X-Accel-Charset") is None


@pytest.mark.parametrize("first,last", [(70, 5010), (70, 1_199_999), (900_000, 900_100)])
def test_a_range_of_an_answer_that_is_too_large_is_cut_once(guarded, tally, key, first, last):
    """Without buffering, most of the body comes after the header has gone on."""
    gateway = guarded(f"proxy_force_ranges on; proxy_buffering off; idempotency_max_response {LIMIT};")
    body = tally.bodies["random"] = os.urandom(1_200_000)
    part = request(gateway, "/a?is=random", key, headers=[("Range", f"bytes={first}-{last}"), ("Connection", "close")])
    assert part.status == 206 and part.body == body[first:last + 1]


def test_a_range_of_an_answer_with_a_trailer_is_sent(guarded, tally, key):
    gateway = guarded("proxy_force_ranges on; add_trailer X-Sum 1;")
    tally.bodies["digits"] = b"0123456789"
    part = request(gateway, "/a?is=digits", key, headers=[("Range", "bytes=2-5")])
    assert part.status == 206 and part.body == b"2345"
