"""The blocks of operate/doubts.md, from the OpenAPI file."""
import json
import re
from collections.abc import Iterator
from typing import Any

from markup import bullets, code, codes, from_plain, paragraphs, sentence, table
from source_text import read

Json = dict[str, Any]
ERROR_CODE = re.compile(r"\b[a-z-]+(?=:)|\b[a-z]+(?:-[a-z]+)+\b")


def resolve(api: Json, item: Json) -> Json:
    if "$ref" not in item:
        return item
    *_, kind, name = item["$ref"].split("/")
    return api["components"][kind][name]


def describe_type(schema: Json) -> str:
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        return f"[{name}](#{name.lower()})"
    if "enum" in schema:
        return codes(schema["enum"])
    words = [f"array of {describe_type(schema['items'])}" if schema["type"] == "array" else schema["type"]]
    if schema.get("format") == "date-time":
        words.append("a date")
    for low, high, unit in (("minimum", "maximum", ""), ("minItems", "maxItems", " items")):
        if low in schema and high in schema:
            words.append(f"{schema[low]} to {schema[high]}{unit}")
    if "default" in schema:
        words.append(f"default {code(json.dumps(schema['default']))}")
    return ", ".join(words)


def describe_body(message: Json, start: str) -> str:
    return "".join(f"{start} a JSON {describe_type(body['schema'])}{' object' * ('$ref' in body['schema'])}." for body in message.get("content", {}).values())


def describe_item(name: str, facts: list[str], is_required: bool, meaning: str) -> str:
    return f"**{code(name)}** ({'; '.join(facts + ['required'] * is_required)})" + (f": {from_plain(meaning)}" if meaning else "")


def describe_route(api: Json, route: Json, inherited: list[Json], described: list[Json]) -> Iterator[str]:
    """Only names a parameter that an earlier route has described."""
    yield " ".join(filter(None, [sentence(route["summary"]), route.get("description"), describe_body(route.get("requestBody", {}), "Send")]))
    parameters = [resolve(api, each) for each in inherited + route.get("parameters", [])]
    known = [each["name"] for each in parameters if each in described]
    yield bullets(describe_item(each["name"], [each["in"], describe_type(each["schema"])], each.get("required", False), each["description"])
                  for each in parameters if each not in described)
    yield f"This route also takes {codes(known)}." if known else ""
    described += parameters
    for status, response in route["responses"].items():
        if status < "400":
            response = resolve(api, response)
            yield describe_body(response, f"It answers {status} with") or f"It answers {status}. {response['description']}"


def describe_object(schema: Json) -> str:
    if schema["type"] == "array":
        return str(schema["description"])
    members = (describe_item(name, [describe_type(member)], name in schema.get("required", []), member.get("description", ""))
               for name, member in schema["properties"].items())
    return paragraphs(schema["description"], bullets(members))


def read_api() -> tuple[Json, list[tuple[str, str, Json]]]:
    """Returns the OpenAPI document, and the path, the method and the description of each route."""
    api = json.loads(read("packaging/admin-openapi.json"))
    return api, [(path, method, route) for path, methods in api["paths"].items() for method, route in methods.items() if method != "parameters"]


def list_errors() -> list[tuple[str, str]]:
    """Returns each status with a text that names its codes."""
    api, routes = read_api()
    return sorted({(status, resolve(api, each)["description"]) for *_, route in routes for status, each in route["responses"].items() if status >= "400"})


def blocks() -> dict[str, str]:
    api, routes = read_api()
    entries = []
    described: list[Json] = []
    for path, method, route in routes:
        entries += [f"### {method.upper()} {code(path)}", *describe_route(api, route, api["paths"][path].get("parameters", []), described)]
    return {
        "routes": paragraphs(*entries),
        "errors": table(["status", "code and meaning"], ([status, from_plain(ERROR_CODE.sub(r"`\g<0>`", text))] for status, text in list_errors())),
        "objects": paragraphs(*(f"### {name}\n\n{describe_object(schema)}" for name, schema in api["components"]["schemas"].items())),
    }
