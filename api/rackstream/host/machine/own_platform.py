"""Implements the steps of `rackstream apply` that run only for the founder of a platform."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from rackstream.base.files.presence import exists
from rackstream.chain.contract_accounts import delegate_of
from rackstream.chain.contracts import InferencePayments
from rackstream.chain.plan import Plan
from rackstream.chain.platform import InsufficientFunds, Platform
from rackstream.chain.record import recording, verification
from rackstream.chain.roles import ADMIN_ROLE
from rackstream.domain.errors import DeploymentError
from rackstream.domain.formatting import UNIT, coins, price
from rackstream.domain.payments.api_key import ApiKey
from rackstream.domain.types import YEAR_SECONDS, Address
from rackstream.finance.offerings.owner_risks import NO_VOTE
from rackstream.host.machine import gas
from rackstream.host.machine.config import Config
from rackstream.host.machine.keystores import API_KEY_FILE, ensure_key, keystore_of, write_private
from rackstream.kit.cli import accounts
from rackstream.kit.cli.run import Run
from rackstream.own.clusters.plans import direct_cluster_risks
from rackstream.own.platform import rollout
from rackstream.own.platform.plans import mint
from rackstream.own.shares import plans as shares
from rackstream.own.shares.contract import InvestorClass, investor_id_of
from rackstream.own.shares.messages import attestation_terms
from rackstream.own.shares.reader import new_attestation
from rackstream.sell.payments import plans as payments

_TRIAL_USD6: Final = 100 * UNIT
_NO_COUNTRY: Final = 999
"""A placeholder country code. ISO 3166-1 reserves the codes 900 to 999 for private use."""


def require_test_network(chain_id: int) -> None:
    """Raise DeploymentError on a main network."""
    rollout.require_test_network(
        chain_id,
        "On such a chain, join an existing platform, or start one whose roles have separate"
        " accounts: `rackstream init --as founder --stablecoin ADDRESS`",
    )


async def deploy(run: Run, config: Config, prices: list[str]) -> None:
    """Deploy the platform's missing contracts. The user confirms only once, so the prompt also
    lists the later steps of `apply` and the models' `prices`."""
    platform = run.platform
    if config.stablecoin is None or config.listed is not None:
        require_test_network(platform.chain_id)
    if not platform.deployment.contracts and not run.mode.dry_run:
        await _require_gas(run, config)
    await recording.recover(platform)
    await verification.verify(platform, platform.record_path())
    if await rollout.has_roles(platform) and not await _must_hand_over(run, config):
        return
    holders = await _holders(run, config)
    await rollout.choose_stablecoin(platform, config.stablecoin, not config.stablecoin)
    terms = []
    if config.describes_cluster:
        terms = [
            "You become a platform with test dollars, and hold all its roles.",
            *config.cluster.describe(),
            *([NO_VOTE] if config.owned else direct_cluster_risks(platform)),
            *prices,
        ]

    async def planner() -> Plan:
        plan = await rollout.deploy(platform, run.address, holders)
        later = [*plan.later, *_later_steps(config)] if plan.later else []
        return replace(plan, terms=terms or plan.terms, later=later)

    if await run.send(planner):
        run.asks = False


def _later_steps(config: Config) -> Iterator[str]:
    """Announce all that `apply` sends after a deployment, which is confirmed only once."""
    if "admissions" in config.services:
        yield "Give the admission service its role, and any allowance for its faucet."
    if "reporter" in config.services:
        yield "Register your reporter, with its bond."
    if config.describes_cluster:
        yield "Admit your wallet as an investor."
        yield "Register the cluster, issue all its shares to you, and take it live."
    if "gateway" in config.services:
        yield f"Deposit {price(_TRIAL_USD6)} in test dollars for a trial API key."
    yield "Send the services ETH for a week's gas."


async def _must_hand_over(run: Run, config: Config) -> bool:
    """Whether this account is still the admin, although `[roles]` names another."""
    admin = config.roles.get("admin", run.address)
    return admin != run.address and await run.platform.authority.has_role(ADMIN_ROLE, run.address)


async def _holders(run: Run, config: Config) -> rollout.RoleHolders:
    """Choose the account for each platform role. With a real stablecoin, raise DeploymentError if
    any role would go to a key on this machine, or if one key would get all roles."""
    named = {role: config.roles.get(role, run.address) for role in rollout.ROLES}
    providers = [] if config.stablecoin else [run.address]
    if "admissions" in config.services:
        providers.append(ensure_key(config.keys, "admissions"))
    if config.stablecoin:
        own = {run.address, *map(accounts.address_in, config.keys.glob("*.json"))}
        client = run.platform.client
        admin = named["admin"]
        holders = set(named.values())
        is_contract = await client.code_at(admin) and not await delegate_of(client, admin)
        is_single_key = len(holders) == 1 and not is_contract
        if own & holders or is_single_key:
            fault = (
                "one has its key on this machine"
                if own & holders
                else "a single key holds all roles"
            )
            raise DeploymentError(
                f"the accounts in [roles] are unsafe with real money: {fault}."
                f" In {config.path.name}, name a deployed Safe multisig, or separate accounts with"
                " keys stored elsewhere"
            )
    return rollout.RoleHolders(**named, kyc_providers=providers)


async def _require_gas(run: Run, config: Config) -> None:
    client = run.platform.client
    needs = gas.needed_gas(
        config.services, deploys=True, registers=config.describes_cluster, offers=bool(config.owned)
    )
    needed = sum(needs.values()) * await gas.wei_per_gas(client)
    needed += config.weekly_cap_wei or 0
    held = await client.balance_of(run.address)
    if held < needed:
        raise InsufficientFunds(
            f"{run.address} has {coins(held)} ETH on chain {config.chain_id}, but needs"
            f" {coins(needed)} at the present gas price. Send it ETH from a faucet",
            value=held,
            limit=needed,
        )


async def admit_owner(run: Run, wallet: Address) -> None:
    """Admit the owner's wallet so that it can receive shares. A revoked wallet stays revoked."""
    platform = run.platform
    owner = run.address
    known = await platform.identity.attestation_of(wallet)
    was_revoked = known is not None and not known.expires_at
    if await platform.identity.can_receive(wallet) or was_revoked:
        return
    person = known.investor_id if known else investor_id_of("owner", wallet)
    attestation = await new_attestation(
        platform,
        wallet,
        investor_id=person,
        country=_NO_COUNTRY,
        investor_class=InvestorClass.PROFESSIONAL,
        seconds=YEAR_SECONDS,
    )
    terms = attestation_terms(attestation)
    await run.send(
        await shares.admit(platform, owner, attestation, lambda message: run.sign(message, *terms))
    )


async def make_api_key(run: Run, config: Config) -> None:
    """Create a trial API key for this machine's gateway, funded with the owner's test dollars."""
    platform = run.platform
    owner = run.address
    path = config.keys / API_KEY_FILE
    contract = platform.get(InferencePayments)
    key = ensure_key(config.keys, "session")
    gateway = ensure_key(config.keys, "gateway")
    channel = await contract.channel(owner, key, gateway)
    # A revocation lowers the limit to the amount that was collected or is locked.
    is_open = channel.limit_usd6 > channel.collected_usd6 + channel.locked_usd6
    if not is_open and await is_revoked(platform, owner, key):
        run.warn(
            f"warning: you revoked the API key in {config.keys}, and it stays revoked. For a new"
            " one, run `rackstream key replace api`"
        )
        return
    if not channel.expires_at:
        if not (await contract.account(owner)).balance_usd6:
            await have_dollars(run, _TRIAL_USD6)
            await run.send(await payments.deposit(platform, owner, _TRIAL_USD6), again=True)
        until = await platform.now() + YEAR_SECONDS
        plan = await payments.authorise(
            platform, owner, key=key, gateway=gateway, limit_usd6=_TRIAL_USD6, until=until
        )
        await run.send(plan)
    if not exists(path) and not run.mode.dry_run:
        secret = accounts.unlock("session", keystore_of(config.keys, "session"))
        write_private(path, ApiKey(owner, secret).text() + "\n")
        run.say(f"{path} is an API key for {price(_TRIAL_USD6)} in test dollars.")


async def is_revoked(platform: Platform, owner: Address, key: Address) -> bool:
    """Whether a session key was revoked. Only events show this, not the contract's state."""
    contract = platform.get(InferencePayments)
    names = ["SessionAuthorised", "SessionRevoked"]
    start = platform.block_of(contract.ABI)
    async for event in contract.newest_first(names, from_block=start, first_indexed=owner):
        if event.fields["key"] == key:
            return event.name == "SessionRevoked"
    return False


async def have_dollars(run: Run, usd6: int) -> None:
    """Mint test dollars until the account has `usd6`."""
    held = await run.platform.stablecoin.balance_of(run.address)
    if held < usd6:
        await run.send(await mint(run.platform, run.address, run.address, usd6 - held))
