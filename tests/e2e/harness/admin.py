"""A client of the admin API, which checks each exchange against the OpenAPI file."""
import datetime
import functools
import json
import operator
import pathlib
import re
import urllib.parse

from .client import request
from .gateway import ROOT

TOKEN = "0f6c2a51-admin-token-7d94"
OPENAPI = json.loads(pathlib.Path(ROOT, "packaging/admin-openapi.json").read_text("utf-8"))
TYPES = {"object": dict, "array": list, "string": str, "integer": int, "boolean": bool}


def follow(node):
    return functools.reduce(operator.getitem, node["$ref"].split("/")[1:], OPENAPI) if "$ref" in node else node


def check_value(value, schema):
    """Every member must be documented."""
    schema = follow(schema)
    if value is None and schema.get("nullable"):
        return
    assert type(value) is TYPES[schema["type"]] and value in schema.get("enum", [value]), (value, schema)
    assert "pattern" not in schema or re.search(schema["pattern"], value)
    assert schema.get("format") != "date-time" or datetime.datetime.fromisoformat(value).tzinfo
    if "items" in schema:
        assert schema.get("minItems", 0) <= len(value) <= schema.get("maxItems", len(value))
        for item in value:
            check_value(item, schema["items"])
    if "properties" in schema:
        assert set(schema.get("required", [])) <= set(value)
        for name, member in value.items():
            check_value(member, schema["properties"][name])


def check_exchange(method, target, headers, sent, answer):
    path, _, query = f"/{target}".partition("?")
    operation = OPENAPI["paths"].get(path, OPENAPI["paths"]["/keys/{id}"])[method.lower()]
    documented = follow(operation["responses"][str(answer.status)])
    if "content" in documented:
        check_value(answer.json, documented["content"][answer.get("Content-Type")]["schema"])
        assert answer.json.get("code", "") in documented["description"]
    if "headers" in documented:
        assert answer.get("ETag") == answer.json["etag"]
    if answer.status < 300:
        assert {*headers, *urllib.parse.parse_qs(query)} <= {follow(each)["name"] for each in operation.get("parameters", [])}
        if isinstance(sent, dict):
            check_value(sent, operation["requestBody"]["content"]["application/json"]["schema"])


def admin_location(directory, extra=""):
    (directory / "token").write_text(TOKEN + "\n")
    return f"location /admin/ {{ idempotency_admin keys token_file={directory}/token; {extra} }}"


class Admin:
    def __init__(self, gateway, prefix="/admin/"):
        self.gateway, self.prefix = gateway, prefix

    def __call__(self, method, target, body=None, headers=(), token=TOKEN, **more):
        """The answer also has .json, and .result: a problem's code, or else the status."""
        headers = dict(headers)
        answer = request(self.gateway, self.prefix + target, method=method, body=json.dumps(body).encode() if isinstance(body, dict) else body,
                         headers=[*headers.items(), *([("Authorization", f"Bearer {token}")] if token is not None else [])], **more)
        answer.json = json.loads(answer.body) if "json" in (answer.get("Content-Type") or "") else {}
        answer.result = answer.json.get("code", answer.status)
        check_exchange(method, target, headers, body, answer)
        return answer

    def find(self, key, **name):
        return self("POST", "keys/lookup", {"key": key, **name}).json

    def pages(self, **query):
        while query.get("cursor", "first"):
            page = self("GET", "keys?" + urllib.parse.urlencode(query)).json
            yield page["keys"]
            query["cursor"] = page["next"]

    def list(self, **query):
        return list({key["id"]: key for page in self.pages(**query) for key in page}.values())

    def record(self, key, response, query="", headers=(), **more):
        return self("PUT", f"keys/{key['id']}{query}", response, {"If-Match": key["etag"], **dict(headers)}, **more)

    def release(self, key, query="", headers=(), **more):
        return self("DELETE", f"keys/{key['id']}{query}", None, {"If-Match": key["etag"], **dict(headers)}, **more)
