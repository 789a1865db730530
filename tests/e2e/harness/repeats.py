"""Fails a test if a package's process logs that its SQLite store can run a key twice.

The packages' quick tests apply this rule to every warning with that harm.
"""
import re

# The store works without its second lock, or has lost its file.
RUNS_TWICE = re.compile("A key can then run twice|retries of its keys can be executed again")


def check_log(text, expected=()):
    """A line may say so if it has one of the expected texts."""
    unexpected = [line for line in text.splitlines() if RUNS_TWICE.search(line) and not any(each in line for each in expected)]
    if unexpected:
        raise AssertionError("\n".join(["a key can run twice, and the test does not expect this warning:", *unexpected]))
