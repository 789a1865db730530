"""The languages whose packages play the hosts' table, in library/test_hosts.py. application.py says what each needs."""
import dataclasses

from .go_service import GoService
from .node import SWEEP_FORMS, NodeService
from .python_service import FORMS as PYTHON_FORMS, PythonService


@dataclasses.dataclass
class Language:
    application: type
    forms: list  # the sweep runs each over every store
    first: dict  # by store, those that the release check runs


WITH_LMDB = ["express4", "express5", "route", "fastify", "fetch", "hono", "koa", *SWEEP_FORMS]  # Node's addon
LANGUAGES = {
    "node": Language(NodeService, [*WITH_LMDB, "wasm"],
                     {"memory": ["express4", "wasm", "fetch", "hono", "koa"], "lmdb": ["fastify"], "redis": ["route", "wasm"], "postgres": ["express5", "wasm"]}),
    "python": Language(PythonService, PYTHON_FORMS,
                       {"redis": ["fastapi-decorator", "django-oldest", "flask"], "postgres": ["fastapi-oldest", "django-asgi", "flask-oldest"]}),
    "go": Language(GoService, ["go"], {"redis": ["go"], "postgres": ["go"]}),
}


def find_language(form):
    return next(name for name, language in LANGUAGES.items() if form in language.forms)


def list_forms(store):
    """Returns the forms that the release check runs over this store, and those that are left for the sweep."""
    first = [form for language in LANGUAGES.values() for form in language.first.get(store, ())]
    others = [form for language in LANGUAGES.values() for form in language.forms if form not in first]
    return first, [form for form in others if store != "lmdb" or form in WITH_LMDB]
