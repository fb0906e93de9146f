"""Lets a replaced owner key sign repairs while it is still the cluster's issuer.

A new issuer needs 14 days of notice. Without the old key, a stolen agent key could not be replaced
in that time.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Final

from rackstream.base.files.ownership import make_file, make_folder
from rackstream.base.files.presence import exists
from rackstream.chain import roles
from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.chain.signer import AccountSigner
from rackstream.domain.errors import RackstreamError
from rackstream.domain.formatting import coins
from rackstream.domain.types import Address
from rackstream.host.machine import gas
from rackstream.host.machine.config import Config
from rackstream.host.machine.keystores import REPLACED
from rackstream.kit.cli import accounts
from rackstream.kit.cli.run import Run
from rackstream.own.clusters.reader.registry import find_vehicle
from rackstream.own.platform.reader import members_of

FORMER_OWNERS_FILE: Final = "former-owners"
"""A file in the data folder with the aliases of replaced owners that had no key in `keys/`."""

_STEP_GAS: Final = 500_000
"""Enough to schedule or withdraw a specification. A thief can take whatever is sent."""


def remember_owner(config: Config) -> None:
    """Note the alias of an account that is being replaced."""
    make_folder(config.data, 0o700)
    with make_file(config.data / FORMER_OWNERS_FILE).open("a", encoding="utf-8") as file:
        file.write(f"{config.connection.account}\n")


def former_owners(config: Config) -> dict[Address, AccountSigner]:
    """Return the replaced owners for which this machine can sign."""
    path = config.data / FORMER_OWNERS_FILE
    aliases = path.read_text(encoding="utf-8").splitlines() if exists(path) else []
    aliases += map(str, (config.keys / REPLACED).glob("owner*.json"))
    found = {}
    for alias in aliases:
        with suppress(RackstreamError):
            signer = accounts.find_signer(alias)
            found[signer.address] = signer
    return found


async def find_old_issuer(platform: Platform, config: Config) -> AccountSigner | None:
    """Return the replaced owner that is still the issuer of the machine's own cluster."""
    former = former_owners(config) if config.own_cluster else {}
    if not former:
        return None
    issuer = await platform.registry.read("issuerOf", config.gpus.cluster_id)
    owner = accounts.find_signer(str(config.connection.account)).address
    return None if issuer == owner else former.get(issuer)


async def send_as(run: Run, issuer: AccountSigner, plan: Plan, first: Callable[[], None]) -> None:
    """Send a plan with the old key. The owner first pays for its gas."""
    client = run.platform.client
    fee = len(plan.steps) * _STEP_GAS * await gas.wei_per_gas(client)
    wei = fee - await client.balance_of(issuer.address)
    if wei > 0:
        text = f"Send {coins(wei)} ETH for gas to the old owner key {issuer.address}."
        later = [f"With that key: {step.text}" for step in plan.steps]
        funding = Step(issuer.address, b"", text, wei=wei)
        await run.send(Plan.of(funding, terms=plan.terms, later=later), again=True)
    await run.send(plan, first=first, signer=issuer)


async def name_registrant(platform: Platform, cluster_id: int) -> str:
    """Name the party that registers the GPUs of a hired operator."""
    if await find_vehicle(platform, cluster_id) is None:
        return f"the issuer {await platform.registry.read('issuerOf', cluster_id)}"
    trustees = await members_of(platform, roles.over(roles.TRUSTEE, cluster_id))
    return " ".join(["the trustee", *trustees[:1]])
