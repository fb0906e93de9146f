"""Decodes a collected batch of vouchers (`contracts/payments/VoucherBatch.sol`).

The calldata and events show how much each voucher paid for each `Work`: a model on a cluster.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from rackstream.domain.errors import BadSignature, Malformed
from rackstream.domain.payments.vouchers import Allocation, Split, voucher_message
from rackstream.domain.payments.work import Work
from rackstream.domain.signing.codec import address_bytes, to_address
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import recover
from rackstream.domain.types import Address

_BY_CONTRACT: Final = 0x80
_KEY_TAIL: Final = 2**40 - 1
_USD6: Final = 2**56 - 1


@dataclass(frozen=True, slots=True)
class PackedVoucher:
    """A voucher from a batch; `key` is None if no account can be recovered from the signature."""

    payer: Address
    key: Address | None
    cumulative_usd6: int
    allocation: Allocation


class CollectedPart(NamedTuple):
    """The amounts requested and collected from a voucher for one `Work`, in 10⁻⁶ dollars."""

    payer: Address
    key: Address
    work: Work
    requested_usd6: int
    collected_usd6: int


class CollectedEntry(NamedTuple):
    """An entry of the event VouchersCollected. `key_tail` is the session key's last 40 bits."""

    payer: Address
    key_tail: int
    amount_usd6: int

    @classmethod
    def of(cls, entry: int) -> CollectedEntry:
        payer = to_address((entry >> 96).to_bytes(20))
        return cls(payer, entry >> 56 & _KEY_TAIL, entry & _USD6)


def key_tail(key: Address) -> int:
    """Return the last 40 bits of a key. Events contain only this part of the key."""
    return int.from_bytes(address_bytes(key)) & _KEY_TAIL


def unpack_vouchers(
    batch: bytes, domain: Eip712Domain, gateway: Address
) -> Sequence[PackedVoucher]:
    """Decode the vouchers that were passed to the contract's `collect` function. `domain` comes
    from `payments_domain`. Raises Malformed."""
    vouchers = []
    at = 0

    def read(size: int) -> bytes:
        nonlocal at
        piece = batch[at : at + size]
        if len(piece) != size:
            raise Malformed(
                "the size of the packed vouchers", len(batch), f"{at + size} bytes or more"
            )
        at += size
        return piece

    while at < len(batch):
        (count,) = read(1)
        payer = to_address(read(20))
        cumulative = int.from_bytes(read(7))
        key: Address | None = payer
        if count & _BY_CONTRACT:
            read(int.from_bytes(read(2)))
        else:
            key = _signer(domain, payer, gateway, cumulative, read(64))
        parts = count & ~_BY_CONTRACT
        allocation: Allocation
        if parts:
            before = int.from_bytes(read(7))
            allocation = Split(
                before, [(read(1)[0], int.from_bytes(read(7))) for _ in range(parts)]
            )
        else:
            (allocation,) = read(1)
        vouchers.append(PackedVoucher(payer, key, cumulative, allocation))
    return vouchers


def _signer(
    domain: Eip712Domain, payer: Address, gateway: Address, cumulative_usd6: int, compact: bytes
) -> Address | None:
    """Recover the signer of a compact signature (ERC-2098); None if the signature is invalid."""
    v = 27 + (compact[32] >> 7)
    signature = compact[:32] + bytes([compact[32] & 0x7F]) + compact[33:] + bytes([v])
    try:
        message = voucher_message(domain, payer, gateway, cumulative_usd6)
        return recover(message.digest, signature)
    except BadSignature:
        return None


def breakdown_of(
    vouchers: Iterable[PackedVoucher],
    works: Sequence[Work],
    entries: Iterable[int],
    short_usd6: Mapping[tuple[Address, Address], int],
) -> list[CollectedPart]:
    """Return the amount that each voucher paid for each `Work` (a cluster and model).

    The contract skips a voucher whose amount is already collected, so that voucher has no entry and
    is not checked here. Raises Malformed if an entry matches no voucher, or if its voucher refers
    to a work that is not in `works`.

    Args:
        entries: The entries of the event VouchersCollected: payer, last 40 bits of the key, amount.
            If two keys of a payer end in the same bits, the entries' order tells them apart.
        short_usd6: The amounts that payers could not pay (event VoucherShort), by payer and key.
    """
    waiting: dict[tuple[Address, int], list[PackedVoucher]] = {}
    for voucher in vouchers:
        if voucher.key is not None:
            waiting.setdefault((voucher.payer, key_tail(voucher.key)), []).append(voucher)
    # A lower bound on what each channel has paid, by payer and key.
    paid_usd6: dict[tuple[Address, Address], int] = {}
    collected: list[CollectedPart] = []
    for entry in entries:
        payer, tail, left = CollectedEntry.of(entry)
        matching = waiting.get((payer, tail), [])
        while matching and not _can_pay(matching[0], left, paid_usd6):
            matching.pop(0)
        if not matching:
            raise Malformed(
                "a collected payment recorded on chain",
                hex(entry),
                "one that matches a voucher in the same transaction",
            )
        voucher = matching.pop(0)
        assert voucher.key is not None
        channel = voucher.payer, voucher.key
        before = paid_usd6.get(channel, 0)
        if isinstance(voucher.allocation, int):
            parts: Sequence[tuple[int, int]] = [
                (voucher.allocation, left + short_usd6.get(channel, 0))
            ]
            # Unless the payer lacked funds, the voucher paid up to its cumulative amount.
            paid_usd6[channel] = before + left if channel in short_usd6 else voucher.cumulative_usd6
        else:
            parts = voucher.allocation.parts
            paid_usd6[channel] = voucher.allocation.collected_usd6 + left
        for place, requested in parts:
            if place >= len(works):
                raise Malformed(
                    "a voucher's index into the batch's list of clusters and models",
                    place,
                    f"less than {len(works)}",
                )
            filled = min(requested, left)
            left -= filled
            if requested:
                collected.append(
                    CollectedPart(voucher.payer, voucher.key, works[place], requested, filled)
                )
    return collected


def _can_pay(
    voucher: PackedVoucher, amount_usd6: int, paid_usd6: Mapping[tuple[Address, Address], int]
) -> bool:
    """Whether the voucher can pay this amount, on top of what its channel has already paid."""
    assert voucher.key is not None
    before = paid_usd6.get((voucher.payer, voucher.key), 0)
    if isinstance(voucher.allocation, int):
        return before + amount_usd6 <= voucher.cumulative_usd6
    split = voucher.allocation
    return (
        before <= split.collected_usd6 <= voucher.cumulative_usd6 - amount_usd6
        and sum(requested for _, requested in split.parts) >= amount_usd6
    )
