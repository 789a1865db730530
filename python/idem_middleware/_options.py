"""The options that the C engine checks and applies. docs/packages/options.md describes each."""

import datetime
import difflib
import inspect
from annotationlib import Format
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Literal, NamedTuple, TypedDict

from ._monitoring import Result
from ._own_answers import OwnAnswer, check_answers
from ._wire import Fields

if TYPE_CHECKING:
    from opentelemetry.trace import TracerProvider
    from prometheus_client import CollectorRegistry

type Time = str | datetime.timedelta | Literal[0]
"""Such as "8s" or "7d"."""
type Size = str | int
"""A number of bytes, or a string such as "4m"."""


class HandlerResponse(NamedTuple):
    """What the option outcome gets."""

    status: int
    headers: dict[str, str]
    """The names are in lower case. A repeated header has its last value."""
    body: bytes | None
    """The body, with gzip already decompressed.

    It is None if the body is too large to store, or has another compression, such as Brotli.
    """


type Outcome = Literal["executed", "refused", "not-executed", "unknown"]
type Judge = Callable[[HandlerResponse], Outcome | None]


class CommonOptions(TypedDict, total=False):
    ttl: Time
    lease: Time
    wait: Time
    timeout: Time
    max_body: Size
    max_response: Size
    in_doubt: Literal["reject", "retry"]
    store_error: Literal["fail", "pass"]
    silence: Sequence[str]


class JobOptions(CommonOptions, total=False):
    repeatable: bool


class HttpOptions(CommonOptions, total=False):
    methods: Sequence[str]
    required: bool
    fingerprint_body: Literal["auto", "raw", "json", "off"]
    ignore: Sequence[str]
    late: Time
    linger: Time
    stream: Literal["auto", "on"]
    hide_headers: Sequence[str]
    login_page: str | Sequence[str]
    retry_after: Time
    conflict_status: Literal[409, 429]
    docs_url: str
    new_credential: Literal["execute", "refuse"]
    random_keys: Literal["uuid", "all"]
    other_host: Literal["replay", "refuse"]
    trust: Literal["auto", "verified", "unverified", "any"]
    request_ids: Literal["off", "keep"]
    doubt_caller: bool
    ask_proof: Literal["explicit", "strict"]
    answers: Mapping[str, OwnAnswer]
    outcome: Judge


class StoreOptions(HttpOptions, total=False):
    """The options of Idem().

    Guards inherit these options. Jobs inherit only those that cannot make a job run twice.
    """

    defaults: Literal["0.5"]
    local_store: Literal["allow", "refuse"]
    on_result: Callable[[Result], object]
    prometheus: "bool | CollectorRegistry"
    opentelemetry: "bool | TracerProvider"


class GuardOptions(HttpOptions, total=False):
    repeatable: bool
    contract: str
    event_id: str
    window: Time
    edits: bool
    former_user: Callable[..., object]
    former_scope: Callable[..., object]


# These options need a unit. The C engine would read a bare number as seconds or as milliseconds,
# and the application's code would not show which.
TIMES = "ttl", "lease", "wait", "timeout", "late", "linger", "retry_after", "window"
# The C engine does not know these options. They are checked in _prometheus.py and
# _opentelemetry.py.
LIBRARIES = "prometheus", "opentelemetry"


def _is_word(value: object) -> bool:
    return isinstance(value, str) and value.split() == [value]


def _takes_one_argument(function: Callable[..., object]) -> bool:
    try:
        # A decorator may pass further arguments, so ask the wrapper itself.
        signature = inspect.signature(
            function, follow_wrapped=False, annotation_format=Format.FORWARDREF
        )
    except ValueError:  # Some functions in C have no signature.
        return True
    try:
        signature.bind(None)
    except TypeError:
        return False
    return True


def _spell(name: str, value: object) -> str:
    if name == "answers":
        check_answers(value)
        return "on"
    if name in ("outcome", "on_result"):
        if not callable(value) or inspect.iscoroutinefunction(value):
            raise TypeError(f"idem: the option {name} must be a plain function, without async")
        if name == "outcome" and not _takes_one_argument(value):
            raise TypeError(
                "idem: the function of the option outcome gets one argument: write "
                "outcome(response), and read response.status, response.headers and response.body"
            )
        return "on"
    if isinstance(value, bool):
        return "on" if value else "off"
    if isinstance(value, datetime.timedelta):
        return f"{value // datetime.timedelta(milliseconds=1)}ms"
    if name in TIMES and isinstance(value, int | float) and value != 0:
        raise TypeError(f'idem: the option {name} needs a unit: write "{value}s", or a timedelta')
    if isinstance(value, str | int):
        return str(value)
    if isinstance(value, list | tuple | set | frozenset) and all(map(_is_word, value)):
        return " ".join(value)
    raise TypeError(
        f"idem: the option {name} cannot take this value of type {type(value).__name__}"
    )


def make_layer(options: Mapping[str, object], known: type) -> Fields:
    """Converts options to the C engine's text form. `known` is a TypedDict of the valid names."""
    names = list(known.__annotations__)
    for name in options.keys() - names:
        similar = difflib.get_close_matches(name, names, 1, 0.75)
        advice = (
            f'Did you mean "{similar[0]}"?' if similar else f"The options are {', '.join(names)}."
        )
        raise TypeError(f'idem: there is no option "{name}" here. {advice}')
    spelled = {
        name: _spell(name, value)
        for name, value in options.items()
        if value is not None and name not in LIBRARIES
    }
    spelled.pop("on_result", None)  # The C engine does not know this option.
    return [(name.encode(), value.encode()) for name, value in spelled.items()]
