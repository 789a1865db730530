import pytest

from harness.package_fixtures import key, uri

__all__ = ["key", "uri"]

pytest.register_assert_rewrite("harness.checkout_stories")
