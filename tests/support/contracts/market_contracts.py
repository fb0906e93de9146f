"""The market's contracts on a cluster of 64 GPUs. Offers and statements are built from the
interfaces' descriptions, without the package's own encoders."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from tests.support.chain.containers import contracts
from tests.support.contracts.compliance import limits
from tests.support.contracts.oracle import quorum_of, reporter_keys
from tests.support.contracts.revenue import FREE, REF
from tests.support.contracts.scenario import EPOCH_SECONDS, SHARE, USD, Scenario, travel_to

START = 2_000_000_000 // 86_400 * 86_400
"""Always the same second, so that gas can be measured again."""
FIRST_EPOCH = START // EPOCH_SECONDS + 1
EXPIRES_AT = START + 30 * 86_400
GPUS = 64
HOLDING = 10_000 * SHARE
CASH = 10**16
ANYONE = "0x" + "00" * 20
REPORTERS = reporter_keys(4)

_STATEMENT = {
    "leaseId": "uint256",
    "fromEpoch": "uint32",
    "untilEpoch": "uint32",
    "missingGpuSeconds": "uint64",
}


class ShareTerms(NamedTuple):
    """The contract's ShareOffer."""

    maker: str
    taker: str
    cluster_id: int
    is_sale: bool = True
    shares: int = 4_000 * SHARE
    min_shares: int = 0
    price: int = 30_400_000
    expires_at: int = EXPIRES_AT
    salt: int = 0x12345678


class LeaseTerms(NamedTuple):
    """The contract's LeaseOffer."""

    maker: str
    taker: str
    cluster_id: int
    gpus: int = GPUS
    price: int = 2_200_000
    from_epoch: int = FIRST_EPOCH
    until_epoch: int = FIRST_EPOCH + 2_000
    min_hours: int = 1
    fee_bps: int = 1_000
    terms_hash: bytes = b"\x33" * 32
    expires_at: int = EXPIRES_AT
    salt: int = 0x12345678


class CreditTerms(NamedTuple):
    """The contract's LoanOffer."""

    maker: str
    taker: str
    cluster_id: int
    amount: int = 200_000 * USD
    min_amount: int = 0
    limit: int = 15 * USD
    rate_bps: int = 1_100
    notice_days: int = 7
    expires_at: int = EXPIRES_AT
    salt: int = 0x12345678


@dataclass(frozen=True)
class MarketContracts:
    scenario: Scenario
    market: ContractInstance
    leases: ContractInstance
    share: ContractInstance
    cluster_id: int

    @property
    def capacity(self) -> LeaseTerms:
        """An offer of all GPUs."""
        return LeaseTerms(str(self.scenario.operator.address), ANYONE, self.cluster_id)

    def signed(self, *statement: int) -> tuple[tuple[int, ...], bytes]:
        """The arguments of `settle`: a Statement's fields, and a quorum's signatures."""
        domain = {
            "name": "Rackstream Leases",
            "version": "1",
            "chainId": int(chain.provider.make_request("eth_chainId", []), 16),
            "verifyingContract": self.leases.address,
        }
        types = {"Statement": [{"name": name, "type": kind} for name, kind in _STATEMENT.items()]}
        message = dict(zip(_STATEMENT, statement, strict=True))
        signers = REPORTERS[: quorum_of(len(REPORTERS))]
        signatures = (key.sign_typed_data(domain, types, message).signature for key in signers)
        return statement, b"".join(signatures)


def open_markets(
    scenario: Scenario, oracle_admin: AccountAPI, holders: Sequence[AccountAPI]
) -> MarketContracts:
    """A cluster that streams income and has every holding rule on, ten minutes before its first
    epoch. Each holder has HOLDING and CASH, and has approved a limited amount of both."""
    system, issuer, usd = scenario.system, scenario.issuer, scenario.system.stablecoin
    travel_to(START)
    # Not by the deployer: the address, and with it the gas of signatures, would follow its nonce.
    compiled, deploy = contracts(), scenario.trustee.deploy
    market = deploy(compiled["ShareMarket"], system.registry, usd)
    core = system.authority, system.registry, system.oracle, system.waterfall
    leases = deploy(compiled["Leases"], *core, usd)
    system.oracle.setReporters([key.address for key in REPORTERS], sender=oracle_admin)

    cluster_id = scenario.register_cluster(gpuCount=GPUS, **FREE)
    share = scenario.open_funding(cluster_id)
    rules = limits(
        minHolding=1,
        maxHolding=100 * HOLDING,
        maxHolders=1_000,
        lockedUntilDay=[1, 1, 1],
        excludesCountries=True,
    )
    system.identity.scheduleLimits(share, rules, sender=issuer)
    scenario.issue(share, holders, [HOLDING] * len(holders))
    system.registry.goLive(cluster_id, sender=issuer)
    for holder in holders:
        scenario.give_usd(holder, CASH)
        for token, spender in ((usd, market), (usd, leases), (share, market)):
            token.approve(spender, 100 * CASH, sender=holder)

    scenario.give_usd(issuer, 1_000 * USD)
    usd.approve(system.waterfall, 1_000 * USD, sender=issuer)
    system.waterfall.receiveIncome(cluster_id, 1_000 * USD, 0, REF, sender=issuer)
    chain.pending_timestamp = START + 3_000
    system.waterfall.distribute(cluster_id, sender=issuer)
    return MarketContracts(scenario, market, leases, share, cluster_id)


def open_share_loans(
    markets: MarketContracts, holders: Sequence[AccountAPI], oracle: str | None = None
) -> ContractInstance:
    """ShareLoans, with an attested loan wallet and limited allowances for each holder. `oracle`
    replaces the system's."""
    scenario, system = markets.scenario, markets.scenario.system
    core = system.registry, system.identity, oracle or system.oracle, system.waterfall
    compiled = contracts()["ShareLoans"]
    loans = scenario.trustee.deploy(compiled, *core, system.capital, system.stablecoin)
    for holder in holders:
        investor_id = scenario.attestation(holder)["investorId"]
        scenario.attest(loans.walletOf(markets.cluster_id, holder), investorId=investor_id)
        for token in (system.stablecoin, markets.share):
            token.approve(loans, 100 * CASH, sender=holder)
    return loans
