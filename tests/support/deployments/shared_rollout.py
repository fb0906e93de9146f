"""One recorded deployment for all test files in a row that need it."""

import shutil
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from ape.api import AccountAPI

from rackstream.own.platform.rollout import RoleHolders
from tests.support.chain.isolation import restored_chain
from tests.support.contracts.system import System
from tests.support.deployments.record import roll_out


class SharedRollout:
    """It is removed before other files, whose chain must not depend on the order of the files."""

    def __init__(self, deployer: AccountAPI, holders: RoleHolders, folder: Path) -> None:
        self._deployer, self._holders, self._folder = deployer, holders, folder
        self._undo = ExitStack()

    def deploy(self) -> None:
        """Deploy and record the contracts, unless they are there."""
        if self._folder.exists():
            return
        with ExitStack() as undo:
            undo.enter_context(restored_chain())
            self._folder.mkdir()
            undo.callback(shutil.rmtree, self._folder)
            list(roll_out(self._deployer, self._holders, None, self._folder))
            self._undo = undo.pop_all()

    def remove(self) -> None:
        """Restore the chain as it was before the deployment, if there is one."""
        self._undo.close()

    def copy_record(self, folder: Path) -> None:
        shutil.copytree(self._folder, folder, dirs_exist_ok=True)


@pytest.fixture(scope="package")
def package_chain(system: System, request: pytest.FixtureRequest) -> Iterator[None]:
    """Undo what a package's fixtures do to the chain. The package's conftest imports this."""
    # As an argument, it would be deployed for every file of the package.
    request.getfixturevalue("shared_rollout").remove()
    with restored_chain():
        yield
