"""Stories that find more the longer they run."""
import pytest


def counts(name, short, full):
    """Parametrizes a story: `make test` tells it with the short count, the sweep with the full one."""
    return pytest.mark.parametrize(name, [short, pytest.param(full, marks=pytest.mark.sweep)])
