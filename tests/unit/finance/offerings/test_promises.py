"""The promises have one source, and an offering's loans must fit its forecast."""

from dataclasses import replace

import pytest

from rackstream.chain import contract_releases
from rackstream.domain.errors import Conflict, Incoherent
from rackstream.finance.loans.plans import borrowing
from rackstream.finance.offerings import creation
from rackstream.finance.offerings.promises import (
    NOT_PROMISED,
    PROMISES,
    SAFEGUARDS,
    Figures,
    promises_of,
)
from rackstream.own.clusters.offering_terms import LoanLimits
from tests.architecture.tree import ROOT

NEWEST = contract_releases.newest().name
FIGURES = Figures(2_560_000 * 10**6, 120_000, 350_000, (), 1_800_000_000)


def test_docs__every_promise_and_limit__is_there_word_for_word():
    page = " ".join((ROOT / "docs" / "promises.md").read_text().split())
    for number, promise in enumerate(PROMISES, start=1):
        assert f"{number}. **{promise.title}.** {promise.text}" in page
    assert all(f"**{safeguard.title}.** {safeguard.text}" in page for safeguard in SAFEGUARDS)
    assert all(text in page for text in NOT_PROMISED.values())


def test_not_promised__each_limit__has_at_most_five_sentences():
    assert all(text.count(". ") < 5 for text in NOT_PROMISED.values())


def promises_text(release, **figures):
    parties = promises_of(release, replace(FIGURES, **figures))
    return " ".join(str(term) for party in parties for term in party)


def test_promises_of__no_loans_and_no_advance__leaves_out_their_risks():
    loan = LoanLimits(principal_usd6=10**12, rate_bps=1_200)
    risks = ("the forced sale that follows", "keep its advance payment")

    assert [risk in promises_text(NEWEST, loans=[loan]) for risk in risks] == [True, True]
    assert [risk in promises_text(NEWEST, risks_advance=False) for risk in risks] == [False, False]


def test_promises_of__newest_release__lacks_nothing():
    assert "Lacks" not in promises_text(NEWEST)


def test_promises_of__hardware_of_2_560_000_dollars__names_75_and_10_percent_of_it():
    text = promises_text(NEWEST)

    assert "is $1,920,000.00 with all GPUs accepted and new, and falls to $256,000.00" in text


def test_promises_of__lost_wallets_are_paid__lacks_promise_10_for_both_parties():
    assert promises_text(NEWEST, pays_lost_wallets=True).count("Lacks promise 10") == 2


def test_promises_of__deployment_without_safeguards__says_what_it_lacks():
    newest = promises_text(NEWEST, has_safeguards=False)
    older = promises_text("0.5.0", has_safeguards=False)

    assert "Lacks promised safeguard “No key can take control”" in newest
    assert "Leases and loans against shares still pay" in older


def test_promises_of__spare_loan__lacks_promise_4_only_in_an_old_release():
    spare = LoanLimits(principal_usd6=10**12, rate_bps=1_200, is_spare=True)

    assert "Lacks promise 4" in promises_text("0.5.0", has_safeguards=False, loans=[spare])
    assert "Lacks promise 4" not in promises_text("0.5.0", has_safeguards=False, loans=[])
    assert "Lacks promise 4" not in promises_text(NEWEST, has_safeguards=False, loans=[spare])


def test_promises_of__release_0_6__names_limits_that_the_newest_does_not_have():
    older = promises_text("0.6.0", blocks_everywhere=True)

    for limit in (
        "over 14 days late",
        "moves by 14 days",
        "if the arbiter is slow.",
        "recovered anywhere",
        "unless a KYC provider helps them",
        "the admin alone can block",
    ):
        assert limit in older
        assert limit not in promises_text(NEWEST)
    assert "Leases are not recovered" not in older


def test_promises_of__release_without_votes_or_unknown__says_so():
    assert "Holders have no vote" in promises_text(release="0.3.0")
    assert "does not know" in promises_text(release=None)


def test_create__forecast_cannot_serve_the_loans__needs_the_flag(record, cluster, registrar):
    poor = replace(cluster, forecast=replace(cluster.forecast, utilisation_bps=3_000))

    def plan(**flags):
        return record.read(
            lambda platform: creation.create(platform, registrar.address, poor, **flags)
        )

    with pytest.raises(Conflict, match=r"can reach \$5,165.00 every 30 days.*--beyond-income"):
        plan()
    assert "Warning: loan payments can reach" in plan(beyond_income=True).terms[-1]


def test_create__shares_leave_a_loan_unused__says_so(record, cluster, registrar):
    cheap = replace(cluster, spec={**cluster.spec, "pricePaidUsd6": 160_000 * 10**6})

    plan = record.read(lambda platform: creation.create(platform, registrar.address, cheap))

    assert any("of the loans is not borrowed" in term for term in plan.terms)


def test_propose__loan_is_due_faster_than_offered__is_refused(record, cluster, offered):
    """The offering allows a payment of at most 3.76 % of the loan, which takes 36 periods."""

    def propose(periods, repayment):
        sale = cluster.offering.sale
        loan = borrowing.WantedLoan(
            principal_usd6=10**9,
            rate_bps=1_200,
            periods=periods,
            repayment=repayment,
            lend_until=sale.deliver_by,
            grace_days=60,
            payee=sale.payee,
        )
        return record.read(lambda platform: borrowing.opening(platform, offered, 1, loan))

    assert propose(periods=36, repayment="equal") != propose(periods=36, repayment="level")
    with pytest.raises(Incoherent, match=r"payment is 3.84 % .* at most 3.76 %"):
        propose(periods=35, repayment="equal")
