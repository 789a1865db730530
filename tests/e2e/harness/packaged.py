"""Files of the servers' packages, which scripts/need may have unpacked instead of installing them."""
import os


def packaged(path):
    unpacked = os.environ.get("IDEM_UNPACKED", "") + path
    return unpacked if os.path.exists(unpacked) else path


def load_module(name):
    return "load_module " + packaged(f"/usr/lib/nginx/modules/{name}_module.so") + ";"


LUA_MODULES = load_module("ndk_http") + load_module("ngx_http_lua")
