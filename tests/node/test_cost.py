"""What keeps the middleware fast, measured without a clock."""
import json

import pytest

from harness.node import run_node

pytestmark = pytest.mark.release


def test_requests_die_young_and_make_few_promises():
    costs = json.loads(run_node("--expose-gc", "cost.js"))
    for form, promises in ("guard", 18), ("route", 21):
        assert costs[form]["survivors"] < 0.5 and costs[form]["promises"] <= promises, costs
