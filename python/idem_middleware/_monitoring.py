"""What a program learns of Idem's work: results, counters and samples."""

from typing import NamedTuple

from ._wire import RESULTS, Kind, Reply


class Result(NamedTuple):
    """How a request or a job has ended. The option on_result gets it."""

    result: str
    """A value of the label "result" in the metric idempotency_requests_total.

    Examples are "executed", "replayed" and "in_doubt". Without a key, it is "bypass".
    """
    code: str
    """The code of Idem's error, such as "key-reused", or empty."""
    id: str
    """The id of the key, as Idem's command `list` prints it, or empty."""
    attempt: int
    """1 for a first execution. It rises when a key runs again after a doubt."""
    repeatable: bool
    """The route or job has the option repeatable, so a retry can finish work in doubt."""
    method: str = ""
    path: str = ""
    job: str = ""
    """A job's name. A request has a method and a path instead."""

    @property
    def transaction(self) -> bool:
        """The route or job has the option `transaction`, so work in doubt was rolled back."""
        return isinstance(self, TransactionResult)


class TransactionResult(Result):
    """A Result whose property transaction is true.

    It is a subclass, because one more tuple member would break programs that unpack a Result.
    """

    __slots__ = ()


class Sample(NamedTuple):
    """One value of a metric, under the name that the gateway uses."""

    name: str
    labels: dict[str, str]
    value: int


class Counters:
    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self.requests = dict.fromkeys(RESULTS, 0)
        self.executions = {"first": 0, "again": 0}
        self.asks = {"executed": 0, "not_executed": 0, "unknown": 0}
        self.late_executions = 0

    def count_answer(self, reply: Reply) -> None:
        """Counts the result of the callback ask(), as inferred from the engine's next reply."""
        if reply.kind == Kind.EXECUTE:
            self.asks["not_executed"] += 1
        elif reply.kind == Kind.REPLACE and not reply.code:
            self.asks["executed"] += 1
        else:
            self.asks["unknown"] += 1
