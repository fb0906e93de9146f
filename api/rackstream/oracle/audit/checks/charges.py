"""Compares what gateways collected with what the given receipts charge, in 10⁻⁶ dollars.

The auditor usually has the receipts of only some payers, so each session key is checked separately.
The check of a key is conclusive in any of these cases:

- It has paid no more than its receipts charge.
- All receipts of the gateway up to this collection are known.
- All receipts of the key up to this collection were given. The audit assumes so if it has the last
  page of the key's receipt list, and also a receipt that is newer than the collection.

An x402 payment is compared with its own receipt.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from itertools import chain
from typing import NamedTuple

from rackstream.domain.payments.eip3009 import receipt_id_of, unused_hash_of
from rackstream.domain.payments.receipts import NOBODY
from rackstream.domain.payments.voucher_batches import key_tail
from rackstream.domain.payments.x402_batches import ExactBatch
from rackstream.domain.types import Address, Digest
from rackstream.oracle.audit.checks.finding import Line


class KeyChannel(NamedTuple):
    """A payer's key at a gateway. Events contain only the key's last 40 bits, `key_tail`."""

    payer: Address
    key_tail: int
    gateway: Address

    @classmethod
    def of(cls, payer: Address, key: Address, gateway: Address) -> KeyChannel:
        return cls(payer, key_tail(key), gateway)

    @property
    def name(self) -> str:
        return f"payer {self.payer}, key ending in {self.key_tail:010x}"


class KnownReceipt(NamedTuple):
    """A verified receipt, reduced to the fields that the audit needs, to save memory.

    `root` is the Merkle root of its collection, if the gateway has given a valid proof.
    """

    id: bytes
    gateway: Address
    payer: Address
    key: Address
    charge_usd6: int
    root: Digest | None
    cluster_id: int
    served_at: int

    @property
    def channel(self) -> KeyChannel:
        return KeyChannel.of(self.payer, self.key, self.gateway)


class Comparison(NamedTuple):
    """The result of comparing collected money with receipts.

    `compared` is the number of payers that could be checked. `unknown` is the number of payers for
    whom receipts are missing. `excess` lists the amounts collected beyond the receipts.
    """

    compared: int
    unknown: int
    excess: Sequence[Line]

    @property
    def lines(self) -> Sequence[Line]:
        return self.excess or [Line("collected beyond receipts", 0, 0)]


class Charges:
    """Checks that gateways collected no more than their receipts charge. For each collection, call
    `add` and then a `compare_…` method.

    Args:
        receipts: All given receipts, by their Merkle leaf.
        listed_until: The Unix time of each key's newest receipt, if all its receipts were given.
    """

    def __init__(
        self, receipts: Mapping[Digest, KnownReceipt], listed_until: Mapping[KeyChannel, int]
    ) -> None:
        self._receipts = receipts
        self._listed_until = listed_until
        self._given = Counter[KeyChannel]()
        self._under_root: dict[tuple[Address, Digest], list[Digest]] = {}
        self._exact: dict[tuple[Address, bytes], KnownReceipt] = {}
        for leaf, receipt in receipts.items():
            self._given[receipt.channel] += receipt.charge_usd6
            if receipt.root is not None:
                self._under_root.setdefault((receipt.gateway, receipt.root), []).append(leaf)
            if receipt.key == NOBODY:
                self._exact[receipt.gateway, receipt.id] = receipt
        self._charged = Counter[KeyChannel]()
        self._reported = Counter[KeyChannel]()
        self._unknown: set[Address] = set()
        """The gateways that published a Merkle leaf whose receipt is missing."""
        self._without_leaves: set[Address] = set()
        """The gateways that have a batch whose Merkle leaves are missing."""
        self.counted: set[Digest] = set()
        """The Merkle leaves of the receipts that were found in a batch of their gateway."""

    def add(
        self,
        gateway: Address,
        root: Digest,
        leaves: Collection[Digest] | None,
        *,
        is_x402: bool = False,
    ) -> None:
        """Add the charges of the receipts under a Merkle root, counting each receipt once. `leaves`
        is None if the gateway's batch is unavailable."""
        if leaves is None and not is_x402:
            self._without_leaves.add(gateway)
        for leaf in chain(leaves or (), self._under_root.get((gateway, root), ())):
            receipt = self._receipts.get(leaf)
            if receipt is None or receipt.gateway != gateway:
                if not is_x402:
                    self._unknown.add(gateway)
            elif leaf not in self.counted:
                self.counted.add(leaf)
                self._charged[receipt.channel] += receipt.charge_usd6

    def compare_vouchers(self, collected_usd6: Mapping[KeyChannel, int], at: int) -> Comparison:
        """Compare each key's total payments with its receipts. `at` is the Unix second of the
        collection. Each excess is reported only once."""
        compared = 0
        unknown = 0
        excess = []
        for channel, collected in collected_usd6.items():
            beyond = collected - self._charged[channel] - self._reported[channel]
            if beyond <= 0:
                compared += 1
            elif self._is_complete(channel, beyond, at):
                compared += 1
                self._reported[channel] += beyond
                excess.append(Line(f"collected beyond receipts, {channel.name}", 0, beyond))
            else:
                unknown += 1
        return Comparison(compared, unknown, excess)

    def _is_complete(self, channel: KeyChannel, beyond_usd6: int, at: int) -> bool:
        """Whether enough receipts are known to prove that `beyond_usd6` was overcharged."""
        if channel.gateway in self._without_leaves:
            not_counted = self._given[channel] - self._charged[channel]
            if beyond_usd6 <= not_counted:
                return False
        elif channel.gateway not in self._unknown:
            return True
        return at <= self._listed_until.get(channel, -1)

    def compare_x402(
        self,
        gateway: Address,
        batch: ExactBatch,
        credits: Sequence[int],
        leaves: Collection[Digest] | None,
    ) -> Comparison:
        """Compare each payer's x402 payments in a batch with its receipts. Payments that failed or
        were settled by somebody else are left out, because the batch did not receive their money.

        Args:
            credits: The `entries` of the Credited event, each a packed payer and amount.
            leaves: The Merkle leaves under the batch's root; None if they are not known.

        Raises Incoherent if a payer was credited more than it had paid.
        """
        under_root = frozenset(leaves or ())
        unexplained = under_root - self.counted
        payments = [
            (paid, Digest(paid.nonce.to_bytes(32))) for paid in batch.payments if paid is not None
        ]
        unused = {unused_hash_of(paid.payer, nonce) for paid, nonce in payments}
        is_complete = leaves is not None and unexplained <= unused
        charged = Counter[Address]()
        incomplete = set[Address]()
        for payment, nonce in payments:
            receipt = self._exact.get((gateway, receipt_id_of(payment.payer, nonce)))
            if receipt is not None:
                charged[payment.payer] += min(receipt.charge_usd6, payment.amount_usd6)
            elif unused_hash_of(payment.payer, nonce) not in under_root and not is_complete:
                # The missing receipt could account for the whole payment.
                charged[payment.payer] += payment.amount_usd6
                incomplete.add(payment.payer)
        excess = []
        income = batch.income_by_payer(credits)
        for payer, paid in income.items():
            if paid > charged[payer]:
                incomplete.discard(payer)
                beyond = paid - charged[payer]
                excess.append(Line(f"collected beyond receipts, payer {payer}", 0, beyond))
        return Comparison(len(income) - len(incomplete), len(incomplete), excess)
