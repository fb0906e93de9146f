"""Shares that a test funds itself, and the expected income."""

from dataclasses import dataclass, replace
from fractions import Fraction

from ape import chain
from ape.api import AccountAPI, ReceiptAPI
from ape.contracts import ContractInstance

from rackstream.chain import roles
from tests.model.stream import end_of_funding
from tests.support.chain import built
from tests.support.contracts.scenario import Scenario, travel_to
from tests.support.contracts.system import deploy_share

SCALE = 2**72
MIN_SUPPLY = 10**6
DAY = 86_400
BOUNDARY_SECONDS = 14_400
UINT256_MAX = 2**256 - 1


def deploy_open_share(
    scenario: Scenario,
    cluster_id: int,
    waterfall: AccountAPI | str,
    stablecoin: ContractInstance | None = None,
    enforcement: ContractInstance | None = None,
) -> ContractInstance:
    """Deploy a share that is funded by `waterfall`, any account. The scenario's deployer acts as
    its desk, and as its enforcement unless another one is given.
    """
    system, deployer = scenario.system, scenario.deployer
    extension = deployer.deploy(
        built.ShareExtension,
        system.authority,
        system.registry,
        system.identity,
        waterfall,
        stablecoin or system.stablecoin,
        enforcement or deployer,
        deployer,
        system.capital,
    )
    open_system = replace(system, extension=extension)
    return deploy_share(open_system, cluster_id, "Open share", "OPEN", deployer)


@dataclass(frozen=True)
class OpenShare:
    """A share in Funding. Its waterfall is an account that has money and approved the share."""

    scenario: Scenario
    cluster_id: int
    share: ContractInstance
    funder: AccountAPI

    def fund(self, amount_usd6: int, at: int | None = None) -> ReceiptAPI:
        """Stream an amount from the second `at`, or from the next block on."""
        if at is not None:
            chain.pending_timestamp = at
        receipt: ReceiptAPI = self.share.fund(amount_usd6, 1, sender=self.funder)
        return receipt

    def earned(self, owner: AccountAPI | str) -> Fraction:
        """The claimed and unclaimed income of `owner` in 10⁻⁶ dollars, as an exact fraction."""
        state = self.share.accountState(owner)
        return Fraction(state.claimedUsd6 * SCALE + state.earned, SCALE)

    def is_conserved(self, *owners: AccountAPI | str) -> bool:
        """Whether all funded money is accounted for, if only `owners` ever held shares."""
        stream = self.share.streamState()
        accounts = [self.share.accountState(owner) for owner in owners]
        claimed = sum(account.claimedUsd6 for account in accounts)
        parts = (
            claimed * SCALE,
            sum(account.earned for account in accounts),
            stream.indexRemainder,
            stream.unstreamed,
            stream.fundingRemainder,
        )
        return bool(stream.fundedUsd6 * SCALE == sum(parts))


def streamed(amount_usd6: int, start: int, at: int) -> Fraction:
    """The part of a funding from second `start` that has streamed at second `at`."""
    end = end_of_funding(start)
    return Fraction(amount_usd6 * (min(at, end) - start), end - start)


def is_close(value: Fraction, exact: Fraction | int) -> bool:
    """Whether the difference is within the fractions that the stream carries, far below a unit."""
    return abs(value - exact) < Fraction(1, 2**20)


def is_rounded_down(units: int, exact: Fraction) -> bool:
    """Whether `units` are the whole units of `exact`, minus the fractions that the stream carries.

    If `exact` is whole, the result may be one lower, depending on the seconds at which the test
    runs.
    """
    return -Fraction(1, 2**20) < exact - units < 1 + Fraction(1, 2**20)


def next_boundary() -> int:
    """The first boundary at which the next block can be mined."""
    return -(-int(chain.pending_timestamp) // BOUNDARY_SECONDS) * BOUNDARY_SECONDS


def now() -> int:
    """The newest block's timestamp."""
    return int(chain.blocks.head.timestamp)


def past(receipt: ReceiptAPI) -> int:
    """The timestamp of a receipt; returns when it is in the past, because votes can only be read
    then.
    """
    travel_to(receipt.timestamp + 1)
    return int(receipt.timestamp)


def delegate(share: ContractInstance, to: AccountAPI | str, sender: AccountAPI) -> ReceiptAPI:
    """Call `share.delegate(to)`; ape has its own attribute with that name."""
    receipt: ReceiptAPI = share.invoke_transaction("delegate", to, sender=sender)
    return receipt


def set_held(
    held_share: OpenShare, owner: AccountAPI, admin: AccountAPI, encumbered: int, frozen: int
) -> None:
    """Encumber and freeze these amounts of the owner's shares. The scenario's deployer, who is
    enforcement of open shares, is also the taker.
    """
    system, deployer = held_share.scenario.system, held_share.scenario.deployer
    if encumbered:
        system.authority.grantRole(roles.ENCUMBRANCER_ROLE, deployer, 0, sender=admin)
        held_share.share.encumber(deployer, encumbered, sender=owner)
    if frozen:
        held_share.share.setFrozenTokens(owner, frozen, sender=deployer)
