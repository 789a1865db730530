"""Adds the key's header and Idem's errors to the OpenAPI description of decorated write routes."""

import copy
from typing import Any, Final

from .._advice import advising
from .._route import Route
from .._starlette.routes import is_of_fastapi, list_apps, list_guards, list_routes
from .._store import Store

KEY_DESCRIPTION: Final = (
    "A new random value for each operation, such as a UUID. Repeat it in every retry."
)

_TASK: Final = "add the key to OpenAPI"
_ERRORS: Final = {
    "400": "The idempotency key is missing or invalid, or the caller is not known.",
    "409": "The first request with this key is still running, or its response is not available.",
    "422": "This key was used for a different request.",
    "503": "Idempotency cannot be guaranteed at the moment. Retry with the same key.",
}
_IN_PROGRESS: Final = "The first request with this key is still running."
_PROBLEM_NAME: Final = "IdempotencyProblem"
_PROBLEM: Final = {
    "title": _PROBLEM_NAME,
    "type": "object",
    "required": ["code", "status", "title"],
    "properties": {
        "code": {
            "type": "string",
            "description": "Names the error for programs, such as key-reused or in-progress.",
        },
        "status": {"type": "integer"},
        "title": {"type": "string"},
        "detail": {"type": "string"},
        "type": {"type": "string"},
    },
}


def extend_openapi(app: Any, store: Store) -> None:
    """Wraps openapi() of an application and of the applications that it mounts.

    If openapi() is wrapped twice, the inner wrapper's additions take precedence.
    """
    with advising(store.route, _TASK):
        for each in list_apps(app):
            if hasattr(each, "openapi"):
                _wrap_openapi(each, store)


def _wrap_openapi(app: Any, store: Store) -> None:
    make_document = app.openapi

    def openapi(*args: Any, **kwargs: Any) -> Any:
        document = make_document(*args, **kwargs)
        with advising(store.route, _TASK):
            for route in filter(is_of_fastapi, list_routes(app)):
                for guard in list_guards(route.dependant):
                    settings = guard.find_route(store, has_transaction=False)
                    _describe_route(document, route, settings, guard.reads_key_header)
        return document

    app.openapi = openapi


def _describe_route(document: Any, route: Any, settings: Route, reads_key_header: bool) -> None:
    # Skip a route with a contract, because the contract defines other keys and errors.
    if settings.has_contract or not route.include_in_schema:
        return
    operations = document.get("paths", {}).get(route.path_format, {})
    for method in route.methods & settings.methods.keys():
        if operation := operations.get(method.lower()):
            if reads_key_header:
                is_required = (
                    settings.values["required"] == "on" and not settings.methods[method].is_optional
                )
                _add_key(operation.setdefault("parameters", []), is_required)
            _add_errors(operation.setdefault("responses", {}), settings)
            document.setdefault("components", {}).setdefault("schemas", {}).setdefault(
                _PROBLEM_NAME, copy.deepcopy(_PROBLEM)
            )


def _add_key(parameters: list[Any], is_required: bool) -> None:
    for parameter in parameters:
        if parameter.get("in") == "header" and parameter["name"].lower() == "idempotency-key":
            # A different description means that the endpoint has declared this header itself.
            if parameter.get("description") != KEY_DESCRIPTION:
                parameter["required"] = parameter.get("required") or is_required
            return
    parameters.append(
        {
            "name": "Idempotency-Key",
            "in": "header",
            "required": is_required,
            "description": KEY_DESCRIPTION,
            "schema": {"type": "string"},
        }
    )


def _add_errors(responses: Any, settings: Route) -> None:
    errors = {settings.values["conflict_status"]: _IN_PROGRESS} | _ERRORS
    for status, description in sorted(errors.items()):
        content = responses.setdefault(status, {"description": description}).setdefault(
            "content", {}
        )
        content.setdefault(
            "application/problem+json",
            {"schema": {"$ref": f"#/components/schemas/{_PROBLEM_NAME}"}},
        )
