"""One trade, one lease and one loan, to show that a deployment's market works with its core.

As a program, it first deploys to the anvil whose URL is the only argument, which must have the
chain id of Base Sepolia. The record is written to the working folder.
"""

import sys
from pathlib import Path

from ape import accounts, chain, networks
from ape.api import AccountAPI

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.transactions import MAX_GAS
from rackstream.domain.leases.lease_statement import LeaseStatement, leases_domain
from rackstream.kit.deployment import ape_project
from rackstream.kit.deployment.network import connected_chain_id
from rackstream.own.platform.rollout import RoleHolders
from tests.support.chain.ape_chain import newest_time
from tests.support.contracts.oracle import let_name_reporters, reporter_keys
from tests.support.contracts.scenario import EPOCH_SECONDS, SHARE, USD, Scenario
from tests.support.deployments.record import Record, allow_test_accounts, roll_out

_DAY = 86_400


def tour_market(
    recorded_scenario: Scenario,
    admin: AccountAPI,
    oracle_admin: AccountAPI,
    ada: AccountAPI,
    ben: AccountAPI,
) -> None:
    """In a new cluster, Ben buys shares from Ada, lends against her others, and leases GPUs."""
    system, coin = recorded_scenario.system, recorded_scenario.system.stablecoin
    market, leases, loans = system.share_market, system.leases, system.share_loans
    let_name_reporters(system, oracle_admin, admin)
    (reporter,) = reporter_keys(1)
    system.oracle.setReporters([reporter.address], sender=oracle_admin)
    cluster_id, share = recorded_scenario.live_cluster([ada], [1_000 * SHARE])
    recorded_scenario.attest(ben)
    recorded_scenario.give_usd(ben, 10_000 * USD)
    for contract in (market, leases, loans):
        coin.approve(contract, 10_000 * USD, sender=ben)
        share.approve(contract, 1_000 * SHARE, sender=ada)
    before, expires_at = coin.balanceOf(ada), newest_time() + _DAY

    sale = (ada.address, ZERO_ADDRESS, cluster_id, True, 100 * SHARE, 0, 30 * USD, expires_at, 0)
    market.post(sale, sender=ada)
    market.take(sale, 100 * SHARE, sender=ben)
    assert (share.balanceOf(ben), coin.balanceOf(ada) - before) == (100 * SHARE, 3_000 * USD)

    wallet = loans.walletOf(cluster_id, ada)
    recorded_scenario.attest(wallet, investorId=recorded_scenario.attestation(ada)["investorId"])
    loan = (ben.address, ZERO_ADDRESS, cluster_id, 1_000 * USD, 0, 10 * USD, 800, 7, expires_at, 0)
    loans.post(loan, sender=ben)
    loans.borrow(loan, ada, 500 * SHARE, 1_000 * USD, sender=ada)
    assert (share.balanceOf(wallet), coin.balanceOf(ada) - before) == (500 * SHARE, 4_000 * USD)

    first = newest_time() // EPOCH_SECONDS + 2
    terms = (8, 50 * USD, first, first + 24, 1, 0, bytes(32), expires_at, 0)
    offer = (recorded_scenario.operator.address, ZERO_ADDRESS, cluster_id, *terms)
    leases.post(offer, sender=recorded_scenario.operator)
    leases.rent(offer, 8, first, first + 2, sender=ben)
    _travel_to((first + 2) * EPOCH_SECONDS)
    # One of the 16 GPU-hours was missing.
    statement = LeaseStatement(leases.leaseCount(), first, first + 2, EPOCH_SECONDS)
    message = statement.message(leases_domain(connected_chain_id(), leases.address))
    paid = coin.balanceOf(ben)
    leases.settle(statement, reporter.unsafe_sign_hash(message.digest).signature, sender=ben)
    assert coin.balanceOf(ben) - paid == 50 * USD
    leases.passRent(cluster_id, sender=ben)
    assert coin.balanceOf(leases) == 0

    system.waterfall.distribute(cluster_id, sender=ben)
    _travel_to(newest_time() + 2 * _DAY)
    loans.collect(cluster_id, ada, sender=ben)
    assert 0 < loans.debtUsd6(cluster_id, ada) < 1_000 * USD
    coin.approve(loans, 1_000 * USD, sender=ada)
    loans.repay(cluster_id, ada, 1_000 * USD, sender=ada)
    loans.release(cluster_id, ada, sender=ada)
    assert share.balanceOf(ada) == 900 * SHARE


def _travel_to(timestamp: int) -> None:
    """Ape moves the clock of local networks only."""
    chain.provider.make_request("evm_mine", [timestamp])


def main(url: str) -> None:
    ape_project.configure()
    allow_test_accounts()
    with networks.parse_network_choice(f"base:sepolia:{url}") as provider:
        owner, ada, ben = (accounts.test_accounts[number] for number in range(3))
        list(roll_out(owner, RoleHolders.all_to(owner.address), None, Path(), test_dollar=True))
        # Off local networks, ape sends its bare estimate. A second later, that can be too little.
        provider.network.gas_limit = MAX_GAS
        recorded_scenario = Scenario(Record(Path()).system(), *[owner] * 6)
        tour_market(recorded_scenario, owner, owner, ada, ben)


if __name__ == "__main__":
    main(sys.argv[1])
