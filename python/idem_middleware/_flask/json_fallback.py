"""Lets a guarded view return a UUID or a date to Flask-RESTX or Flask-RESTful.

Flask's JSON provider knows more types than those libraries. So in guarded requests, this module
uses Flask's provider as a fallback for values that the libraries cannot encode.

If the application has configured its own JSON encoder, the fallback is added to that encoder.
Otherwise no encoder is added to the settings, because it would clash with a call such as
dumps(data, cls=Own, **settings). Instead, each encoding function is wrapped, so that it tries again
with the fallback after a TypeError.
"""

import contextlib
import functools
import inspect
import json
import sys
import threading
import weakref
from collections.abc import Callable, Iterator
from typing import Any, Final

from flask import current_app, has_request_context, request

# Each library, with the name of its settings and the module of its output_json().
_LIBRARIES: Final = (
    ("flask_restx", "RESTX_JSON", "flask_restx.representations"),
    ("flask_restful", "RESTFUL_JSON", "flask_restful.representations.json"),
)
_ALLOWED: Final = "idem.allows_flask_json"
_EXTENDED: Final = "idem.flask_json"

Encode = Callable[..., Any]

_wrappers: weakref.WeakSet[Encode] = weakref.WeakSet()
_lock = threading.Lock()


def allow_flask_json() -> None:
    """Allows the fallback to Flask's JSON in the current request.

    The first call in an application also wraps the encoding functions.
    """
    request.environ[_ALLOWED] = True
    if _EXTENDED in current_app.extensions:
        return
    with _lock:
        for library, setting, module in _LIBRARIES:
            if library in sys.modules:
                _extend_own_encoder(setting)
                _wrap_dumps(sys.modules.get(module))
                _wrap_own_functions(sys.modules[library], setting)
    current_app.extensions[_EXTENDED] = True


def _is_allowed() -> bool:
    return has_request_context() and _ALLOWED in request.environ


def _extend_own_encoder(setting: str) -> None:
    """Makes a JSON encoder in the application's settings fall back to Flask's JSON provider.

    This avoids encoding the data a second time after a TypeError. The failed first try may already
    have used up an iterator in the data.
    """
    settings = dict(current_app.config.get(setting, {}))
    if settings.get("default") or inspect.isclass(settings.get("cls")):
        current_app.config[setting] = _extend(settings)


@functools.cache
def _wrap_dumps(module: Any) -> None:
    """Patches dumps() in the module of the library's output_json().

    Replacing output_json() itself would miss an application that has imported it by name.
    """
    dumps = getattr(module, "dumps", None)
    if dumps is None:
        return

    def dumps_with_flask(data: object, **settings: Any) -> Any:
        if not _is_allowed():
            return dumps(data, **settings)
        # Try without Flask's fallback first, unless the settings have their own encoder. With such
        # an encoder, a failed first try could use up an iterator.
        if not settings.keys() & {"cls", "default"}:
            with contextlib.suppress(TypeError):
                return dumps(data, **settings)
        return dumps(data, **_extend(settings))

    module.dumps = dumps_with_flask


def _wrap_own_functions(library: Any, setting: str) -> None:
    """Wraps the application's own encoding functions, so that they try again with Flask's JSON.

    This covers @api.representation, make_response() and Resource.representations.
    """
    for api in _list_classes(library.Api):
        method = inspect.getattr_static(api, "make_response")
        if inspect.isfunction(method) and method not in _wrappers:
            api.make_response = _add_second_try(method, setting, data_at=1)
    for resource in _list_classes(library.Resource):
        if isinstance(representations := resource.representations, dict):
            for media_type, encode in representations.items():
                representations[media_type] = _add_second_try(encode, setting, data_at=0)


def _list_classes(base: Any) -> Iterator[Any]:
    yield base
    for subclass in base.__subclasses__():
        yield from _list_classes(subclass)


def _add_second_try(encode: Encode, setting: str, *, data_at: int) -> Encode:
    if inspect.isfunction(encode) and encode in _wrappers:
        return encode

    @functools.wraps(encode)
    def try_twice(*args: Any, **kwargs: Any) -> Any:
        try:
            return encode(*args, **kwargs)
        except TypeError:
            if not _is_allowed() or len(args) <= data_at:
                raise
            data = _simplify(args[data_at], current_app.config.get(setting, {}))
            return encode(*args[:data_at], data, *args[data_at + 1 :], **kwargs)

    _wrappers.add(try_twice)
    return try_twice


def _simplify(data: object, settings: dict[str, Any]) -> object:
    """Returns the data with only the types of JSON."""
    encoding = {name: settings[name] for name in settings.keys() & {"cls", "default", "skipkeys"}}
    return json.loads(json.dumps(data, **_extend(encoding)))


def _extend(settings: dict[str, Any]) -> dict[str, Any]:
    encoder, default = settings.get("cls"), settings.get("default")
    if default or not encoder:
        return settings | {"default": lambda value: _convert(value, default or _refuse)}
    if not inspect.isclass(encoder):  # A factory, such as a partial, can have no subclass.
        return settings

    class Encoder(encoder):  # type: ignore[valid-type,misc]
        def default(self, value: object) -> object:
            return _convert(value, super().default)

    return settings | {"cls": Encoder}


def _refuse(value: object) -> object:
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")


def _convert(value: object, convert_as_usual: Callable[[object], object]) -> object:
    try:
        return convert_as_usual(value)
    except TypeError:
        if not _is_allowed():
            raise
        return current_app.json.loads(current_app.json.dumps(value))
