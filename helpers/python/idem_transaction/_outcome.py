"""Decides whether a response below 500 is rolled back. src/http/rollback.h describes the header with the route's rules."""
import functools
import hashlib
import json
import re
from collections.abc import Callable
from typing import Any
from urllib.parse import unquote

from ._database import CLAIM_HEADER

OUTCOME_HEADER = "Idempotency-Outcome"
ROLLBACK_HEADER = "Idempotency-Rollback"
ROLLED_BACK = ("not-executed", "refused")
LOCATION = re.compile(r"(?:(?:https?:)?//([^/:?#]*)[^/?#]*|(?=/))([^?#]*)\??([^#]*)", re.I)
ABSENT = object()


def rolls_back(request_headers: Any, status: int, headers: Any, body: bytes, has_written: Callable[[], bool]) -> bool:
    """Tells whether the work must be rolled back although the response's status is below 500.

    The response's Idempotency-Outcome header is checked first, and then the route's rules. If a rule decides, its
    outcome is added to headers.
    """
    if status >= 500:
        return False
    stated = headers.get(OUTCOME_HEADER, "").strip().lower()
    if stated == "executed" or stated in ROLLED_BACK or (stated == "unknown" and status < 300):
        return stated in ROLLED_BACK
    answer = _Answer(request_headers, status, headers, body)
    outcome = answer.judge()
    if answer.leads_to_login and has_written():  # A sign-up, for example, writes and then redirects to the login page.
        headers[OUTCOME_HEADER] = "executed"
        return False
    if outcome in ROLLED_BACK:
        headers.setdefault(OUTCOME_HEADER, outcome)
    return outcome in ROLLED_BACK


class _Answer:
    def __init__(self, request_headers: Any, status: int, headers: Any, body: bytes) -> None:
        self.request_headers, self.status, self.headers, self.body = request_headers, status, headers, body
        self.leads_to_login = False

    def judge(self) -> str | None:
        """Returns the outcome of the first rule that matches. An unknown condition ends the search."""
        claim = self.request_headers.get(CLAIM_HEADER)
        digest, *rules = self.request_headers.get(ROLLBACK_HEADER, "").split(",")
        # An older gateway passes on a client's Idempotency-Rollback header. So trust the rules only if they begin with
        # the claim's hash, which no client can know.
        if not claim or digest != hashlib.sha256(claim.encode()).hexdigest():
            return None
        for rule in rules:
            outcome, *conditions = rule.split()
            for condition in conditions:
                holds = self._holds(*map(unquote, condition.split(":")))
                if holds is None:
                    return None
                if not holds:
                    break
            else:
                return str(outcome)
        return None

    def _holds(self, name: str, *arguments: str) -> bool | None:
        if name == "status":
            return int(arguments[0]) <= self.status <= int(arguments[1])
        if name == "login":
            self.leads_to_login = self._leads_to(*arguments)
            return self.leads_to_login
        if name == "text":
            return self.body.strip(b" \t\r\n") == arguments[0].encode()
        if name not in ("equals", "present", "absent", "truthy", "string"):
            return None
        if not isinstance(self._json, dict | list):
            return False
        value = self._find(arguments[1:] if name == "equals" else arguments)
        if value is ABSENT or name == "absent":
            return value is ABSENT and name == "absent"
        if name == "equals":
            return not isinstance(value, dict | list) and arguments[0] == (value if isinstance(value, str) else json.dumps(value))
        if name == "truthy":
            return isinstance(value, dict | list) or bool(value)
        return value is not None if name == "present" else isinstance(value, str) and value != ""

    def _leads_to(self, host: str, path: str, parameter: str) -> bool:
        location = LOCATION.match(self.headers.get("Location", ""))
        if not location:
            return False
        target = (location[1] or "").lower()
        if target == self.request_headers.get("Host", "").split(":")[0].lower():
            target = ""
        return target == host.lower() and location[2].strip("/") == path and f"&{parameter}" in f"&{location[3]}"

    @functools.cached_property
    def _json(self) -> Any:
        try:
            return json.loads(self.body.decode())
        except (ValueError, RecursionError):
            return None

    def _find(self, names: tuple[str, ...]) -> Any:
        value = self._json
        for name in names:
            if isinstance(value, list):
                value = {str(index): element for index, element in enumerate(value)}
            value = value.get(name, ABSENT) if isinstance(value, dict) else ABSENT
        return value
