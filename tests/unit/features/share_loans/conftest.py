from __future__ import annotations

import pytest

from tests.support.marketplace import Marketplace, open_marketplace
from tests.support.scenario import Scenario


@pytest.fixture(scope="module")
def place(request: pytest.FixtureRequest, scenario: Scenario) -> Marketplace:
    return open_marketplace(request, scenario)
