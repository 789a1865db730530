from harness.package_fixtures import key, uri

__all__ = ["key", "uri"]
