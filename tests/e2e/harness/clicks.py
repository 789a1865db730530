"""Forms, as a browser sends them to a tally."""
from .client import request
from .outcomes import describe

RAN, REPLAYED = "200", "200 replayed"
ALICE, BOB = "sessionid=alice-0123456789abcdef", "sessionid=bob-0123456789abcdef"
RENEWED = "sessionid=alice-fedcba9876543210"
RENEWING = f"/a?h=Set-Cookie:{RENEWED}%3BHttpOnly"


def post(gateway, target="/a", body=b"n=1", cookie=ALICE, key=None, method="POST", **headers):
    fields = {"Content_Type": "application/x-www-form-urlencoded", "Cookie": cookie, **headers}
    return request(gateway, target, key, method=method, body=body,
                   headers=[(name.replace("_", "-"), value) for name, value in fields.items() if value])


def send(*what, **more):
    return describe(post(*what, **more))
