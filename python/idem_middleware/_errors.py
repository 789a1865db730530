"""The errors that callers can act on."""


class IdemError(Exception):
    """A job was refused, or the store cannot be used. docs/reference/errors.md has each code."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(code, message)  # Queues pickle an exception by its arguments.

    @property
    def code(self) -> str:
        """Such as "key-reused" or "outcome-unknown"."""
        return str(self.args[0])

    def __str__(self) -> str:
        return f"{self.args[0]}: {self.args[1]}"


class TryLater(IdemError):  # noqa: N818
    """Another worker has the key, or the store is down. Deliver the job again."""


def make_error(code: str, message: str) -> IdemError:
    return (TryLater if code in ("in-progress", "store-unavailable") else IdemError)(code, message)
