"""Gas of loans: what lenders, keepers and the Waterfall do."""

from ape import chain
from ape.api import ReceiptAPI

from tests.gas.operations_money import INCOME, Actors
from tests.support.contracts.lending import DAY, PERIOD_SECONDS, PRICE, found_borrower
from tests.support.contracts.revenue import REF
from tests.support.contracts.scenario import Scenario, travel_to

HOUR = 3_600
PERIODS = 36
LOAN = PRICE // 4

LIMITS = {"distribute_with_2_loans": 215_000}
"""What the operations may cost at most. This distribution stores a new end in a new slot."""


def measure(scenario: Scenario, actors: Actors, start: int) -> dict[str, int]:
    """Two loans of one cluster, a month after they were lent."""
    travel_to(start)
    lenders = (actors.holder, actors.other_holder)
    scenario.attest(*lenders, issuedAt=start, expiresAt=start + 400 * DAY)
    borrower = found_borrower(scenario, actors.holder, lenders, facilities=2)
    senior, junior = borrower.facilities
    at = borrower.start
    gas = {}

    def used(receipt: ReceiptAPI, seconds: int = 60) -> int:
        nonlocal at
        at += seconds
        chain.pending_timestamp = at
        return int(receipt.gas_used)

    table = [10_000 * (PERIODS - period) // PERIODS for period in range(1, PERIODS + 1)]
    for loan in borrower.facilities:
        keeper = str(actors.keeper.address)
        borrower.open(loan, LOAN, 1_200, table, at + HOUR, payee=keeper, agent=keeper)
    at = int(chain.blocks.head.timestamp)
    gas["lend_first"] = used(senior.deposit(LOAN // 2, actors.holder, sender=actors.holder))
    gas["lend"] = used(senior.deposit(LOAN // 2, actors.other_holder, sender=actors.other_holder))
    used(junior.deposit(LOAN, actors.holder, sender=actors.holder))

    system, cluster_id = scenario.system, borrower.cluster_id
    scenario.give_usd(actors.customer, 10**18)
    for spender in (system.waterfall, senior):
        system.stablecoin.approve(spender, 2**256 - 1, sender=actors.customer)
    at = borrower.start + PERIOD_SECONDS
    chain.pending_timestamp = at
    for _ in range(8):
        income = 100 * INCOME
        used(system.waterfall.receiveIncome(cluster_id, income, 0, REF, sender=actors.customer))
        distributed = used(
            system.waterfall.distribute(cluster_id, sender=actors.customer), 4 * HOUR
        )
        booked = used(senior.book(sender=actors.keeper))
        claimed = used(senior.claim(actors.holder, sender=actors.keeper))
    gas["distribute_with_2_loans"] = distributed
    gas["book"] = booked
    gas["claim_loan"] = claimed
    gas["repay"] = used(senior.repay(INCOME, sender=actors.customer))
    return gas
