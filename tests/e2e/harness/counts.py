"""Stories that find more the longer they run."""
import os

import pytest


def counts(name, short, full):
    """Parametrizes a story: `make test` tells it with the short count, the sweep with the full one."""
    return pytest.mark.parametrize(name, [short, pytest.param(full, marks=pytest.mark.sweep)])


def read_seeds():
    """Returns the seeds of IDEM_TEST_SEED, such as "7,100-199". Without that variable, the list is empty."""
    spans = [span.split("-") for span in os.environ.get("IDEM_TEST_SEED", "").split(",") if span]
    return [seed for span in spans for seed in range(int(span[0]), int(span[-1]) + 1)]
