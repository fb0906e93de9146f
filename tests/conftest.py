"""Accounts by role, and one deployment per session; the chain is restored after every test and
module.

The contracts are deployed by the code of `rackstream platform deploy`, only if a test needs them.
"""

import gc
import os
import shutil
import tempfile
from collections import defaultdict
from collections.abc import Callable, Generator, Iterator
from functools import cache

import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from ape.managers.accounts import TestAccountManager

from rackstream.own.platform.rollout import RoleHolders
from tests.support.chain import built
from tests.support.chain.isolation import own_branch, restored_chain, start_clock
from tests.support.chain.lean_ape import make_lean
from tests.support.chain.strict_reverts import make_reverts_strict
from tests.support.contracts.oracle import let_name_reporters
from tests.support.contracts.scenario import Scenario
from tests.support.contracts.system import System
from tests.support.deployments.record import Record, deploy_system
from tests.support.deployments.shared_rollout import SharedRollout
from tests.support.features.marketplace import Marketplace, open_marketplace
from tests.support.search import configure_search
from tests.support.servers.database import database, migrated, postgres, url
from tests.support.servers.forked_local import fork_local_systems
from tests.support.servers.http_defaults import configure_httpx
from tests.support.website.compiled_templates import FOLDER_VARIABLE, share_compiled_templates

__all__ = ["database", "migrated", "postgres", "url"]

_config_home = tempfile.TemporaryDirectory(prefix="config-", ignore_cleanup_errors=True)


def pytest_configure() -> None:
    """Runs before ape checks its cache: ape would not recompile contracts that only import a
    changed source.
    """
    built.containers()
    # `up` writes a profile, which must not replace the developer's own.
    for variable in ("XDG_CONFIG_HOME", "XDG_CACHE_HOME", "XDG_DATA_HOME", FOLDER_VARIABLE):
        os.environ[variable] = _config_home.name
    make_lean()
    make_reverts_strict()
    configure_search()
    configure_httpx()
    share_compiled_templates()
    fork_local_systems()


def pytest_unconfigure() -> None:
    _config_home.cleanup()


def pytest_runtest_teardown() -> None:
    """The next test has the same deployment, but its chain lacks this one's imports."""
    shutil.rmtree(f"{_config_home.name}/rackstream/answers", ignore_errors=True)


@pytest.hookimpl(wrapper=True)
def pytest_exception_interact(
    report: pytest.CollectReport | pytest.TestReport,
) -> Generator[None]:
    """Use pytest's tracebacks: ape would add every frame from packages in `.venv`."""
    told = report.longrepr
    yield
    report.longrepr = told


@pytest.fixture(scope="session")
def _clock() -> None:
    start_clock()


@cache
def _fixtures_by_module(session: pytest.Session) -> dict[pytest.Module | None, set[str]]:
    """The fixtures that each module's tests use."""
    found: dict[pytest.Module | None, set[str]] = defaultdict(set)
    for item in session.items:
        found[item.getparent(pytest.Module)].update(getattr(item, "fixturenames", ()))
    return found


@pytest.fixture(scope="module", autouse=True)
def _garbage() -> Iterator[None]:
    """Let an unclosed socket fail the file that opened it, and no later one by chance."""
    yield
    gc.collect()
    # Later collections can skip what has outlived the file, such as imported libraries.
    gc.freeze()


@pytest.fixture(scope="module", autouse=True)
def _module_chain(request: pytest.FixtureRequest) -> Iterator[None]:
    """Restore the chain after every module: a test can reach it without any fixture."""
    used = _fixtures_by_module(request.session)[request.node]
    if "accounts" in used:
        _prepare_chain(request, used)
    with own_branch(request.node.nodeid):
        yield


def _prepare_chain(request: pytest.FixtureRequest, used: set[str]) -> None:
    """Clock and deployments outlive the module: they have to be there before its snapshot."""
    request.getfixturevalue("_clock")
    rollout = request.getfixturevalue("shared_rollout")
    if used & {"system", "shared_rollout"}:
        request.getfixturevalue("_system")
    if "shared_rollout" in used:
        rollout.deploy()
    else:
        rollout.remove()


@pytest.fixture(autouse=True)
def _test_chain(request: pytest.FixtureRequest) -> Iterator[None]:
    """Restore the chain after each test."""
    if "accounts" not in request.fixturenames:
        yield
        return
    with restored_chain():
        yield


def _actor(index: int) -> Callable[[TestAccountManager], AccountAPI]:
    @pytest.fixture(scope="session")
    def account(accounts: TestAccountManager) -> AccountAPI:
        return accounts[index]

    return account


deployer = _actor(0)
admin = _actor(1)
registrar = _actor(2)
guardian = _actor(3)
kyc_provider = _actor(4)
compliance = _actor(5)
oracle_admin = _actor(6)
issuer = _actor(7)
other_issuer = _actor(8)
operator = _actor(9)
trustee = _actor(10)
holder = _actor(11)
other_holder = _actor(12)
customer = _actor(13)
attacker = _actor(14)
keeper = _actor(15)
relayer = _actor(16)
transfer_agent = _actor(17)
arbiter = _actor(18)
newcomer = _actor(19)


@pytest.fixture(scope="session")
def role_holders(
    admin: AccountAPI,
    registrar: AccountAPI,
    guardian: AccountAPI,
    kyc_provider: AccountAPI,
    compliance: AccountAPI,
    oracle_admin: AccountAPI,
    arbiter: AccountAPI,
) -> RoleHolders:
    return RoleHolders(
        admin=admin.address,
        registrar=registrar.address,
        guardian=guardian.address,
        compliance=compliance.address,
        oracle_admin=oracle_admin.address,
        arbiter=arbiter.address,
        kyc_providers=(kyc_provider.address,),
    )


@pytest.fixture(scope="session")
def _system(
    _clock: None,
    deployer: AccountAPI,
    admin: AccountAPI,
    oracle_admin: AccountAPI,
    role_holders: RoleHolders,
) -> System:
    system = deploy_system(deployer, role_holders)
    let_name_reporters(system, oracle_admin, admin)
    return system


@pytest.fixture(scope="session")
def system(_system: System) -> System:
    """A file can replace this fixture; `_module_chain` needs the session's deployment."""
    return _system


@pytest.fixture(scope="session")
def shared_rollout(
    deployer: AccountAPI, role_holders: RoleHolders, tmp_path_factory: pytest.TempPathFactory
) -> SharedRollout:
    return SharedRollout(deployer, role_holders, tmp_path_factory.mktemp("rollout") / "records")


@pytest.fixture(scope="session")
def authority(system: System) -> ContractInstance:
    return system.authority


@pytest.fixture(scope="session")
def stablecoin(system: System) -> ContractInstance:
    return system.stablecoin


@pytest.fixture(scope="session")
def identity(system: System) -> ContractInstance:
    return system.identity


@pytest.fixture(scope="session")
def registry(system: System) -> ContractInstance:
    return system.registry


@pytest.fixture(scope="session")
def oracle(system: System) -> ContractInstance:
    return system.oracle


@pytest.fixture(scope="session")
def waterfall(system: System) -> ContractInstance:
    return system.waterfall


@pytest.fixture(scope="session")
def scenario(
    system: System,
    deployer: AccountAPI,
    registrar: AccountAPI,
    kyc_provider: AccountAPI,
    issuer: AccountAPI,
    operator: AccountAPI,
    trustee: AccountAPI,
) -> Scenario:
    return Scenario(system, deployer, registrar, kyc_provider, issuer, operator, trustee)


@pytest.fixture(scope="module")
def recorded_scenario(
    record: Record,
    deployer: AccountAPI,
    registrar: AccountAPI,
    kyc_provider: AccountAPI,
    issuer: AccountAPI,
    operator: AccountAPI,
    trustee: AccountAPI,
) -> Scenario:
    """Like `scenario`, but on the contracts of the file's deployment record."""
    return Scenario(record.system(), deployer, registrar, kyc_provider, issuer, operator, trustee)


@pytest.fixture(scope="module")
def marketplace(request: pytest.FixtureRequest, scenario: Scenario) -> Marketplace:
    """A recorded deployment with the share market, the lease market and a live cluster."""
    return open_marketplace(request, scenario)
