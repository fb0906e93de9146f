"""Transactions that holders sign with their own wallet: encodes them, and reads what they did.

The server has no key and sends nothing. Before it returns calldata, it asks the contracts what the
transaction would do now, so that the page can name an obstacle before the wallet opens.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

import structlog

from rackstream.chain.abi import decode_revert
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import ClusterRegistry, ClusterShare, HolderDesk, Stablecoin
from rackstream.chain.deployments import Deployment
from rackstream.chain.views import Receipt
from rackstream.concurrency import map_concurrently
from rackstream.domain.signing.codec import parse_address, to_hex
from rackstream.errors import (
    ChainError,
    Conflict,
    ContractReverted,
    OutOfRange,
    UndecodableAnswer,
    UnknownCluster,
)
from rackstream.formatting import dollars, exact_dollars
from rackstream.types import Address, ClusterId, Digest
from rackstream.web.wording import short

_log = structlog.get_logger("rackstream.web")

MAX_CLAIMS: Final = 32
"""Clusters claimed in one transaction. The limit of HolderDesk is twice as high."""

MAX_CLUSTERS: Final = 1_000
"""Clusters in one request."""

_PARALLEL_CLAIMS: Final = 4
"""Simulated claims at a time. Each is a request of its own."""

_CENT: Final = 10_000
_NOTHING: Final = "ClusterShare_NothingToClaim"
_REASONS: Final = {
    _NOTHING: "There is nothing to claim yet.",
    "ClusterShare_IncomeFrozen": "An order has frozen this address and holds its income."
    " The income stays yours.",
    "ClusterShare_InvalidPayee": "The share’s own contract cannot be paid. Choose another address.",
    "HolderDesk_TooLittleGas": "The transaction had too little gas. Claim again with the gas limit"
    " that your wallet suggests.",
}
_MONEY_REASONS: Final = {
    "blacklisted": "The stablecoin’s issuer has blocked the address that would be paid.",
    "paused": "The stablecoin’s issuer has paused all payments. Your income stays yours.",
}
"""By a word in the reason of a stablecoin such as USDC."""

NO_REASON: Final = "The contract gave no reason. The transaction may have had too little gas."
"""Of a transaction that failed."""


class TransactionRefused(Conflict):
    """A contract would refuse the transaction now; the message is for the page's reader."""

    code = "transaction-refused"


@dataclass(frozen=True, slots=True)
class PreparedTransaction:
    """What the wallet signs. `text` says what it does. After an approval, the reader's transaction
    itself has to be asked for again.
    """

    to: Address
    data: bytes
    text: str
    is_approval: bool = False


@dataclass(frozen=True, slots=True)
class Outcome:
    """What a mined transaction did."""

    block: int
    has_succeeded: bool
    text: str


class WalletActions:
    """Prepares and follows the transactions of a deployment's holders."""

    def __init__(self, client: ChainClient, deployment: Deployment) -> None:
        self._client = client
        self._deployment = deployment

    async def claim(self, owner: Address, cluster_ids: Sequence[ClusterId]) -> PreparedTransaction:
        """A claim of `owner`'s income in these clusters, at most MAX_CLAIMS: the largest amounts.
        Those that cannot pay are left out.

        Raises TransactionRefused if none can pay, UnknownCluster.
        """
        shares = await self._shares_of(cluster_ids)
        amounts = await asyncio.gather(*(one.claimable_usd6(owner) for one in shares.values()))
        earned = {one: usd6 for one, usd6 in zip(shares, amounts, strict=True) if usd6}
        waiting = sorted(earned, key=earned.__getitem__, reverse=True)
        due: dict[ClusterId, int] = {}
        refusals: dict[ClusterId, ContractReverted] = {}
        while waiting and len(due) < MAX_CLAIMS:
            room = MAX_CLAIMS - len(due)
            tried, waiting = waiting[:room], waiting[room:]
            answers = await map_concurrently(
                lambda one: _would_claim(shares[one], owner), tried, _PARALLEL_CLAIMS
            )
            for cluster_id, answer in zip(tried, answers, strict=True):
                if isinstance(answer, int):
                    due[cluster_id] = answer
                elif answer.name != _NOTHING:
                    refusals[cluster_id] = answer
        if not due:
            raise TransactionRefused(
                _cannot_pay(refusals) or await self._why_nothing(owner, shares.values()),
                value=owner,
            )
        chosen = sorted(due)
        payees = await asyncio.gather(*(shares[one].payee_of(owner) for one in chosen))
        text = _paid("pays" if len(chosen) == 1 else "pay", due, set(payees))
        if waiting:
            text += f" Claim again for the other {len(waiting)}."
        if refusals:
            text += f" {_cannot_pay(refusals)}"
        if len(chosen) == 1:
            share = shares[chosen[0]]
            return PreparedTransaction(share.address, share.encode_claim_for(owner), text)
        desk = HolderDesk(self._client, self._deployment.address_of("HolderDesk"))
        return PreparedTransaction(desk.address, desk.encode_claim_many(owner, chosen), text)

    async def set_payee(
        self, owner: Address, cluster_id: ClusterId, payee: Address
    ) -> PreparedTransaction:
        """A change of the address that `owner`'s claims in a cluster are paid to.

        Raises TransactionRefused if `payee` cannot be paid or `owner` has no say, UnknownCluster.
        """
        share = (await self._shares_of([cluster_id]))[cluster_id]
        successor, is_blocked = await asyncio.gather(
            share.successor_of(owner), self._is_blacklisted(payee)
        )
        if successor is not None:
            raise TransactionRefused(_recovered(successor), value=owner)
        if is_blocked:
            raise TransactionRefused(_MONEY_REASONS["blacklisted"], value=payee)
        records = [*self._deployment.singletons.values(), *self._deployment.shares.values()]
        if payee in {self._deployment.stablecoin, *(one.address for one in records)}:
            raise TransactionRefused(
                "This is a contract of the platform: what is paid to it is lost."
                " Choose another address.",
                value=payee,
            )
        data = share.encode_set_payee(payee)
        try:
            await self._client.call(share.address, data, sender=owner)
        except ContractReverted as refusal:
            raise TransactionRefused(reason_of(refusal), value=payee) from refusal
        text = f"Later claims in cluster {cluster_id} are paid to {payee}."
        return PreparedTransaction(share.address, data, text)

    async def outcome(
        self, owner: Address, tx_hash: Digest, cluster_ids: Sequence[ClusterId]
    ) -> Outcome | None:
        """What a transaction of `claim` or `set_payee` did; None while it is not mined."""
        receipt = await self._client.receipt(tx_hash)
        if receipt is None:
            return None
        if not receipt.succeeded:
            refusal = await revert_of(self._client, receipt)
            reason = NO_REASON if refusal is None else reason_of(refusal)
            return Outcome(receipt.block_number, False, reason)
        shares = await self._shares_of(cluster_ids)
        return Outcome(receipt.block_number, True, self._what_it_did(owner, receipt, shares))

    def _what_it_did(
        self, owner: Address, receipt: Receipt, shares: dict[ClusterId, ClusterShare]
    ) -> str:
        paid: dict[ClusterId, int] = {}
        payees: set[Address] = set()
        changes = ""
        for cluster_id, share in shares.items():
            for event in share.decode_logs(receipt.logs):
                if event.fields.get("owner") != owner:
                    continue
                if event.name == "IncomeClaimed":
                    paid[cluster_id] = event.fields["amountUsd6"]
                    payees.add(event.fields["payee"])
                elif event.name == "PayeeChanged":
                    changes += f"Claims in cluster {cluster_id} now go to {event.fields['payee']}."
        if changes:
            return changes
        skipped: dict[ClusterId, ContractReverted] = {}
        if "HolderDesk" in self._deployment.contracts:
            desk = HolderDesk(self._client, self._deployment.address_of("HolderDesk"))
            skipped = {
                event.fields["clusterId"]: decode_revert(event.fields["reason"])
                for event in desk.decode_logs(receipt.logs)
                if event.name == "ClaimSkipped"
            }
        words = [_paid("paid", paid, payees)] if paid else ["Nothing was paid."]
        if skipped:
            words.append(_cannot_pay(skipped))
        elif not paid:
            words.append("The income had been claimed before.")
        return " ".join(words)

    async def _why_nothing(self, owner: Address, shares: Iterable[ClusterShare]) -> str:
        successors = await asyncio.gather(*(share.successor_of(owner) for share in shares))
        successor = next((one for one in successors if one is not None), None)
        return _REASONS[_NOTHING] if successor is None else _recovered(successor)

    async def _shares_of(self, cluster_ids: Sequence[ClusterId]) -> dict[ClusterId, ClusterShare]:
        if not 0 < len(cluster_ids) <= MAX_CLUSTERS:
            raise OutOfRange("clusters", len(cluster_ids), 1, MAX_CLUSTERS)
        registry = ClusterRegistry(self._client, self._deployment.address_of("ClusterRegistry"))

        async def share_of(cluster_id: ClusterId) -> ClusterShare:
            try:
                address = (await registry.cluster(cluster_id)).share
            except ContractReverted as error:
                raise UnknownCluster(cluster_id) from error
            if address is None:
                raise UnknownCluster(cluster_id)
            return ClusterShare(self._client, address)

        shares = await asyncio.gather(*(share_of(one) for one in cluster_ids))
        return dict(zip(cluster_ids, shares, strict=True))

    async def _is_blacklisted(self, account: Address) -> bool:
        """Whether the stablecoin's issuer has blocked an account. Not every stablecoin can."""
        if self._deployment.stablecoin is not None:
            with suppress(ContractReverted, UndecodableAnswer):
                return await Stablecoin(self._client, self._deployment.stablecoin).is_blacklisted(
                    account
                )
        return False


async def revert_of(client: ChainClient, receipt: Receipt) -> ContractReverted | None:
    """The error of a failed transaction: nodes do not keep it, so the call is repeated at its
    block. None if it cannot be found.
    """
    sent: Any = await client.request("eth_getTransactionByHash", [to_hex(receipt.tx_hash)])
    if sent is not None and sent.get("to"):
        to, sender = parse_address(sent["to"], "to"), parse_address(sent["from"], "from")
        data = bytes.fromhex(sent["input"].removeprefix("0x"))
        try:
            await client.call(to, data, sender=sender, block=receipt.block_number)
        except ContractReverted as refusal:
            return refusal
        except ChainError as error:
            # Such as a node without the state of that block.
            _log.warning("reason of a failed transaction not found", reason=error.message)
    return None


def reason_of(refusal: ContractReverted) -> str:
    """A contract's error as a sentence for holders."""
    if refusal.name in _REASONS:
        return _REASONS[refusal.name]
    reason = str(refusal.arguments.get("reason", "")).lower()
    for word, text in _MONEY_REASONS.items():
        if word in reason:
            return text
    fields = ", ".join(f"{name}={value}" for name, value in refusal.arguments.items())
    return f"The contract refuses it: {refusal.name}({fields})."


async def _would_claim(share: ClusterShare, owner: Address) -> int | ContractReverted:
    """What a claim would pay now, or the contract's error."""
    try:
        return await share.would_claim(owner)
    except ContractReverted as refusal:
        return refusal


def _paid(verb: str, amounts: Mapping[ClusterId, int], payees: Collection[Address]) -> str:
    usd6 = sum(amounts.values())
    amount = dollars(usd6) if usd6 >= _CENT else exact_dollars(usd6)
    source = f"{len(amounts)} clusters" if len(amounts) > 1 else f"Cluster {min(amounts)}"
    to = short(min(payees)) if len(payees) == 1 else f"{len(payees)} addresses"
    return f"{source} {verb} {amount} to {to}."


def _cannot_pay(refusals: Mapping[ClusterId, ContractReverted]) -> str:
    return " ".join(
        f"Cluster {cluster_id} cannot pay now. {reason_of(refusal)}"
        for cluster_id, refusal in refusals.items()
    )


def _recovered(successor: Address) -> str:
    return f"This wallet was lost and replaced: all that it had is now at {successor}."
