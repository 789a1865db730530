"""The command "python -m idem_middleware".

It behaves like the commands for Node and Go, which tests/packages/test_commands.py checks.
"""

import base64
import codecs
import contextlib
import dataclasses
import importlib.metadata
import io
import json
import logging
import os
import re
import sys
from collections.abc import Callable, Sequence
from typing import Any

from . import _admin
from ._errors import IdemError
from ._rules import describe_record, join_name
from ._store import Store

NO, USAGE, STORE = 1, 2, 3
REFUSALS = "no-such-key", "changed", "running", "done", "encrypted", "not-final", "declined"
FILE_MAX = 512 * 1024 * 1024
DEFAULT_STORE = "$IDEM_STORE_URI, which keeps a password out of the command line"
HELP = f"""\
Commands of Idem: COMMAND [--store URI] [OPTION...]

  init [URI]     create PostgreSQL's schema, or check another store
    --role ROLE      let the application's role use it
    --print          only print the SQL
    --single-statement  with --print: one statement, for a migration tool
    --upgrade        upgrade an existing schema
  list [URI]     list keys
    --state STATE    running, done or in_doubt
    --status STATUS  only recorded responses with this status, such as 500 or 5xx
    --scope SCOPE    only this caller's keys
    --job NAME       only this job's keys
    --label WORD     only keys whose label has WORD
    --cause CAUSE    only doubts with this cause, such as threw
    --older TIME     only keys unchanged for TIME, such as 15m
    --json           one object in each line
  get KEY        show a key and its response
    --json
  resolve KEY    end a doubt, after you have checked what the work did
    --retry          the work had no effect, so let the next retry run
    --result FILE    record this JSON as a job's result
    --response FILE  record this JSON as a response: {{"status": 201, "headers": {{}}, "body": ...}}
    --etag ETAG      fail if the key has changed since "get" printed ETAG
    --replace        overwrite a recorded response
    --force          accept a response that is normally not replayed, such as a 503
    --yes            do not ask

KEY is an id from "list". To give the client's or the job's key instead, add --scope SCOPE or
--job NAME. Repeat --scope for a scope of several parts. --job NAME is --scope jobs --scope NAME.
For a job with the option step, which only Node has, also add --step STEP.
A FILE of "-" is standard input. Write "--" before a KEY that begins with "-".
The default store is {DEFAULT_STORE}.
Exit codes: 1 no such key or not changed, 2 wrong usage, 3 the store cannot be used.
"""
FILTERS = "state", "status", "label", "cause", "older"
VERDICTS = "retry", "result", "response"
OPTIONS = {
    "init": ("role", "print", "single-statement", "upgrade"),
    "list": ("scope", "job", *FILTERS, "json"),
    "get": ("scope", "job", "step", "json"),
    "resolve": ("scope", "job", "step", *VERDICTS, "etag", "replace", "force", "yes"),
}
FLAGS = "print", "single-statement", "upgrade", "json", "retry", "replace", "force", "yes"

type Reword = Callable[[str], str]


# ---- arguments ----


@dataclasses.dataclass
class Arguments:
    """In `options`, a flag has the value "true". No value is empty."""

    command: str
    key: str = ""
    scope: list[str] = dataclasses.field(default_factory=list)
    options: dict[str, str] = dataclasses.field(default_factory=dict)


def find_version() -> str:
    try:
        return importlib.metadata.version("idem-middleware")
    except importlib.metadata.PackageNotFoundError:
        return "unknown, because pip has not installed this copy"


def take_option(given: Arguments, word: str, rest: list[str]) -> None:
    """Refuses an empty value, because a script's unset variable must not drop a filter."""
    spelled, has_value, value = word.partition("=")
    name = "store" if spelled == "-s" else spelled.removeprefix("--")
    if name not in ("store", *OPTIONS[given.command]):
        # Hide a URI, because it may contain a password.
        raise ValueError(f"{given.command} has no option {re.sub('(?s):/.*', ':/...', spelled)}")
    if name in FLAGS:
        if has_value:
            raise ValueError(f"--{name} takes no value")
        given.options[name] = "true"
        return
    if not has_value and rest and not rest[0].startswith("--"):
        value = rest.pop(0)
    if not value:
        raise ValueError(f"--{name} needs a value")
    if name in given.options:
        raise ValueError(f"--{name} is given twice")
    if name == "scope":
        given.scope.append(value)
    else:
        given.options[name] = value


def take_operands(given: Arguments, operands: list[str]) -> None:
    options, takes_key = given.options, given.command in ("get", "resolve")
    if len(operands) > (takes_key or "store" not in options):
        raise ValueError("there are too many arguments")
    if operands and takes_key:
        given.key = operands[0]
    elif operands:
        options["store"] = operands[0]
    if "job" in options:
        if given.scope:
            raise ValueError("give either --scope or --job")
        given.scope = ["jobs", options["job"]]
    if "single-statement" in options and "print" not in options:
        raise ValueError("--single-statement needs --print")
    is_id = re.fullmatch("[0-9a-f]{64}", given.key) and "step" not in options
    if takes_key and not (given.key and (given.scope or is_id)):
        raise ValueError("give a key's id, or the key with --scope or --job")
    if given.command == "resolve" and len(options.keys() & VERDICTS) != 1:
        raise ValueError("give one of --retry, --result and --response")


def parse(words: Sequence[str]) -> Arguments:
    """Returns the command "help" or "version" if the words ask for those."""
    command, *rest = words or [""]
    if command in ("help", "--help", "-h", "--version"):
        return Arguments("version" if command == "--version" else "help")
    if command not in OPTIONS:
        raise ValueError(f"begin with one of the commands {', '.join(OPTIONS)}")
    given, operands = Arguments(command), []
    while rest and (word := rest.pop(0)) != "--":
        if word in ("--help", "-h"):
            return Arguments("help")
        if re.match("-[^0-9]", word):
            take_option(given, word, rest)
        else:
            operands.append(word)
    take_operands(given, operands + rest)
    return given


# ---- output ----


def write_utf8() -> None:
    """Overrides the locale's encoding, which may lack the characters of a key."""
    for stream in sys.stdout, sys.stderr:
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(encoding="utf-8", errors=stream.errors)


def make_printable(text: str) -> str:
    """Escapes control characters, line separators, and what sets the direction of text."""
    hidden = r"[\x00-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]"
    return re.sub(hidden, lambda match: f"\\u{ord(match[0]):04x}", text)


def format_json(value: object) -> str:
    return make_printable(json.dumps(value, separators=(",", ":"), ensure_ascii=False))


def format_key(key: dict[str, Any]) -> str:
    members = {
        **{name: value for name, value in key.items() if name != "response"},
        **key.get("response", {}),
    }
    return "\n".join(
        f"{name:15}{make_printable(value) if isinstance(value, str) else format_json(value)}"
        for name, value in members.items()
    )


def print_row(key_id: str, state: str, age: str, cause: str, sent: str, label: str) -> None:
    print(make_printable(f"{key_id:64}  {state:8}  {age:>8}  {cause:20}  {sent:20}  {label}"))


def complain(message: str) -> None:
    message = re.sub(r"\b(replace|force)=true", r"--\1", message.removeprefix("idem: "))
    print("idem:", "\n".join(map(make_printable, message.split("\n"))), file=sys.stderr)


# ---- input ----


def spell_scope(parts: list[str]) -> str | None:
    if len(parts) < 2:
        return parts[0] if parts else None
    return join_name("the scope", tuple(part.encode() for part in parts), True).decode()


def refuse_constant(name: str) -> None:
    raise ValueError(f"{name} is no JSON")


# Keeps numbers as they are written, so that none is rounded or refused for its length.
DECODER = json.JSONDecoder(parse_int=str, parse_float=str, parse_constant=refuse_constant)


def read_json(path: str) -> str:
    try:
        with contextlib.nullcontext(sys.stdin.buffer) if path == "-" else open(path, "rb") as file:
            data = file.read(FILE_MAX + 1)
    except OSError as error:
        raise ValueError(f"cannot read {path}: {str(error.strerror).lower()}") from None
    if len(data) > FILE_MAX:
        raise ValueError(f"{path} is larger than 512 MB")
    try:
        # PowerShell writes UTF-16.
        text = data.decode("utf-16" if data.startswith(codecs.BOM_UTF16_LE) else "utf-8-sig")
        DECODER.decode(text)
    except ValueError, RecursionError:
        raise ValueError(f"{path} is not JSON in UTF-8") from None
    return text.strip()


def split_json(text: str) -> list[str]:
    """Returns the items of a compact array, or the names and values of an object, each as JSON."""
    parts, start = [], 1
    while start < len(text) - 1:
        end = DECODER.raw_decode(text, start)[1]
        parts.append(text[start:end])
        start = end + 1
    return parts


def list_members(text: str) -> dict[str, str]:
    parts = split_json(text)
    return dict(zip(map(DECODER.decode, parts[::2]), parts[1::2], strict=True))


def list_pairs(headers: str) -> list[tuple[str, str]] | None:
    """Takes an object, the pairs that "get --json" prints, or null. Returns None for all else."""
    if headers == "null":
        return []
    if headers.startswith("{"):
        return list(list_members(headers).items())
    if not headers.startswith("["):
        return None
    pairs = [split_json(item) if item.startswith('["') else [] for item in split_json(headers)]
    if any(len(pair) != 2 for pair in pairs):
        return None
    return [(DECODER.decode(name), value) for name, value in pairs]


def read_response(path: str) -> tuple[int, list[tuple[str, str]], str]:
    """Keeps a JSON body as it is written, apart from the spaces between its values."""
    text = re.sub(r'("(?:[^"\\]++|\\.)*+")|\s+', r"\1", read_json(path))
    given = list_members(text) if text.startswith("{") else {}
    status, body = given.pop("status", ""), given.pop("body", None)
    pairs = list_pairs(given.pop("headers", "null"))
    if given or not re.fullmatch("[0-9]{3}", status) or pairs is None:
        raise ValueError(f'{path} must be like {{"status": 201, "headers": {{}}, "body": ...}}')
    headers = []
    for name, value in pairs:
        lines = DECODER.decode(value if value.startswith("[") else f"[{value}]")
        if not all(isinstance(line, str) for line in lines):
            raise ValueError(f"a header in {path} is not a string, a number or a list of those")
        headers += [(name, line) for line in lines]
    if body is None or (body == "null" and status == "204"):
        return int(status), headers, ""
    if body == "null":
        raise ValueError(
            f"the body null in {path} is ambiguous: "
            'omit it for no body, or write "null" and its Content-Type'
        )
    is_text = body.startswith('"')
    if all(name.lower() != "content-type" for name, _ in headers):
        media_type = "text/plain; charset=utf-8" if is_text else "application/json"
        headers.append(("Content-Type", media_type))
    return int(status), headers, DECODER.decode(body) if is_text else body


def read_record(options: dict[str, str]) -> dict[str, object] | None:
    if "retry" in options:
        return None
    status, headers, body = (
        (*describe_record(False), read_json(options["result"]))
        if "result" in options
        else read_response(options["response"])
    )
    return {
        "status": status,
        "headers": headers,
        "body_base64": base64.b64encode(body.encode()).decode(),
    }


def confirm(question: str) -> None:
    if not sys.stdin.isatty():
        raise ValueError("there is no terminal to ask on: add --yes")
    print(question, "[y/N] ", end="", file=sys.stderr, flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise IdemError("declined", "nothing was changed")


# ---- commands ----


def find_key(store: Store, given: Arguments) -> dict[str, Any]:
    if not given.scope:
        return dict(_admin.request(store, "GET", f"keys/{given.key}"))
    step = given.options.get("step")
    name = {"parts": [given.key, step]} if step else {"key": given.key}
    lookup = {"scope": spell_scope(given.scope), **name}
    return dict(_admin.request(store, "POST", "keys/lookup", body=lookup))


def list_keys(store: Store, given: Arguments) -> None:
    query = {name: given.options.get(name) for name in FILTERS}
    query["scope"] = spell_scope(given.scope)
    count = 0
    for count, key in enumerate(_admin.list_keys(store, query), 1):
        if "json" in given.options:
            print(format_json(key))
            continue
        if count == 1:
            print_row("ID", "STATE", "CHANGED", "CAUSE", "SENT", "LABEL")
        cause = f"{key.get('cause') or '-'} {key.get('error') or ''}"
        print_row(
            key["id"],
            key["state"],
            f"{round(key['age_ms'] / 1000)} s",
            cause,
            key.get("sent_at") or "-",
            key.get("label") or "",
        )
    if count == 0 and "json" not in given.options:
        print("idem: no keys were found", file=sys.stderr)


def show_key(store: Store, given: Arguments) -> None:
    key = find_key(store, given)
    print(format_json(key) if "json" in given.options else format_key(key))


def resolve_key(store: Store, given: Arguments) -> None:
    record, key = read_record(given.options), find_key(store, given)
    if "yes" not in given.options:
        question = "Record this for all retries?" if record else "Let the work run again?"
        confirm(f"{format_key(key)}\n\n{question}")
    query = {name: given.options.get(name) for name in ("replace", "force")}
    _admin.request(
        store,
        "PUT" if record else "DELETE",
        f"keys/{key['id']}",
        query,
        given.options.get("etag", key["etag"]),
        record,
    )
    print("recorded: retries get it" if record else "released: the next retry runs")


def refuse_eviction(store: Store, uri: str) -> None:
    values = {sample.name: sample.value for sample in _admin.read_samples(store)}
    may_evict = values.get("idempotency_store_eviction_risk") == 2
    if may_evict and not re.search("[?&]evicting=", uri):
        raise IdemError(
            "store-unavailable",
            "this Redis can evict keys, and their requests would run again: set its "
            "maxmemory-policy to noeviction; if you cannot, add evicting=refuse to the URI, or "
            "evicting=warn for a cache that is always full",
        )


def init(store: Store, uri: str, options: dict[str, str]) -> None:
    if store.route.values["store"] == "postgres":
        flags = (name in options for name in ("print", "upgrade", "single-statement"))
        print(_admin.make_schema(uri, options.get("role", ""), *flags), end="")
        return
    if options.keys() & OPTIONS["init"]:
        raise ValueError("--role, --print and --upgrade are for a postgres:// store")
    _admin.probe(store)
    refuse_eviction(store, uri)
    print("the store answers, and needs no schema")


def open_store(uri: str, may_create: bool) -> Store:
    if not uri:
        raise ValueError("name the store with --store URI, or in IDEM_STORE_URI")
    if uri.startswith("memory:") and not may_create:
        raise ValueError("only its own process can read a memory: store")
    directory = re.match("sqlite:([^?]+)", uri)
    if directory and not may_create and not os.path.exists(f"{directory[1]}/idem.sqlite3"):
        detail = f"there is no store in {directory[1]}, or you may not read it"
        raise IdemError("store-unavailable", detail)
    try:
        return Store(uri, {"local_store": "allow", "silence": ["memory-store"]}, has_census=False)
    except (ValueError, ImportError) as error:
        raise IdemError("store-unavailable", str(error)) from None


def run(given: Arguments, find_default: Callable[[], tuple[str, Reword]]) -> None:
    options = given.options
    uri, reword = (options["store"], str) if "store" in options else find_default()
    if not uri and "print" in options:
        uri = "postgres://"
    store = open_store(uri, may_create=given.command == "init")
    store.reword = lambda warning: make_printable(reword(warning))
    if given.command == "init":
        init(store, uri, options)
    else:
        {"list": list_keys, "get": show_key, "resolve": resolve_key}[given.command](store, given)


def read_variable() -> tuple[str, Reword]:
    return os.environ.get("IDEM_STORE_URI", ""), str


def execute(
    words: Sequence[str],
    default_store: str = DEFAULT_STORE,
    find_default: Callable[[], tuple[str, Reword]] = read_variable,
) -> int:
    """Runs a command, reports its error, and returns its exit code.

    If the words name no store, find_default returns its URI and its Store.reword. default_store
    describes that store in the help.
    """
    try:
        given = parse(words)
    except ValueError as error:
        complain(f"{error}\nAdd --help to see the commands and their options.")
        return USAGE
    try:
        if given.command == "help":
            print(HELP.replace(DEFAULT_STORE, default_store), end="")
        elif given.command == "version":
            print(find_version())
        else:
            run(given, find_default)
        sys.stdout.flush()
    except IdemError as error:
        complain(error.args[1])
        return NO if error.code in REFUSALS else USAGE if error.code == "invalid" else STORE
    except (TypeError, ValueError, ImportError) as error:
        complain(str(error))
        return STORE if isinstance(error, ImportError) else USAGE
    except OSError as error:
        # Redirect stdout, because Python flushes it again at exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        if not isinstance(error, BrokenPipeError):
            complain(str(error))
            return STORE
    except KeyboardInterrupt:
        return 130
    return 0


def main() -> int:
    write_utf8()
    logging.basicConfig(format="%(message)s")
    return execute(sys.argv[1:])


if __name__ == "__main__":
    sys.exit(main())
