"""Calls that offices consent to, in words."""

import pytest

from rackstream.chain.abi import contract_abi
from rackstream.chain.roles import OPERATOR, TRANSFER_AGENT, over
from rackstream.domain.types import Address
from rackstream.finance.loans.messages.calls import describe_call

ALICE = "0x70997970C51812dc3A010C7d01b50e0d17dc79C8"
USD = 10**6
START_OF_2027 = 1_798_761_600


def _calldata(contract: str, function: str, *arguments: object) -> bytes:
    return contract_abi(contract).functions[function].encode(arguments)


@pytest.mark.parametrize(
    ("call", "title"),
    [
        (
            ("Vehicle", "windUp", ALICE, 1_024_000 * USD, 0, bytes(32)),
            "Wind up the cluster with the sale of $1,024,000.00",
        ),
        (("Vehicle", "changeSponsor", ALICE), f"Name {ALICE} as sponsor"),
        (
            ("Offering", "changePayee", 1, ALICE),
            f"Pay the subscribers’ money for the hardware to {ALICE}",
        ),
        (
            ("Offering", "postpone", 1, START_OF_2027),
            "Postpone the delivery of the hardware to 2027-01-01 00:00 UTC",
        ),
        (
            (
                "Facility",
                "open",
                (5 * USD, 1_200, START_OF_2027, 86_400 * 60, ALICE, ALICE),
                [5_000, 0],
            ),
            "Borrow up to $5.00 at 12.00 % a year",
        ),
        (
            ("Authority", "grantRole", over(OPERATOR, cluster_id=7), ALICE, 0),
            f"Appoint {ALICE} as operator",
        ),
        (
            ("Authority", "revokeRole", over(TRANSFER_AGENT, cluster_id=7), ALICE),
            f"Dismiss {ALICE} as transfer agent",
        ),
        (
            ("IdentityRegistry", "scheduleCountries", ALICE, [840, 4], True),
            "Exclude investors of these countries",
        ),
        (
            ("IdentityRegistry", "scheduleLimits", ALICE, (USD, 0, 99, [0, 0, 20_000], False)),
            "Change who may hold the shares",
        ),
        (
            ("IdentityRegistry", "withdrawRules", ALICE),
            "Withdraw the changes of the holding rules that wait for their notice",
        ),
        (
            ("RelatedParties", "declare", 1, ALICE, START_OF_2027 // 3_600, bytes(32)),
            f"Declare that {ALICE} is related to the cluster since 2027-01-01 00:00 UTC",
        ),
    ],
    ids=lambda one: one[1] if isinstance(one, tuple) else "",
)
def test_describe_call__each_that_a_vehicle_makes__is_a_sentence(call, title):
    contract, function, *arguments = call

    assert describe_call(_calldata(contract, function, *arguments)).title == title


def test_describe_call__specification__lists_its_terms_as_text():
    spec = (b"<b>H100</b>".ljust(32, b"\0"), b"eu".ljust(32, b"\0"), bytes(32), bytes(32))
    gpu_count = 64
    price_paid = 7 * USD
    numbers = (gpu_count, 700, 90, 13_000, 92_900, 250_000, 1_000, 10**8, price_paid, USD)
    data = _calldata("ClusterRegistry", "scheduleSpec", 1, START_OF_2027 // 3_600, spec + numbers)

    described = describe_call(data)

    assert described.title.endswith("from 2027-01-01 00:00 UTC on")
    assert ("GPUs", "64 × <b>H100</b>") in described.details
    assert ("Price paid", "$7.00") in described.details


def _open_loan_call(owed_bps: tuple[int, ...]) -> bytes:
    terms = (100 * USD, 1_200, START_OF_2027, 86_400 * 60, ALICE, ALICE)
    return _calldata("Facility", "open", terms, owed_bps)


def test_describe_call__most_falls_due_in_one_period__names_it():
    """A loan of $100 at 12 %, in periods of 30 days from 2027-01-01."""
    details = dict(describe_call(_open_loan_call(owed_bps=(10_000, 200, 100, 0))).details)

    # 98 % of the principal, and the interest of 30 days on half of it.
    assert details["Largest payment"] == "$98.50 in period 2, due by 2027-03-02 00:00 UTC"
    assert "$0.98 fall due in the first period, $1.00 in the last" in details["If all is lent"]


@pytest.mark.parametrize(
    "table", [(), (5_000,), (5_000, 6_000, 0)], ids=["empty", "never repaid", "debt rises"]
)
def test_describe_call__table_that_the_facility_refuses__is_quoted(table):
    data = _open_loan_call(owed_bps=table)

    assert describe_call(data).details == (("Data", "0x" + data.hex()),)


def test_describe_call__opening_one_of_two_loans__names_its_rank_and_the_debt_behind_it():
    senior = Address(ALICE)
    junior = Address("0x" + "11" * 20)
    debts = {senior: 0, junior: 90 * USD}
    opening = _open_loan_call(owed_bps=(0,))

    assert dict(describe_call(opening, senior, debts).details)["Rank"] == (
        "loan 1 of 2, repaid before loan 2, which is owed $90.00."
        " Its agent becomes the lenders’ lead agent"
    )
    assert dict(describe_call(opening, junior, debts).details)["Rank"] == "loan 2 of 2"


@pytest.mark.parametrize("data", [b"", b"\x12\x34\x56\x78", _calldata("Vehicle", "accept")[:3]])
def test_describe_call__unknown_data__is_quoted(data):
    assert describe_call(data).details == (("Data", "0x" + data.hex()),)
