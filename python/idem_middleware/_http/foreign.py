"""Recognizes a status that comes from another API.

Its 401 or 429 does not prove that our handler has done nothing.
"""


def _find_status(error: BaseException) -> object:
    if type(error).__module__.startswith("werkzeug."):  # abort() can carry our own response.
        return None
    # requests, HTTPX, and the clients that build on them
    response = getattr(error, "response", None)
    if isinstance(response, dict):  # boto
        metadata = response.get("ResponseMetadata")
        return metadata.get("HTTPStatusCode") if isinstance(metadata, dict) else None
    if response is not None:
        return getattr(response, "status_code", None)
    # aiohttp, urllib, Twilio
    if hasattr(error, "request_info") or hasattr(error, "url") or hasattr(error, "uri"):
        return getattr(error, "status", None)
    return getattr(error, "http_status", None)  # Stripe


def has_foreign_status(error: BaseException | None, status: int) -> bool:
    """Looks at the error and at those behind it.

    These are its causes, those that were being handled when it was raised, and the members of
    groups.
    """
    seen, pending = set(), [error]
    while pending:
        error = pending.pop()
        if not isinstance(error, BaseException) or id(error) in seen:
            continue
        if _find_status(error) == status:
            return True
        seen.add(id(error))
        # Before Python 3.11, an ExceptionGroup comes from a library.
        members = getattr(error, "exceptions", ())
        pending += [
            error.__cause__,
            error.__context__,
            *(members if isinstance(members, tuple) else ()),
        ]
    return False
