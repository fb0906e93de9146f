"""Commands that promise to pay once are killed and repeated, behind a faulty provider."""

import random
import shutil
from contextlib import closing
from functools import partial
from itertools import cycle, product
from types import SimpleNamespace

import pytest
from ape import chain

from rackstream.chain.abi import contract_abi
from rackstream.domain.formatting import CENT, utc
from tests.support.contracts import raising
from tests.support.contracts.reporters import BOND
from tests.support.contracts.scenario import SHARE
from tests.support.deployments.fixtures import record, records, terminal  # noqa: F401
from tests.support.features.owners import days_later
from tests.support.operating.faulty import Faulty
from tests.support.search import DEEP, seeds
from tests.unit.finance.loans.conftest import borrowing, opened  # noqa: F401
from tests.unit.oracle.reporters.test_reporters import key_options

# ruff: noqa: F811

SELL = "holder: trade sell 1 --shares 20 --price 30"
LEASE = "operator: lease offer 1 --gpus 4 --price 2 --hours 48"
LEND = "relayer: share-loan offer 1 --dollars 900 --limit 10 --rate-bps 100 --notice-days 7"
ADMIT = "kyc_provider: share-loan admit 1 --borrower {holder}"
BORROW = "holder: share-loan borrow {offer} --dollars 200"
EARN = ["relayer: income pay 1 --dollars 90000", "relayer: income distribute 1"]
AUCTION = [
    "relayer: loan fund 1 --total 100000",
    "days: 70",
    "relayer: auction enforce 1 --amount 50000",
]
TRADE = "ShareMarket.Traded, by an order"
DEPOSIT = "InferencePayments.Deposited"
PREPAYMENT = "Prepayments.PrepaymentDeposited"

# The event of each payment, and commands by signer. All but the last prepare the chain.
PAYMENTS = {
    "Waterfall.IncomeReceived": ["relayer: income pay 1 --dollars 7 --ref A"],
    DEPOSIT: ["relayer: payment deposit 7"],
    PREPAYMENT: ["relayer: income prepay 1 --dollars 700 --days 90 --ref A"],
    f"{PREPAYMENT}, unnamed": ["relayer: income prepay 1 --dollars 700 --days 90"],
    "Facility.Deposit": ["relayer: loan fund 1 --total 25000"],
    "Facility.Repaid": [
        "relayer: loan fund 1 --total 100000",
        "holder: loan repay 1 --total 700",
    ],
    "Waterfall.ReserveDrawn": [
        *EARN,
        "trustee: cluster draw-reserve 1 --dollars 1 --payee TEST::3 --reference A",
    ],
    "CapitalProceeds.ProceedsReceived": [
        "issuer: cluster retire 2",
        "relayer: cluster deposit-proceeds 2 --dollars 7 --kind sale --reference A",
    ],
    "ClusterShare.Transfer": ["issuer: share issue 3 --to {holder} --shares 7"],
    "Offering.SharesSubscribed": ["holder: offering subscribe 4 --shares 20"],
    "Offering.MoneyReturned": [
        "newcomer: offering pay-supplier 1",
        "newcomer: offering return-funds 1 --total 7",
    ],
    "ReporterRegistry.BondAdded": [
        "holder: reporter register {key}",
        "holder: reporter bond add 7",
    ],
    "ShareMarket.OfferPosted": [SELL],
    "ShareMarket.Traded": [SELL, "relayer: trade take {offer} --shares 5"],
    "Leases.OfferPosted": [LEASE],
    "Leases.Rented": [LEASE, "relayer: lease rent {offer} --gpus 1 --hours 2"],
    "ShareLoans.OfferPosted": [LEND],
    "ShareLoans.Borrowed": [ADMIT, LEND, BORROW],
    "ShareLoans.Repaid": [ADMIT, LEND, BORROW, "holder: share-loan repay 1 --dollars 7"],
    "ShareLoans.Repaid, forgiven": [
        ADMIT,
        LEND,
        BORROW,
        "relayer: share-loan forgive 1 --borrower {holder} --dollars 7",
    ],
    TRADE: [SELL, "relayer: trade buy 1 --shares 5"],
    "ClusterShare.Encumber": [
        "admin: pledge allow-taker --taker TEST::3",
        "holder: pledge create 2 --taker TEST::3 --shares 7",
    ],
    "Auction.BidPlaced": [*AUCTION, "holder: auction bid 1 --amount 220000"],
}

# The last commands of some payments, as verbs of the console and the library.
VERBS = {
    TRADE: "buy(1, 5)",
    "ShareMarket.OfferPosted": "sell(1, 20, price=30)",
    "Waterfall.IncomeReceived": "pay(1, 7, ref='A')",
    PREPAYMENT: "prepay(1, 700, days=90, ref='A')",
    "Offering.SharesSubscribed": "subscribe(4, 20)",
    "Auction.BidPlaced": "bid(1, 220_000)",
}
ALL_CASES = [
    *(("run", event) for event in PAYMENTS),
    *product(("console", "library"), VERBS),
    ("client", DEPOSIT),
]


@pytest.fixture(scope="module")
def names(
    borrowing, recorded_scenario, holder, relayer, operator, newcomer, issuer, transfer_agent
):
    """Cluster 1 was offered, 2 is live, 3 is funding, and 4 is on offer."""
    recorded_scenario.attest(relayer)
    for account in (holder, relayer, operator, newcomer):
        recorded_scenario.give_usd(account, 100 * BOND)
    recorded_scenario.live_cluster([holder], [100 * SHARE])
    recorded_scenario.open_funding(recorded_scenario.register_cluster())
    raising.offer_shares(recorded_scenario, issuer, newcomer, transfer_agent)
    operators = SimpleNamespace(registry=recorded_scenario.system.reporter_registry)
    return {"holder": holder.address, "key": key_options(operators, holder, "hot")}


@pytest.fixture
def faulty_provider(names, records, tmp_path):
    with closing(Faulty(chain.provider.http_uri, tmp_path, records)) as faulty_provider:
        yield faulty_provider
    chain.provider.make_request("anvil_dropAllTransactions", [])


def events_after(name, start_block):
    contract, event = name.partition(",")[0].split(".")
    topic = "0x" + contract_abi(contract).events[event].topic.hex()
    wanted = {"fromBlock": hex(start_block), "topics": [topic]}
    return [
        log
        for log in chain.provider.make_request("eth_getLogs", [wanted])
        if int(log["blockNumber"], 16) > start_block
    ]


def kill_and_repeat(faulty_provider, seed, run, max_transactions):
    """Kill a command, run it again behind a faulty provider, and then behind a sound one."""
    draw = random.Random(seed)
    faulty_provider.draw.seed(seed)
    count = draw.randint(1, max_transactions)
    faulty_provider.fates = ["sent"] * (count > 1)
    faulty_provider.fates += draw.choices(
        ["sent", "dropped", "hidden"], [2, 1, 1], k=max(count - 1, 1)
    )
    output = [run()]
    for omitted in (draw.choice([0, 0.3]), 1):
        faulty_provider.lag = draw.choice([0, 1, 3])
        faulty_provider.omitted = omitted
        output.append(run())
    faulty_provider.lag = faulty_provider.omitted = 0
    output.append(run())
    if "run this again" in output[-1]:
        # The earlier runs stopped before signing, so a hidden transaction has appeared only now.
        output.append(run())
    output = "\n".join(output)
    assert "Traceback" not in output, output
    return output


@pytest.fixture
def pay(request, opened, faulty_provider, terminal, names, interface, event):
    """Prepares a payment, and returns a function that makes it by a method of the provider."""
    *preparations, (signer, line) = (command.split(": ") for command in PAYMENTS[event])
    offer = None
    for account, preparation in preparations:
        if account == "days":
            days_later(int(preparation))
            continue
        done = terminal.json(
            preparation.format(offer=offer, **names), request.getfixturevalue(account)
        )
        offer = done.get("offerId", offer)
    lines = {"run": line.format(offer=offer, **names), "client": "deposit 7"}
    typed = lines.get(interface) or VERBS[event]
    return partial(getattr(faulty_provider, interface), typed, request.getfixturevalue(signer))


@pytest.mark.property
@pytest.mark.parametrize("seed", seeds(1, deep=3))
@pytest.mark.parametrize(("interface", "event"), ALL_CASES if DEEP else ALL_CASES[:3])
def test_payment__killed_and_repeated__is_made_once(faulty_provider, pay, interface, event, seed):
    """`pay` makes one payment through `interface`. Each payment on chain emits one `event`."""
    start_block = chain.blocks.height

    output = kill_and_repeat(
        faulty_provider, f"{interface} {event} {seed}", pay, max_transactions=2
    )

    assert len(events_after(event, start_block)) == 1, output


@pytest.mark.parametrize("event", ["Waterfall.IncomeReceived"])
@pytest.mark.parametrize("interface", ["run", "library", "console", "plugin"])
def test_payment__answers_are_lost__succeeds_and_is_made_once(faulty_provider, pay, event):
    """Each transaction loses its first answer, and so does every seventh other request."""
    start_block = chain.blocks.height
    is_lost = {True: cycle([True, False]), False: cycle([False] * 6 + [True])}
    faulty_provider.loses = lambda method: next(is_lost[method == "eth_sendRawTransaction"])

    output = pay()

    assert len(events_after(event, start_block)) == 1, output
    assert "$7.00 paid" in output or not output.strip(), output
    assert faulty_provider.counts[502] > 2


@pytest.mark.parametrize(
    ("interface", "event"), [("console", TRADE), ("library", TRADE), ("client", DEPOSIT)]
)
def test_payment__cache_deleted_and_events_omitted__is_known_from_the_journal(
    faulty_provider, pay, event
):
    """The first `pay` is killed right after it has sent two transactions."""
    start_block = chain.blocks.height
    faulty_provider.fates = ["sent", "sent"]
    pay()
    shutil.rmtree(faulty_provider.cache, ignore_errors=True)
    faulty_provider.omitted_after = start_block

    output = pay()

    assert len(events_after(event, start_block)) == 1, output
    assert "to do it once more" in output


@pytest.mark.parametrize(("interface", "event"), [("run", DEPOSIT), ("client", DEPOSIT)])
def test_payment__neither_receipt_nor_event__stops_until_the_node_knows(
    faulty_provider, pay, event
):
    """The first `pay` deposits $7, and is killed right after it has sent two transactions."""
    start_block = chain.blocks.height
    faulty_provider.fates = ["sent", "sent"]
    pay()
    faulty_provider.omitted_after = start_block

    faulty_provider.refuses_receipts = True
    assert "not sent, because it could pay twice" in pay()
    faulty_provider.refuses_receipts = False
    assert "You have already deposited $7.00" in pay()

    assert len(events_after(event, start_block)) == 1


@pytest.mark.parametrize(
    ("interface", "event"),
    [
        ("run", "Waterfall.IncomeReceived"),
        ("console", "Waterfall.IncomeReceived"),
        ("client", DEPOSIT),
    ],
)
def test_payment__waits_behind_an_order_lost_in_a_reorganisation__is_made_once(
    faulty_provider, pay, event, relayer
):
    """Two orders are reorganised away, and only the second returns to the node's pool."""
    rpc = chain.provider.make_request
    start_block = chain.blocks.height
    fork = rpc("evm_snapshot", [])
    faulty_provider.run("income pay 1 --dollars 3 --ref lost", relayer)
    first_block = chain.blocks.height + 1
    pay()
    approval, payment = (
        rpc("debug_getRawTransaction", [tx_hash])
        for number in range(first_block, chain.blocks.height + 1)
        for tx_hash in rpc("eth_getBlockByNumber", [hex(number), False])["transactions"]
    )
    rpc("evm_revert", [fork])
    for raw in (approval, payment):
        rpc("eth_sendRawTransaction", [raw])

    output = pay()
    rpc("evm_mine", [])

    assert len(events_after(event, start_block)) == 1, output


@pytest.fixture
def import_lines(faulty_provider, operator, tmp_path):
    """Imports lines by number. Line n has 10**n cents, so the sum counts each one's payments."""
    day = utc(chain.pending_timestamp + 3_600)[:10]

    def run(numbers):
        rows = "".join(f"{day},{10**number / 100:.2f},R-{number}\n" for number in numbers)
        (tmp_path / "file").write_text(f"date,amount,reference\n{rows}")
        return faulty_provider.run(f"income import 2 {tmp_path / 'file'} --other-account", operator)

    return run


def received_cents(recorded_scenario):
    return recorded_scenario.system.waterfall.state(2).received // CENT


@pytest.mark.property
@pytest.mark.parametrize("seed", seeds(1, deep=20))
def test_import__killed_and_repeated_in_any_order__pays_each_line_once(
    faulty_provider, import_lines, recorded_scenario, seed
):
    """Line n pays 10**n cents, so each digit of the total counts the payments of one line."""
    order = random.Random(seed)
    output = kill_and_repeat(
        faulty_provider, seed, lambda: import_lines(order.sample(range(6), 6)), max_transactions=7
    )
    assert received_cents(recorded_scenario) == 111_111, output


@pytest.mark.parametrize("has_journal", [True, False])
def test_import__lines_wait_behind_two_lost_ones__are_not_paid_again(
    faulty_provider, import_lines, recorded_scenario, has_journal
):
    """Line n pays 10**n cents, so each digit of the total counts the payments of one line."""
    faulty_provider.fates = ["sent", "sent", "dropped", "dropped", "sent", "sent", "sent"]
    import_lines(reversed(range(6)))
    if not has_journal:
        faulty_provider.change_machine()

    output = import_lines(range(6))

    assert received_cents(recorded_scenario) == 111_111, output


def test_import__the_cache_lacks_payments__sends_nothing_until_it_is_repaired(
    faulty_provider, import_lines, recorded_scenario
):
    """Lines 0, 1 and 2 pay 1, 10 and 100 cents. With `omitted = 1`, every event is omitted."""
    import_lines(range(2))
    faulty_provider.change_machine()
    # Make the payments 400 blocks old, so that the provider's false answer is cached.
    for _ in range(20):
        chain.provider.make_request("anvil_mine", [hex(20), hex(2)])
    faulty_provider.omitted = 1

    assert "income add up to $0.00, but the contract reports $0.11" in import_lines(range(3))
    faulty_provider.omitted = 0
    assert "so all are read again" in import_lines(range(3))
    assert "so all are read again" not in import_lines(range(3))
    assert received_cents(recorded_scenario) == 111
