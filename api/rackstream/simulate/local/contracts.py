"""Sends the transactions that set up `rackstream.local`. It adds only what the chain lacks."""

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from rackstream.base.keys import WELL_KNOWN_ACCOUNTS
from rackstream.chain import contract_releases, roles
from rackstream.chain.contract_releases import UNRELEASED
from rackstream.chain.platform import Platform
from rackstream.chain.record import recording, verification
from rackstream.domain.errors import KeyRefused
from rackstream.domain.formatting import UNIT
from rackstream.kit.local_node import align_clock, give_gas, require_shortcuts
from rackstream.library.shortcuts.accounts import find_officer
from rackstream.own.platform import rollout
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.dev_accounts import Account
from rackstream.simulate.localnet.setup.actors import Actors
from rackstream.simulate.localnet.setup.platform import register_reporters

_FOUNDER: Final = dev_accounts.account(dev_accounts.DEPLOYER)
_REPORTER: Final = dev_accounts.REPORTERS[0]

_FOUNDER_USD6: Final = 1_000_000 * UNIT


async def set_up(actors: Actors, say: Callable[[str], None]) -> bool:
    """Deploy the contracts, and register a reporter if there is none. Returns whether the chain's
    only reporter is ours. Raises OtherLocalChain for a record that belongs elsewhere."""
    platform = actors.platform
    # The keys are public: this raises WrongChain unless the chain is a local one.
    await platform.client.connect()
    await verification.verify(platform, platform.record_path(), sources=False)
    if not await rollout.has_roles(platform):
        await _deploy(actors)
    _warn_of_unused_edits(platform, say)
    require_shortcuts(platform, "run a local platform")
    await align_clock(platform, lambda _: None, is_reading=False)
    reporters = list(await platform.oracle.read("reporters"))
    if reporters:
        return reporters == [_REPORTER.address]
    admin = await officer_account(actors, roles.ORACLE_ADMIN_ROLE)
    for account in (admin, _REPORTER, dev_accounts.TRANSMITTERS[0]):
        await give_gas(platform.client, account.address)
    await register_reporters(actors, [_REPORTER], admin)
    return True


def _warn_of_unused_edits(platform: Platform, say: Callable[[str], None]) -> None:
    current = platform.releases.current()
    if current is contract_releases.newest():
        return
    deployed = platform.deployment.contracts
    has_edits = all(
        record.release == UNRELEASED and record.source_hash == current.contracts[name].source_hash
        for name, record in deployed.items()
    )
    if not has_edits:
        say("warning: this chain was deployed before your edit of the contracts. Use a new folder.")


async def _deploy(actors: Actors) -> None:
    await give_gas(actors.platform.client, _FOUNDER.address)
    await recording.recover(actors.platform)
    # The second provider is the pages' admission service.
    providers = [_FOUNDER.address, dev_accounts.kyc_provider().address]
    holders = replace(rollout.RoleHolders.all_to(_FOUNDER.address), kyc_providers=providers)
    dispute_window_seconds = 0
    await actors.run(_FOUNDER, rollout.deploy, holders, dispute_window_seconds)
    await actors.fund(_FOUNDER, _FOUNDER_USD6)


async def officer_account(actors: Actors, role: int) -> Account:
    officer = await find_officer(actors.platform, role)
    if officer is None:
        raise KeyRefused(f"this action needs a test account with the role “{roles.name_of(role)}”")
    return dev_accounts.account(WELL_KNOWN_ACCOUNTS.index(officer.address))
