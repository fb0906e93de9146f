"""The steps of `rackstream apply` for a platform's founder, a reporter, or a hired operator.

Each function sends its party's transactions, and returns instructions for whoever must act next.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from rackstream.base.files.ownership import make_file
from rackstream.chain import roles
from rackstream.chain.plan import Plan
from rackstream.chain.platform import InsufficientFunds, Platform
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import Conflict, PeerUnavailable
from rackstream.domain.formatting import UNIT, price, utc
from rackstream.domain.signing.announcements import Announcement
from rackstream.domain.signing.eip712 import TypedMessage
from rackstream.domain.types import Address
from rackstream.host.machine.config import Config
from rackstream.host.machine.gpus import repairs
from rackstream.host.machine.gpus.gpu_changes import ChangedList
from rackstream.host.machine.keystores import keystore_of
from rackstream.kit.cli.accounts import address_in, find_signer
from rackstream.kit.cli.run import Run
from rackstream.oracle.reporters.bonds import BondReader, Bonds
from rackstream.oracle.reporters.messages import describe_short_bonds
from rackstream.oracle.reporters.reader import Operator, read_operator, read_set
from rackstream.own.clusters.reader.registry import find_vehicle
from rackstream.own.platform import joining
from rackstream.own.platform.plans import make_minter
from rackstream.own.platform.reader import members_of
from rackstream.own.shares import applying

NOT_LIVE: Final = (ClusterStatus.PROPOSED, ClusterStatus.FUNDING)

REGISTRARS_FILE: Final = "registration.json"

_FAUCET_USD6: Final = 10**9 * UNIT


class WaitingForPlatform(Conflict):
    """The command cannot continue until another party acts, such as the platform's registrar."""

    code = "waiting-for-platform"


def write_for_registrar(run: Run, config: Config, document: Mapping[str, Any]) -> Path:
    """Write a self-contained cluster file, which has no private data. Return its path."""
    path = config.path.with_name(REGISTRARS_FILE)
    if not run.mode.dry_run:
        text = json.dumps(document, indent=2, ensure_ascii=False, default=str)
        make_file(path).write_text(f"{text}\n", encoding="utf-8")
    return path


async def equip_admissions(run: Run, config: Config) -> list[str]:
    """Give the admission service its role, and let it mint test dollars if it has a faucet."""
    platform = run.platform
    key = address_in(keystore_of(config.keys, "admissions"))
    authority = platform.authority
    role = roles.KYC_PROVIDER_ROLE
    if not await authority.has_role(role, key):
        if await _had_role(platform, role, key):
            return [
                f"{key} is no longer a KYC provider, and `apply` undoes no revocation. For a new"
                " key, run `rackstream key replace admissions`."
            ]
        if not await authority.has_role(roles.ADMIN_ROLE, run.address):
            return [f"The admin runs `rackstream platform deploy --kyc-provider {key}`."]
        text = f"Make {key} a KYC provider."
        await run.send(Plan.of(authority.step("grantRole", role, key, 0, text=text)))
    if int(config.services["admissions"].get("faucet_day_usd", 0)):
        coin = platform.contract("TestUsd")
        if not await coin.read("minterAllowance", key):
            if await coin.read("owner") != run.address:
                return [f"The deployer runs `rackstream dev minter {key}`."]
            await run.send(await make_minter(platform, run.address, key, _FAUCET_USD6))
    return []


async def _had_role(platform: Platform, role: int, account: str) -> bool:
    changes = platform.authority.newest_first(
        ["RoleGranted", "RoleRevoked"],
        from_block=platform.block_of("Authority"),
        first_indexed=role,
    )
    return account in {event.fields["account"] async for event in changes}


async def have_bond(run: Run, config: Config, bond_usd6: int) -> None:
    """Check that the owner can pay the bond, or raise InsufficientFunds. On a test platform, first
    ask the faucet for missing dollars."""
    platform = run.platform
    owner = run.address
    if await platform.stablecoin.balance_of(owner) >= bond_usd6:
        return
    if platform.deployment.is_test_money and not run.mode.dry_run:
        pages = await config.directory(platform).current("admissions")
        if pages:
            run.warn("Asking the platform for the bond in test dollars.")
            signer = find_signer(str(config.connection.account))
            await applying.apply(pages[0].url, signer, "dollars")
            await platform.client.catch_up()
    held = await platform.stablecoin.balance_of(owner)
    if held < bond_usd6:
        raise InsufficientFunds(
            f"{owner} has {price(held)}, but needs {price(bond_usd6)} for the reporter's bond",
            value=held,
            limit=bond_usd6,
        )


async def reporter_set_steps(platform: Platform) -> list[str]:
    """Return instructions for adding reporters, or a note on when the scheduled set starts."""
    known = await read_set(platform)
    if blocking := _short_bonds(known.scheduled):
        return [f"The next set of reporters cannot start. {blocking}"]
    if known.scheduled_at is not None:
        return [f"The next set of reporters starts at {utc(known.scheduled_at)}, by itself."]
    new = [
        await read_operator(platform, account) for account in (await _bonds(platform)).applicants
    ]
    if not new:
        return [] if known.members else ["Reporters join with `rackstream init --as reporter`."]
    operators = [*known.members, *new]
    accounts = " ".join(operator.address for operator in operators)
    step = (
        "Anybody can register, so the oracle admin checks who the new reporters are. Then it runs"
        f" `rackstream reporter set schedule {accounts}`. {_short_bonds(operators)}"
    )
    return [step.rstrip()]


async def exit_step(config: Config, platform: Platform, operator: Operator) -> str | None:
    """Return the next step of a reporter that was taken out of the set, or has asked for its bond
    back; otherwise None."""
    if operator.exit_at is not None:
        return (
            f"Your reporter is leaving. Remove [reporter] from {config.path.name}, or stop `serve`"
            f" if it runs nothing else. From {utc(operator.exit_at)} on, run `rackstream reporter"
            " bond withdraw`."
        )
    bonds = await _bonds(platform)
    if operator.key and operator.address not in (
        *bonds.members,
        *bonds.scheduled,
        *bonds.applicants,
    ):
        return (
            "The oracle admin has taken your reporter out of the set. Keep it running for three"
            " hours after that, so that the new set gets its samples. To get your bond back, run"
            " `rackstream reporter bond leave`."
        )
    return None


async def _bonds(platform: Platform) -> Bonds:
    return await BondReader(platform).at(await platform.client.block())


def _short_bonds(operators: Iterable[Operator]) -> str:
    return describe_short_bonds({operator.address: operator.bond_usd6 for operator in operators})


async def operator_steps(run: Run, config: Config, changed: ChangedList) -> list[str]:
    """List what remains to be done until the cluster that the user operates is live. Raises
    WaitingForPlatform if the user's account has not been appointed as its operator."""
    platform = run.platform
    cluster_id = config.gpus.cluster_id
    is_offered = await find_vehicle(platform, cluster_id) is not None
    if not await platform.authority.is_operator(run.address, cluster_id):
        if not run.mode.dry_run:
            changed.save(config)
        step = await appointment(platform, cluster_id, run.address)
        operators = await members_of(platform, roles.over(roles.OPERATOR, cluster_id))
        raise WaitingForPlatform(f"{describe_other_operator(run.address, operators)} {step}")
    party = "trustee" if is_offered else "issuer"
    steps = await repairs.hand_over(run, config, changed)
    status = (await platform.cluster(cluster_id)).status
    if status in NOT_LIVE:
        command = f"rackstream cluster go-live {cluster_id}"
        if is_offered:
            command += " --certificate DOCUMENT"
        steps.append(f"When the GPUs are in force and `serve` runs, the {party} runs `{command}`.")
    elif status is not ClusterStatus.LIVE:
        steps.append(f"The cluster is {status.name.lower()}, so it sells nothing.")
    return steps


def describe_other_operator(account: Address, operators: Sequence[Address]) -> str:
    """Say that an account is not among a cluster's operators, and how to use one that is."""
    text = f"{account} is not the cluster's operator."
    if not operators:
        return text
    return (
        f"{text} That is {' and '.join(operators)}. If it is your account, run `rackstream init`"
        " again in an empty folder, and add `--account ALIAS`."
    )


async def appointment(platform: Platform, cluster_id: int, account: str) -> str:
    """Return a sentence that tells the user how to get `account` appointed as operator."""
    if await find_vehicle(platform, cluster_id) is None:
        command = f"rackstream cluster appoint {cluster_id} --power operator --who {account}"
        return f"The issuer can appoint it: `{command}`"
    return (
        "The offering's terms name the operator. Sponsor, trustee and lenders can appoint another:"
        f" `rackstream consent request {cluster_id} --operator {account}`"
    )


async def announce(run: Run, config: Config, cluster_id: int) -> list[str]:
    """Sign and publish the URLs of the gateway and of the investors' application page."""
    platform = run.platform
    urls = config.public_urls
    directory = config.directory(platform)
    if "admissions" in config.services and "web" in urls and not run.mode.dry_run:
        key = find_signer(str(keystore_of(config.keys, "admissions")))

        async def sign(message: TypedMessage) -> bytes:
            return key.sign(message.typed_data())

        if await platform.authority.has_role(roles.KYC_PROVIDER_ROLE, key.address):
            page = f"{urls['web']}/ready"
            wanted = Announcement(
                service="admissions",
                signer=key.address,
                cluster_id=0,
                url=page,
                number=await platform.now(),
            )
            await directory.announce(wanted, sign)
    if "gateway" in urls:
        signed = await joining.announce(run, directory, "gateway", urls["gateway"], cluster_id)
        try:
            if config.platform is not None:
                await directory.publish(signed)
        except PeerUnavailable as error:
            return [f"The gateway's URL is not published: {error.message}. Run this again."]
    return []
