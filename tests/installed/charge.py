"""A Python program: guards one operation, twice. All that it knows of the library is in the headers."""
import sys
from ctypes import CDLL, Structure, byref, c_bool, c_char_p, c_size_t, c_uint, c_uint8, c_void_p, create_string_buffer

Bytes = type("Bytes", (Structure,), {"_fields_": [("data", c_char_p), ("len", c_size_t)]})
Response = type("Response", (Structure,), {"_fields_": [
    ("status", c_uint), ("reason", Bytes), ("label", Bytes), ("host_flags", c_uint8), ("body_kept", c_bool),
    ("fields", c_void_p * 4), ("body", Bytes), ("runs", Bytes * 2)]})
lib, handle, call, why = CDLL("libidem.so.0"), c_void_p(), c_void_p(), create_string_buffer(512)
lib.idem_verdict_name.restype = c_char_p
key, request = create_string_buffer(264), create_string_buffer(88)  # nobody looks into them
scope, field, operation, body = (Bytes(text, len(text)) for text in (b"alice", b"7f3c9a", b"POST /charges", b"10"))

if lib.idem_open(sys.argv[1].encode(), None, byref(handle), why, c_size_t(len(why))) != 0:
    sys.exit(why.value.decode())
assert lib.idem_key_parse((c_size_t * 3)(0, 1, 255), field, key) == 0
assert lib.idem_request_make(scope, key, operation, body, request) == 0
for _ in range(2):
    assert lib.idem_begin(handle, request, byref(call)) == 0
    verdict = lib.idem_verdict_name(lib.idem_call_verdict(call)).decode()
    print(verdict)
    if verdict == "execute":
        assert lib.idem_finish(call, byref(Response(status=201, body_kept=True, body=Bytes(b"paid", 4)))) == 0
    lib.idem_call_free(call)
lib.idem_close(handle)
