"""One prepared chain state per session, shared by the modules' reporters."""

import pytest

from tests.support.deployments.chain_state import make_chain_state
from tests.support.measuring.reporting import GPU_SETS, ChainState


@pytest.fixture(scope="session")
def chain_state(tmp_path_factory: pytest.TempPathFactory) -> ChainState:
    """A chain state with two live clusters and four registered reporters."""
    return make_chain_state(tmp_path_factory.mktemp("stage"), GPU_SETS)
