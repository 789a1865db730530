"""The fixtures of the Node package's stories."""
import uuid

import pytest

from harness.node import NodeService
from harness.postgres import postgres
from harness.redis import redis


@pytest.fixture
def key():
    return str(uuid.uuid4())


@pytest.fixture
def uri(store, tmp_path):
    """The URI of a store of the kind that the test's parameter names."""
    if store == "postgres":
        postgres().need("idem")
        return postgres().uri("idem") + "&timeout=10s"
    if store == "redis":
        return f"unix:{redis().socket}?prefix={uuid.uuid4()}:&timeout=10s"
    return f"lmdb:{tmp_path}/keys?size=32m&timeout=10s" if store == "lmdb" else "memory:"


@pytest.fixture
def start(tmp_path):
    """Starts services for one story."""
    services = []

    def start_service(uri, form="express5", **more):
        services.append(NodeService(tmp_path, form, uri, **more))
        return services[-1].start()

    yield start_service
    for service in services:
        service.stop()
        print(service.said())
