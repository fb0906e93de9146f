"""Gas of raising money for a cluster: whole transactions, as receipts state them."""

from ape.api import AccountAPI, ReceiptAPI
from eth_utils.address import to_checksum_address
from eth_utils.crypto import keccak

from tests.support.contracts.oracle import ReporterGroup, reporter_keys
from tests.support.contracts.raising import DAY, PRICE, Raise, charter, found_cluster, terms
from tests.support.contracts.scenario import USD, Scenario, travel_to

INVESTORS = 10
SHARES = 100

LIMITS = {f"allot_{INVESTORS}": 85_000 * INVESTORS}
"""What the operations may cost at most."""


def measure(
    scenario: Scenario,
    oracle_admin: AccountAPI,
    sponsor: AccountAPI,
    supplier: AccountAPI,
    compliance: AccountAPI,
    start: int,
) -> dict[str, int]:
    """An offering to eleven investors, the last of whom is not admitted any more when shares are
    issued. Somebody else pays for all of them.
    """
    travel_to(start)
    system = scenario.system
    offering = system.offering
    vehicle, cluster_id, share = found_cluster(scenario, sponsor)
    raised = Raise(scenario, offering, vehicle, cluster_id, share, sponsor, supplier)
    used: dict[str, int] = {}

    def note(operation: str, receipt: ReceiptAPI) -> None:
        used[operation] = int(receipt.gas_used)

    offered = terms(supplier, closesAt=start + 10 * DAY, deliverBy=start + 100 * DAY)
    agreed = charter(scenario.operator, supplier)
    note("constitute", vehicle.constitute(cluster_id, [], agreed, offered, sender=sponsor))
    system.registry.openFunding(cluster_id, sender=scenario.registrar)

    wallets = [_wallet(n) for n in range(INVESTORS + 1)]
    scenario.attest(*wallets, issuedAt=start - 1, expiresAt=start + 400 * DAY)
    scenario.give_usd(supplier, 1_000 * SHARES * PRICE)
    system.stablecoin.approve(offering, 2**256 - 1, sender=supplier)
    for wallet in wallets:
        note("subscribe", offering.subscribe(cluster_id, wallet, SHARES, sender=supplier))
    scenario.attest(supplier, issuedAt=start - 1, expiresAt=start + 400 * DAY)
    offering.subscribe(cluster_id, supplier, SHARES, sender=supplier)
    note("withdraw_subscription", offering.withdraw(cluster_id, sender=supplier))

    raised.close()
    system.identity.revokeWallet(wallets[-1], sender=compliance)
    note(f"allot_{INVESTORS}", offering.allot(cluster_id, wallets[:-1], sender=supplier))
    travel_to(start + 18 * DAY)
    note("refund_subscriber", offering.refund(cluster_id, wallets[-1], sender=supplier))
    note("release_escrow", offering.release(cluster_id, sender=supplier))
    note("go_live_vehicle", raised.go_live())

    keys = tuple(reporter_keys(4))
    system.oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    system.oracle.setDisputeWindow(0, sender=oracle_admin)
    raised.measure(ReporterGroup(system.oracle, keys, supplier))
    note("accept_hardware", vehicle.accept(sender=supplier))
    used |= _wound_up(raised, scenario.trustee)
    return used


def _wound_up(raised: Raise, trustee: AccountAPI) -> dict[str, int]:
    """The hardware of a cluster without debt is sold: the operator and the holders are paid."""
    vehicle, buyer = raised.vehicle, raised.supplier
    price = 200_000 * USD
    call = vehicle.windUp.encode_input(buyer, price, 0, b"\x55" * 32)
    consent = vehicle.consent(vehicle, call, True, sender=trustee)
    vehicle.consent(vehicle, call, True, sender=raised.sponsor)
    raised.holders_answer(vehicle, call)
    raised.scenario.give_usd(buyer, price)
    raised.scenario.system.stablecoin.approve(vehicle, price, sender=buyer)
    receipts = {"consent": consent, "wind_up": vehicle.act(vehicle, call, sender=buyer)}
    auction, rival = raised.auction, raised.sponsor
    raised.scenario.attest(rival)
    raised.scenario.give_usd(rival, 2 * price)
    raised.scenario.system.stablecoin.approve(auction, 2 * price, sender=rival)
    receipts["bid"] = auction.bid(2 * price, sender=rival)
    receipts["withdraw_bid"] = auction.withdraw(buyer, sender=buyer)
    travel_to(int(auction.lot().endsAt))
    receipts["close_auction"] = auction.close(sender=buyer)
    return {operation: int(receipt.gas_used) for operation, receipt in receipts.items()}


def _wallet(number: int) -> str:
    return to_checksum_address(keccak(text=f"subscriber {number}")[12:])
