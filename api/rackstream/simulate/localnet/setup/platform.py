"""Deploys the contracts, gives the local accounts their roles, and registers the reporters."""

from collections.abc import Sequence

from rackstream.chain import deployments, roles
from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.deployments import MARKET
from rackstream.chain.record import recording, verification
from rackstream.oracle.reporters.plans import reporters
from rackstream.own.platform import rollout
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.dev_accounts import Account, account
from rackstream.simulate.localnet.setup.actors import Actors

_DISPUTE_WINDOW_SECONDS = 0
"""A local chain has no dispute window, so reported metrics are final at once."""


async def deploy(actors: Actors) -> None:
    """Deploy the contracts that the deployment record lacks, and give the admin its role.

    A record left by another local chain is replaced. Other mismatches raise RecordMismatch.
    """
    platform = actors.platform
    deployer = account(dev_accounts.DEPLOYER)
    if await verification.is_of_another_local_chain(platform):
        recording.save(platform, deployments.new(platform.chain_id))
    await recording.recover(platform)
    await verification.verify(platform, platform.record_path())
    if platform.deployment.find("Authority") and not await platform.authority.has_role(
        roles.ADMIN_ROLE, deployer.address
    ):
        await add_market(actors)
        return
    holders = rollout.RoleHolders(
        admin=account(dev_accounts.ADMIN).address,
        registrar=account(dev_accounts.REGISTRAR).address,
        guardian=account(dev_accounts.GUARDIAN).address,
        compliance=account(dev_accounts.COMPLIANCE).address,
        oracle_admin=account(dev_accounts.ORACLE_ADMIN).address,
        arbiter=account(dev_accounts.GUARDIAN).address,
        kyc_providers=[account(dev_accounts.KYC_PROVIDER).address],
    )
    await actors.run(deployer, rollout.deploy, holders, _DISPUTE_WINDOW_SECONDS)


async def add_market(actors: Actors) -> None:
    """Deploy the market contracts that an older deployment lacks. They need no roles."""
    platform = actors.platform
    deployer = account(dev_accounts.DEPLOYER)
    treasury = account(dev_accounts.ADMIN).address
    for name in rollout.missing_contracts(platform):
        if name in MARKET:
            await actors.send(
                deployer, rollout.creation(platform, name, deployer.address, treasury)
            )


async def register_reporters(
    actors: Actors,
    members: Sequence[Account] = dev_accounts.REPORTERS,
    admin: Account | int = dev_accounts.ORACLE_ADMIN,
) -> None:
    """Register the local reporters, and activate them as the oracle's reporter set."""
    platform = actors.platform
    wanted = [member.address for member in members]
    if list(await platform.oracle.read("reporters")) == wanted:
        return
    registry = platform.contract("ReporterRegistry")
    bond_usd6 = await registry.read("MINIMUM_BOND_USD6")
    for reporter in members:
        if (await registry.read("reporter", reporter.address)).signer == ZERO_ADDRESS:
            await actors.fund(reporter, bond_usd6)
            digest = await registry.read("possessionDigest", reporter.address, reporter.address)
            proof = reporter.signer.sign(digest)
            await actors.run(reporter, reporters.register, reporter.address, proof, bond_usd6)
    await actors.run(admin, reporters.schedule_set, wanted)
    await actors.run(admin, reporters.activate_set)
