"""An instance of the compiled engine, which takes messages and returns messages."""

import ctypes
import os
import struct
import threading
import time
from collections.abc import Iterable

from .._wire import HEAD, frame
from .imports import Imports
from .library import load_library
from .messages import In, Out

OUTPUT_HEAD = struct.Struct("<2I")
_pack_clocks = struct.Struct("<2d").pack

_library = load_library()
_library.idem_new.argtypes, _library.idem_new.restype = [ctypes.py_object], ctypes.c_void_p
_library.idem_step.argtypes = [ctypes.c_void_p, ctypes.c_char_p, ctypes.c_uint32]
_library.idem_step.restype = ctypes.py_object
_library.idem_free.argtypes, _library.idem_free.restype = [ctypes.c_void_p], None

# The members of struct python in runner.c.
_FUNCTIONS = (
    "PyBytes_FromStringAndSize",
    "PyLong_FromSize_t",
    "PyObject_CallFunctionObjArgs",
    "PyBytes_AsStringAndSize",
    "Py_DecRef",
)
_library.idem_start(
    (ctypes.c_void_p * len(_FUNCTIONS))(
        *(ctypes.cast(ctypes.pythonapi[name], ctypes.c_void_p) for name in _FUNCTIONS)
    )
)

# Lets only one thread run the engine at a time, as runner.c requires. The GIL is not enough,
# because the engine calls hashlib, which can release the GIL.
_lock = threading.Lock()
# Idle modules without a store, for compute(). A module whose step was interrupted is not put back.
_spare_modules: list["Module"] = []


def _reset_after_fork() -> None:
    global _lock
    _lock = threading.Lock()
    _spare_modules.clear()  # The child must not reuse the parent's random bytes.


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_reset_after_fork)


class Module:
    def __init__(self) -> None:
        self._serve = Imports().serve
        with _lock:
            self._handle = _library.idem_new(self._serve)
        if not self._handle:
            raise MemoryError("idem: there is no memory for the engine")

    def step(self, messages: Iterable[bytes]) -> bytes:
        """Returns the engine's output, which begins with OUTPUT_HEAD.

        After an exception, the module must not be used again.
        """
        data = b"".join((_pack_clocks(time.monotonic() * 1000, time.time() * 1000), *messages))
        with _lock:
            output: bytes = _library.idem_step(self._handle, data, len(data))
        if not output:
            raise RuntimeError("idem: the engine has crashed, or is out of memory")
        return output

    def __del__(self, free: object = _library.idem_free) -> None:
        """`free` is a default argument, because the module's globals may be gone at exit."""
        if getattr(self, "_handle", None):
            free(self._handle)  # type: ignore[operator]


def compute(question: bytes) -> bytes:
    """Calls idem_channel_compute(). It starts no thread, so a server may fork afterwards."""
    try:
        module = _spare_modules.pop()
    except IndexError:
        module = Module()
    output = module.step([frame(In.COMPUTE, 0, question)])
    if not _spare_modules:
        _spare_modules.append(module)
    result = output[OUTPUT_HEAD.size + HEAD.size :]
    if HEAD.unpack_from(output, OUTPUT_HEAD.size)[0] != Out.DONE:
        raise MemoryError(f"idem: {result.decode()}")
    return result
