"""Orders on shares: takers, recovered wallets, and a cluster with both offices."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from enum import IntEnum
from typing import Any, NamedTuple

import pytest
from ape import chain
from ape.api import AccountAPI, ReceiptAPI
from ape.contracts import ContractInstance
from ape.exceptions import CustomError

from rackstream.chain import roles
from tests.support.contracts.income import SCALE, UINT256_MAX, OpenShare, deploy_open_share
from tests.support.contracts.scenario import USD, Scenario, travel_to

ALL = 2**64 - 1
"""The frozen amount that stands for all shares, and for their income."""
NEVER = 2**40 - 1
DAY = 86_400
FREEZE_SECONDS = FREEZE_COOLDOWN = 30 * DAY
FORCED_TRANSFER_DELAY = 30 * DAY
RECOVERY_DELAY = 14 * DAY
ORDER_LIFE = 90 * DAY
REFERENCE = b"\x0d" * 32
ZERO_ADDRESS = "0x" + "00" * 20

type Wallet = AccountAPI | str


class FreezeState(NamedTuple):
    """An account's freeze. `expires_at` applies to the part that is not confirmed."""

    frozen: int
    confirmed: int = 0
    expires_at: int = 0
    cooldown_until: int = 0


class OrderKind(IntEnum):
    """IEnforcement.OrderKind."""

    FORCED_TRANSFER = 0
    RECOVERY = 1


class OrderStatus(IntEnum):
    """IEnforcement.OrderStatus."""

    NONE = 0
    PROPOSED = 1
    CONFIRMED = 2
    EXECUTED = 3
    CANCELLED = 4


def open_registered_share(
    scenario: Scenario, funder: AccountAPI, enforcement: ContractInstance | None = None
) -> OpenShare:
    """A cluster in Funding; `funder` funds its registered share. See `deploy_open_share`."""
    cluster_id = scenario.register_cluster()
    share = deploy_open_share(scenario, cluster_id, funder, enforcement=enforcement)
    scenario.system.registry.registerShare(cluster_id, share, sender=scenario.registrar)
    scenario.system.registry.openFunding(cluster_id, sender=scenario.registrar)
    scenario.give_usd(funder, 10**9 * USD)
    scenario.system.stablecoin.approve(share, UINT256_MAX, sender=funder)
    return OpenShare(scenario, cluster_id, share, funder)


def close_books(held_share: OpenShare) -> None:
    """Funding → Live → Retired, then close the books."""
    scenario = held_share.scenario
    scenario.system.registry.goLive(held_share.cluster_id, sender=scenario.issuer)
    scenario.system.registry.retire(held_share.cluster_id, sender=scenario.issuer)
    held_share.share.closeBooks(sender=scenario.deployer)


def let_take(scenario: Scenario, admin: AccountAPI, *takers: Wallet) -> None:
    """Let holders encumber shares to `takers`."""
    for taker in takers:
        scenario.system.authority.grantRole(roles.ENCUMBRANCER_ROLE, taker, 0, sender=admin)


def investor_of(wallet: Wallet) -> bytes:
    """The investor that `Scenario.attest` assigns to a wallet's owner."""
    return bytes.fromhex(str(getattr(wallet, "address", wallet))[2:34])


def attest_replacement(scenario: Scenario, lost: Wallet, replacement: Wallet) -> None:
    """Attest `replacement` for the investor of `lost`."""
    scenario.attest(replacement, investorId=investor_of(lost))


@contextmanager
def reverts_in_inner_call(error: Any, **values: Any) -> Iterator[None]:
    """Expect a revert with `error` and these values from a contract further down the call. Ape
    confuses errors of the same name in different ABIs.
    """
    with pytest.raises(CustomError) as caught:
        yield
    assert caught.value.abi.selector == error.abi.selector
    assert caught.value.inputs.items() >= values.items()


def is_conserved(
    share: ContractInstance, owners: Iterable[Wallet], interests: Iterable[tuple[Wallet, Wallet]]
) -> bool:
    """Whether all funded money is accounted for, if only `owners` ever held shares and only the
    (owner, payee) pairs in `interests` were assigned income.
    """
    stream = share.streamState()
    accounts = [share.accountState(owner) for owner in owners]
    others = [share.interestState(owner, payee) for owner, payee in interests]
    paid = sum(a.claimedUsd6 for a in accounts) + sum(i.claimed for i in others)
    earned = sum(a.earned for a in accounts) + sum(i.earned for i in others)
    rest = stream.indexRemainder + stream.unstreamed + stream.fundingRemainder
    return bool(stream.fundedUsd6 * SCALE == paid * SCALE + earned + rest)


@dataclass(frozen=True)
class EnforcedCluster:
    """A cluster in Funding with both offices. Enforcement controls its share."""

    held_share: OpenShare
    enforcement: ContractInstance
    agent: AccountAPI
    trustee: AccountAPI

    @property
    def share(self) -> ContractInstance:
        return self.held_share.share

    @property
    def cluster_id(self) -> int:
        return self.held_share.cluster_id

    def freeze(self, account: Wallet, amount: int = ALL) -> ReceiptAPI:
        receipt: ReceiptAPI = self.enforcement.freeze(
            self.cluster_id, account, amount, REFERENCE, sender=self.agent
        )
        return receipt

    def confirm_freeze(self, account: Wallet, amount: int = ALL) -> ReceiptAPI:
        receipt: ReceiptAPI = self.enforcement.confirmFreeze(
            self.cluster_id, account, amount, sender=self.trustee
        )
        return receipt

    def unfreeze(self, account: Wallet, down_to: int, by: AccountAPI) -> ReceiptAPI:
        receipt: ReceiptAPI = self.enforcement.unfreeze(
            self.cluster_id, account, down_to, sender=by
        )
        return receipt

    def lapse(self, account: Wallet, by: AccountAPI) -> ReceiptAPI:
        receipt: ReceiptAPI = self.enforcement.lapseFreeze(self.cluster_id, account, sender=by)
        return receipt

    def propose_transfer(self, owner: Wallet, to: Wallet, amount: int) -> int:
        """Propose a forced transfer; returns its id."""
        self.enforcement.proposeForcedTransfer(
            self.cluster_id, owner, to, amount, REFERENCE, sender=self.agent
        )
        return int(self.enforcement.orderCount())

    def propose_recovery(self, lost: Wallet, replacement: Wallet) -> int:
        """Propose a recovery; returns its id."""
        self.enforcement.proposeRecovery(
            self.cluster_id, lost, replacement, REFERENCE, sender=self.agent
        )
        return int(self.enforcement.orderCount())

    def confirm(self, order_id: int) -> ReceiptAPI:
        receipt: ReceiptAPI = self.enforcement.confirmOrder(order_id, sender=self.trustee)
        return receipt

    def confirm_and_wait(self, order_id: int) -> None:
        """Confirm an order and wait until the next block can execute it."""
        self.confirm(order_id)
        chain.pending_timestamp = self.enforcement.order(order_id).executableAt

    def recover(self, lost: Wallet, replacement: AccountAPI) -> ReceiptAPI:
        """Freeze completely, propose, confirm, wait and execute."""
        if self.share.getFrozenTokens(lost) != ALL:
            self.freeze(lost)
        order_id = self.propose_recovery(lost, replacement)
        self.confirm_and_wait(order_id)
        receipt: ReceiptAPI = self.enforcement.executeOrder(order_id, sender=replacement)
        return receipt

    def freeze_state(self, account: Wallet) -> FreezeState:
        """The account's freeze. Also checks it against the share."""
        found: Any = self.enforcement.freezeOf(self.cluster_id, account)
        assert found.amount == self.share.getFrozenTokens(account)
        assert (found.expiresAt != 0) == (found.amount > found.confirmedAmount)
        assert found.confirmedAmount <= found.amount
        return FreezeState(found.amount, found.confirmedAmount, found.expiresAt, found.notBefore)

    def wait(self, seconds: int) -> None:
        travel_to(int(chain.blocks.head.timestamp) + seconds)


def recover_wallet(
    scenario: Scenario, lost: Wallet, replacement: AccountAPI, *, agent: AccountAPI
) -> None:
    """Replace a wallet in cluster 1, whose transfer agent is `agent`, and lift the freeze."""
    enforcement = scenario.system.enforcement
    attest_replacement(scenario, lost, replacement)
    enforcement.freeze(1, lost, ALL, REFERENCE, sender=agent)
    enforcement.proposeRecovery(1, lost, replacement, REFERENCE, sender=agent)
    order_id = enforcement.orderCount()
    enforcement.confirmOrder(order_id, sender=scenario.trustee)
    chain.pending_timestamp = enforcement.order(order_id).executableAt
    enforcement.executeOrder(order_id, sender=replacement)
    enforcement.unfreeze(1, replacement, 0, sender=scenario.trustee)
