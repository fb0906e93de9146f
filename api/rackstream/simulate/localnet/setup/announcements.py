"""Announces the names of the example clusters' parties, and the gateway's URL."""

from contextlib import suppress
from dataclasses import replace

from rackstream.chain.platform import Platform
from rackstream.chain.record.directory import Directory
from rackstream.domain.errors import NotAuthorised
from rackstream.domain.signing.announcements import Announcement
from rackstream.domain.signing.eip712 import TypedMessage
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.dev_accounts import Account

_PARTIES = (
    (1, Account(dev_accounts.ISSUER, "Oak Infrastructure")),
    (1, Account(dev_accounts.OPERATOR, "Pine Compute")),
    (1, Account(dev_accounts.TRUSTEE, "Quince Trust")),
    (1, Account(dev_accounts.TRANSFER_AGENT, "Rowan Registry")),
    (1, Account(dev_accounts.LEAD_AGENT, "Spruce Loan Agency")),
    (1, replace(dev_accounts.SUPPLIER, name="Teak Hardware")),
    (1, dev_accounts.LENDERS[0]),
    (2, dev_accounts.SECOND_OPERATOR),
    (3, dev_accounts.THIRD_OPERATOR),
)
"""Each party, after the id of a cluster in which it has a role."""


async def introduce_parties(platform: Platform) -> None:
    """Sign the names, and store them for this machine's pages and commands."""
    oracle = platform.oracle.address
    directory = Directory(platform.client, oracle)
    for cluster_id, party in _PARTIES:
        announcement = Announcement(
            service="party",
            signer=party.address,
            cluster_id=cluster_id,
            url="",
            # A name from `cluster introduce` has a higher number, so it takes precedence.
            number=1,
            name=f"{party.name} (example)",
        )
        signature = party.signer.sign(announcement.message(platform.chain_id, oracle).digest)
        await directory.accept(replace(announcement, signature=signature))


async def announce_gateway(platform: Platform, cluster_id: int, url: str) -> None:
    """Store the gateway's URL, signed by the operator, so that commands can read its sales."""
    operator = dev_accounts.operator()

    async def sign(message: TypedMessage) -> bytes:
        return operator.sign(message.digest)

    wanted = Announcement(
        service="gateway",
        signer=operator.address,
        cluster_id=cluster_id,
        url=url,
        number=await platform.now(),
    )
    # The holders may have replaced the operator in an earlier run.
    with suppress(NotAuthorised):
        await Directory(platform.client, platform.oracle.address).announce(wanted, sign)
