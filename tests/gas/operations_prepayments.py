"""Gas of prepaid revenue: whole transactions, once every slot has been written."""

from ape.api import AccountAPI

from rackstream.chain.contracts.prepayments import BATCH
from tests.support.contracts.scenario import SHARE, USD, Scenario, travel_to

DAY = 86_400
AMOUNT = 360_000 * USD


def measure(
    scenario: Scenario, customer: AccountAPI, holder: AccountAPI, start: int
) -> dict[str, int]:
    travel_to(start)
    system = scenario.system
    contract = system.prepayments
    scenario.attest(holder)
    scenario.live_cluster([holder], [100 * SHARE])
    cluster_id = system.registry.clusterCount()
    scenario.give_usd(customer, (BATCH + 1) * AMOUNT)
    system.stablecoin.approve(contract, (BATCH + 1) * AMOUNT, sender=customer)
    numbers = list(range(1, BATCH + 1))
    terms = cluster_id, AMOUNT, start, start + 360 * DAY, customer
    deposits = [
        contract.deposit(*terms, number.to_bytes(32), sender=customer) for number in numbers
    ]
    receipts = {"prepay": deposits[-1]}

    contract.release(cluster_id, numbers, sender=customer)
    travel_to(start + DAY)
    receipts["release_prepaid"] = contract.release(cluster_id, [1], sender=customer)
    travel_to(start + 2 * DAY)
    receipts[f"release_{BATCH}_prepaid"] = contract.release(cluster_id, numbers, sender=customer)
    receipts["redirect_refund"] = contract.redirectRefund(cluster_id, 2, holder, sender=customer)
    system.registry.retire(cluster_id, sender=scenario.issuer)
    receipts["refund_prepaid"] = contract.refund(cluster_id, 1, sender=customer)
    return {name: int(receipt.gas_used) for name, receipt in receipts.items()}
