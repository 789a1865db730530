"""A C program that follows the list in idem/idem.h finds the records of a gateway."""
import contextlib
import http.client
import re
import subprocess

from harness.manual import Fence, read
from machine import Gateway, compile_c

CONFIGURATION = """
idempotency_store keys lmdb:/var/lib/idem;
server {
    listen 8080;
    location / { idempotency keys; proxy_http_version 1.1; proxy_pass http://127.0.0.1:9000; }
}
"""

PROGRAM = r"""
#include <idem/idem.h>
#include <stdio.h>
#include <string.h>

static struct idem_bytes bytes(const char *text) { return (struct idem_bytes){text, strlen(text)}; }

/* Arguments: the store, the body, and optionally its Content-Type. */
int main(int argc, char **argv)
{
    static const struct idem_key_rules key_rules = IDEM_KEY_RULES_DEFAULT;
    static const struct idem_body_rules rules = {.mode = IDEM_BODY_RAW};
    struct idem_bytes operation = bytes("POST /uploads");
    struct idem_request request;
    struct idem_body *body;
    struct idem_call *call;
    struct idem_key key;
    struct idem *idem;
    char why[256];

    if (idem_key_parse(&key_rules, bytes("k"), &key) != IDEM_KEY_OK ||
        idem_request_make(bytes("Bearer alice"), &key, operation, bytes(argv[2]), &request))
        return 1;
    if (argc > 3) {
        if (idem_body_new(&rules, &body) || idem_body_set_type(body, bytes(argv[3])) ||
            idem_body_add(body, argv[2], strlen(argv[2])) || idem_body_finish(body) ||
            idem_fingerprint_make(operation, body, &request.fingerprint))
            return 1;
        idem_body_free(body);
    }
    if (idem_open(argv[1], NULL, &idem, why, sizeof why) || idem_begin(idem, &request, &call))
        return 1;
    puts(idem_call_verdict(call) == IDEM_REPLAY ? "replay" : idem_call_verdict(call) == IDEM_MISMATCH ? "mismatch" : "other");
    idem_call_free(call);
    idem_close(idem);
    return 0;
}
"""


def upload(boundary):
    """Body and Content-Type."""
    return (f'--{boundary}\r\nContent-Disposition: form-data; name="charge"\r\n\r\n{{"amount":10}}\r\n--{boundary}--\r\n',
            f"multipart/form-data; boundary={boundary}")


def test_a_program_replays_the_upload_that_a_gateway_recorded(tmp_path):
    item = re.search(r"- A multipart body:.*?  - ", read("include/idem/idem.h"), re.S)[0]
    assert re.findall(r"(idem_\w+)\(\)", item) == re.findall(r"\b(idem_(?:request|fingerprint)_make|idem_body_(?!free)\w+)\(", PROGRAM)
    (tmp_path / "share.c").write_text(PROGRAM, encoding="ascii")
    compile_c(tmp_path / "share.c", "-o", str(tmp_path / "share"))

    def verdict(*request):
        return subprocess.check_output([tmp_path / "share", f"lmdb:{tmp_path}/idem", *request], text=True).strip()

    fence = Fence(__file__, 0, "nginx http", CONFIGURATION)
    gateway = Gateway(fence, tmp_path)
    try:
        body, kind = upload("first")
        headers = {"Authorization": "Bearer alice", "Idempotency-Key": "k", "Content-Type": kind}
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", gateway.port, timeout=20)) as client:
            client.request("POST", "/uploads", body, headers)
            assert client.getresponse().status == 404  # the demo has no such route, and Idem records that
        assert verdict(*upload("second")) == "replay"
        assert verdict(body) == "mismatch"
    finally:
        gateway.stop()
