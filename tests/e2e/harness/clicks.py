"""Forms, as a browser sends them to a tally."""
import uuid

from .client import Response, request
from .outcomes import describe

RAN, REPLAYED = "200", "200 replayed"
# The cookies of two browsers that have made an earlier write at a gateway.
VISITOR = "idem_visitor=" + "a" * 15
ALICE, BOB = f"sessionid=alice-0123456789abcdef; {VISITOR}", f"sessionid=bob-0123456789abcdef; idem_visitor={'b' * 15}"
RENEWED = "sessionid=alice-fedcba9876543210"
RENEWING = f"/a?h=Set-Cookie:{RENEWED}%3BHttpOnly"
BROWSER = {"User_Agent": "Mozilla/5.0", "Sec_Fetch_Site": "same-origin"}


def post(gateway, target="/a", body=b"n=1", cookie=ALICE, key=None, method="POST", **headers):
    fields = {"Content_Type": "application/x-www-form-urlencoded", "Cookie": cookie, **headers}
    return request(gateway, target, key, method=method, body=body,
                   headers=[(name.replace("_", "-"), value) for name, value in fields.items() if value])


def send(*what, **more):
    return describe(post(*what, **more))


def make_form(key: str, fields: str = "n=1") -> bytes:
    return f"idempotency_key={key}&{fields}".encode()


class Person:
    """A browser that keeps its cookies. By default it begins with a session of its own."""

    def __init__(self, site: object, cookies: dict[str, str] | None = None, **headers: str | None) -> None:
        self.site, self.headers = site, {**BROWSER, **headers}
        self.cookies = {"sessionid": uuid.uuid4().hex} if cookies is None else dict(cookies)

    def post(self, target: str = "/a", body: bytes | None = b"n=1", **more: str | None) -> Response:
        cookie = "; ".join(f"{name}={value}" for name, value in self.cookies.items())
        response = post(self.site, target, body, cookie, **{**self.headers, **more})
        for line in response.all("Set-Cookie"):
            name, _, value = line.partition(";")[0].partition("=")
            self.cookies[name] = value
            if not value:
                del self.cookies[name]
        return response

    def send(self, target: str = "/a", body: bytes | None = b"n=1", **more: str | None) -> str:
        return describe(self.post(target, body, **more))

    def fill_cart(self) -> "Person":
        """Makes a write on an unguarded path, to which a gateway answers with its cookie."""
        self.post("/cart")
        return self


def answer_whoami(tally) -> None:
    """Lets the tally's /whoami name the user in X-Account: the value of Authorization, or else that of the cookie "login"."""
    answer = tally._answer

    def answer_any(connection, sent, number):
        if sent.path == "/whoami":
            cookies = dict(pair.split("=", 1) for line in sent.header("Cookie") for pair in line.split("; "))
            user = next(iter(sent.header("Authorization")), cookies.get("login"))
            sent.query = {"h": [f"X-Account:{user}"]} if user else {"status": ["401"]}
        return answer(connection, sent, number)

    tally._answer = answer_any
