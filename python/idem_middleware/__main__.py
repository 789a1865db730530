"""The command "python -m idem_middleware"."""

import argparse
import base64
import contextlib
import importlib.metadata
import json
import logging
import os
import re
import sys
from collections.abc import Callable
from typing import Any, NoReturn

from . import _admin
from ._errors import IdemError
from ._rules import describe_record, join_name
from ._store import Store

NO, USAGE, STORE = 1, 2, 3
REFUSALS = "no-such-key", "changed", "running", "done", "encrypted", "not-final", "declined"
FILE_MAX = 512 * 1024 * 1024
DEFAULT_STORE = "$IDEM_STORE_URI, which keeps a password out of the command line"
EXIT_CODES = "Exit codes: 1 no such key or not changed, 2 wrong usage, 3 the store cannot be used."


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        """Hides URIs in the message, because a misplaced one may contain a password."""
        super().error(re.sub(r"(\w:/)[^\s']+", r"\1...", message))


def find_version() -> str:
    try:
        return importlib.metadata.version("idem-middleware")
    except importlib.metadata.PackageNotFoundError:
        return "unknown, because pip has not installed this copy"


def make_parser(
    program: str = "python -m idem_middleware", default_store: str = DEFAULT_STORE
) -> argparse.ArgumentParser:
    epilog = f"The default store is {default_store}. {EXIT_CODES}"
    parser = Parser(
        program,
        description="Prepares a store, and shows and resolves its keys.",
        epilog=epilog,
    )
    parser.add_argument("--version", action="version", version=find_version())
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")

    def add_command(name: str, summary: str, *, takes_key: bool) -> argparse.ArgumentParser:
        command = commands.add_parser(
            name, help=summary, description=summary, epilog=epilog, allow_abbrev=False
        )
        if takes_key:
            command.add_argument("key", metavar="KEY", help="an id, or a key with --scope or --job")
        else:
            command.add_argument("uri", metavar="URI", nargs="?", help="the store")
        command.add_argument("-s", "--store", metavar="URI", help="the store")
        if name != "init":
            owner = command.add_mutually_exclusive_group()
            owner.add_argument(
                "--scope",
                action="append",
                help="the user or scope; repeat it for one of several parts",
            )
            owner.add_argument("--job", metavar="NAME", help="the name of a job or a task")
        return command

    init = add_command(
        "init", "create PostgreSQL's schema, or check another store", takes_key=False
    )
    init.add_argument("--role", default="", help="let the application's role use it")
    init.add_argument("--print", action="store_true", help="only print the SQL")
    init.add_argument(
        "--single-statement",
        action="store_true",
        help="with --print: one statement, for a migration tool",
    )
    init.add_argument("--upgrade", action="store_true", help="upgrade an existing schema")

    listing = add_command("list", "list keys", takes_key=False)
    listing.add_argument("--state", choices=["running", "done", "in_doubt"])
    listing.add_argument(
        "--status", help="only recorded responses with this status, such as 500 or 5xx"
    )
    listing.add_argument("--label", metavar="WORD", help="only keys whose label has it")
    listing.add_argument("--cause", help="only doubts with this cause, such as threw")
    listing.add_argument(
        "--older", metavar="TIME", help="only keys that have not changed for so long, such as 15m"
    )
    listing.add_argument("--json", action="store_true", help="one object in each line")

    add_command("get", "show a key and its response", takes_key=True).add_argument(
        "--json", action="store_true"
    )

    resolve = add_command(
        "resolve", "end a doubt, after you have checked what the work did", takes_key=True
    )
    verdict = resolve.add_mutually_exclusive_group(required=True)
    verdict.add_argument(
        "--retry", action="store_true", help="the work had no effect, so let the next retry run"
    )
    verdict.add_argument(
        "--result",
        metavar="FILE",
        help='record this JSON as a job\'s result; "-" is standard input',
    )
    verdict.add_argument(
        "--response",
        metavar="FILE",
        help='record this JSON as a response: {"status": 201, "headers": {}, "body": ...}',
    )
    resolve.add_argument("--etag", help='fail if the key has changed since "get" printed ETAG')
    resolve.add_argument("--replace", action="store_true", help="overwrite a recorded response")
    resolve.add_argument(
        "--force",
        action="store_true",
        help="accept a response that is normally not replayed, such as a 503",
    )
    resolve.add_argument("--yes", action="store_true", help="do not ask")
    return parser


# ---- output ----


def make_printable(text: str) -> str:
    """Escapes control characters, line separators, and what sets the direction of text."""
    hidden = r"[\x00-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]"
    return re.sub(hidden, lambda match: f"\\u{ord(match[0]):04x}", text)


def format_key(key: dict[str, Any]) -> str:
    members = {
        **{name: value for name, value in key.items() if name != "response"},
        **key.get("response", {}),
    }
    return "\n".join(
        f"{name:15}{make_printable(value if isinstance(value, str) else json.dumps(value))}"
        for name, value in members.items()
    )


def print_row(key_id: str, state: str, age: str, cause: str, sent: str, label: str) -> None:
    print(make_printable(f"{key_id:64}  {state:8}  {age:>8}  {cause:20}  {sent:20}  {label}"))


# ---- input ----


def spell_scope(given: argparse.Namespace) -> str | None:
    parts = ["jobs", given.job] if given.job is not None else given.scope
    if parts is None:
        return None
    if not all(parts):
        raise ValueError("the scope is empty, or has an empty part")
    return (
        str(parts[0])
        if len(parts) == 1
        else join_name("the scope", tuple(part.encode() for part in parts), True).decode()
    )


def refuse_constant(name: str) -> None:
    raise ValueError(f"{name} is no JSON")


def read_json(path: str) -> tuple[str, Any]:
    """Returns the text and its value."""
    try:
        with contextlib.nullcontext(sys.stdin.buffer) if path == "-" else open(path, "rb") as file:
            data = file.read(FILE_MAX + 1)
    except OSError as error:
        raise ValueError(f"cannot read {path}: {error.strerror}") from None
    if len(data) > FILE_MAX:
        raise ValueError(f"{path} is larger than 512 MB")
    try:
        text = data.decode(json.detect_encoding(data))  # PowerShell writes UTF-16.
        return text.strip(), json.loads(text, parse_constant=refuse_constant)
    except ValueError, RecursionError:
        raise ValueError(f"{path} is not JSON") from None


def read_response(path: str) -> tuple[int, list[tuple[str, str]], str]:
    _, given = read_json(path)
    if (
        not isinstance(given, dict)
        or not given.keys() <= {"status", "headers", "body"}
        or not isinstance(given.get("status"), int)
    ):
        raise ValueError(f'{path} must be like {{"status": 201, "headers": {{}}, "body": ...}}')
    body, named = given.get("body"), given.get("headers", {})
    if not isinstance(named, dict):
        raise ValueError(f'the "headers" of {path} must be an object')
    headers = [
        (name, str(line))
        for name, value in named.items()
        for line in (value if isinstance(value, list) else [value])
    ]
    if body is not None and "content-type" not in map(str.lower, named):
        headers.append(
            (
                "Content-Type",
                "text/plain; charset=utf-8" if isinstance(body, str) else "application/json",
            )
        )
    if body is None or isinstance(body, str):
        return given["status"], headers, body or ""
    return given["status"], headers, json.dumps(body, separators=(",", ":"), ensure_ascii=False)


def read_record(given: argparse.Namespace) -> dict[str, object] | None:
    if given.retry:
        return None
    status, headers, body = (
        (*describe_record(False), read_json(given.result)[0])
        if given.response is None
        else read_response(given.response)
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


def find_key(store: Store, given: argparse.Namespace) -> dict[str, Any]:
    scope = spell_scope(given)
    if scope is None and not re.fullmatch("[0-9a-f]{64}", given.key):
        raise ValueError("give a key's id, or the key with --scope or --job")
    if scope is None:
        return dict(_admin.request(store, "GET", f"keys/{given.key}"))
    return dict(
        _admin.request(store, "POST", "keys/lookup", body={"scope": scope, "key": given.key})
    )


def list_keys(store: Store, given: argparse.Namespace) -> None:
    query = {
        "state": given.state,
        "status": given.status,
        "scope": spell_scope(given),
        "label": given.label,
        "cause": given.cause,
        "older": given.older,
    }
    count = 0
    for count, key in enumerate(_admin.list_keys(store, query), 1):
        if given.json:
            print(json.dumps(key))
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
    if count == 0 and not given.json:
        print("idem: no keys were found", file=sys.stderr)


def show_key(store: Store, given: argparse.Namespace) -> None:
    key = find_key(store, given)
    print(json.dumps(key) if given.json else format_key(key))


def resolve_key(store: Store, given: argparse.Namespace) -> None:
    record, key = read_record(given), find_key(store, given)
    if not given.yes:
        question = "Record this for all retries?" if record else "Let the work run again?"
        confirm(f"{format_key(key)}\n\n{question}")
    query = {name: "true" for name in ("replace", "force") if getattr(given, name)}
    _admin.request(
        store,
        "PUT" if record else "DELETE",
        f"keys/{key['id']}",
        query,
        given.etag or key["etag"],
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


def init(store: Store, uri: str, given: argparse.Namespace) -> None:
    if given.single_statement and not given.print:
        raise ValueError("--single-statement needs --print")
    if store.route.values["store"] == "postgres":
        report = _admin.make_schema(
            uri, given.role, given.print, given.upgrade, given.single_statement
        )
        print(report, end="")
        return
    if given.role or given.print or given.upgrade:
        raise ValueError("--role, --print and --upgrade are for a postgres:// store")
    _admin.probe(store)
    refuse_eviction(store, uri)
    print("the store answers, and needs no schema")


def run(given: argparse.Namespace, reword: Callable[[str], str] | None = None) -> None:
    uri = (
        given.store
        or getattr(given, "uri", None)
        or os.environ.get("IDEM_STORE_URI")
        or ("postgres://" if getattr(given, "print", False) else "")
    )
    if not uri:
        raise ValueError("name the store with --store URI, or in IDEM_STORE_URI")
    if uri.startswith("memory:"):
        raise ValueError("only its own process can read a memory: store")
    store = Store(uri, {}, has_census=False)
    if store.route.values["store"] == "sqlite" and given.command != "init":
        directory = uri.removeprefix("sqlite:").partition("?")[0]
        if not os.path.exists(f"{directory}/idem.sqlite3"):
            detail = f"there is no store in {directory}, or you may not read it"
            raise IdemError("store-unavailable", detail)
    if reword:
        store.reword = reword
    if given.command == "init":
        init(store, uri, given)
    else:
        {"list": list_keys, "get": show_key, "resolve": resolve_key}[given.command](store, given)


def complain(message: str) -> None:
    print(
        "idem:",
        re.sub(r"\b(replace|force)=true", r"--\1", message.removeprefix("idem: ")),
        file=sys.stderr,
    )


def execute(given: argparse.Namespace, reword: Callable[[str], str] | None = None) -> int:
    """Runs a command, reports its error, and returns its exit code."""
    try:
        run(given, reword)
        sys.stdout.flush()
    except IdemError as error:
        complain(error.args[1])
        return NO if error.code in REFUSALS else USAGE if error.code == "invalid" else STORE
    except (TypeError, ValueError, ImportError) as error:
        complain(str(error))
        return STORE if isinstance(error, ImportError) else USAGE
    except BrokenPipeError:
        # Redirect stdout, because Python flushes it again at exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
    except KeyboardInterrupt:
        return 130
    return 0


def main() -> int:
    logging.basicConfig(format="%(message)s")
    return execute(make_parser().parse_args())


if __name__ == "__main__":
    sys.exit(main())
