"""The fixtures of the stories of Python's and Go's packages."""

import uuid

import pytest

from .postgres import postgres
from .redis import redis


@pytest.fixture
def key():
    return str(uuid.uuid4())


@pytest.fixture
def uri(store, tmp_path):
    """The URI of a store of the kind that the test's parameter names."""
    if store == "sqlite":
        (tmp_path / "keys").mkdir()
        return f"sqlite:{tmp_path}/keys?single_server=yes&timeout=30s"
    if store == "postgres":
        postgres().need("idem")
        return postgres().uri("idem") + "&timeout=10s"
    return f"unix:{redis().socket}?prefix={uuid.uuid4()}:&timeout=10s" if store == "redis" else "memory:"
