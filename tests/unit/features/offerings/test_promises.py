"""The promises have one source, and an offering's loans must fit its forecast."""

from dataclasses import replace

import pytest

from rackstream.chain import contract_releases
from rackstream.errors import Conflict, Incoherent
from rackstream.features.clusters.offering_terms import LoanLimits
from rackstream.features.loans.plans import borrowing
from rackstream.features.offerings import creation
from rackstream.features.offerings.promises import (
    NOT_PROMISED,
    PROMISES,
    SAFEGUARDS,
    Figures,
    promises_of,
)
from tests.architecture.tree import ROOT

FIGURES = Figures(2_560_000 * 10**6, 120_000, 350_000, (), 1_800_000_000)


def test_docs__every_promise_and_limit__is_there_word_for_word():
    page = " ".join((ROOT / "docs" / "promises.md").read_text().split())
    for number, promise in enumerate(PROMISES, start=1):
        assert f"{number}. **{promise.title}.** {promise.text}" in page
    assert all(f"**{safeguard.title}.** {safeguard.text}" in page for safeguard in SAFEGUARDS)
    assert all(text.count(". ") < 5 for text in NOT_PROMISED.values())
    assert all(text in page for text in NOT_PROMISED.values())


def test_promises_of__each_release__says_what_it_keeps_or_lacks():
    def promises_text(release, figures=FIGURES):
        return " ".join(str(term) for party in promises_of(release, figures) for term in party)

    newest = contract_releases.newest().name
    assert "Lacks" not in promises_text(newest)
    assert (
        "is $1,920,000.00 with all GPUs accepted and new, and falls to $256,000.00"
        in promises_text(newest)
    )
    assert (
        promises_text(newest, replace(FIGURES, pays_lost_wallets=True)).count("Lacks promise 10")
        == 2
    )
    old_deployment = replace(FIGURES, has_safeguards=False)
    assert "Lacks promised safeguard “No key can take control”" in promises_text(
        newest, old_deployment
    )
    assert "Leases and loans against shares still pay" in promises_text("0.5.0", old_deployment)
    spare = replace(old_deployment, loans=[LoanLimits(10**12, 1_200, is_spare=True)])
    assert "Lacks promise 4" in promises_text("0.5.0", spare)
    assert "Lacks promise 4" not in promises_text("0.5.0", old_deployment) + promises_text(
        newest, spare
    )
    before = promises_text("0.6.0", replace(FIGURES, blocks_everywhere=True))
    for text in (
        "over 14 days late",
        "moves by 14 days",
        "if the arbiter is slow.",
        "recovered anywhere",
        "unless a KYC provider helps them",
        "the admin alone can block",
    ):
        assert text in before
        assert text not in promises_text(newest)
    assert "Leases are not recovered" not in before
    assert "Holders have no vote" in promises_text("0.3.0")
    assert "does not know" in promises_text(None)


def test_create__forecast_cannot_serve_the_loans__needs_the_flag(record, cluster, registrar):
    poor = replace(cluster, forecast=replace(cluster.forecast, utilisation_bps=3_000))

    def plan(**flags):
        return record.read(
            lambda platform: creation.create(platform, registrar.address, poor, **flags)
        )

    with pytest.raises(Conflict, match=r"can reach \$5,165.00 every 30 days.*--beyond-income"):
        plan()
    assert "Warning: loan payments can reach" in plan(beyond_income=True).terms[-1]


def test_propose__loan_is_due_faster_than_offered__is_refused(record, cluster, offered):
    """The offering allows a payment of at most 3.76 % of the loan, which takes 36 periods."""

    def propose(periods, repayment):
        sale = cluster.offering.sale
        loan = borrowing.WantedLoan(
            10**9, 1_200, periods, repayment, sale.deliver_by, 60, sale.payee
        )
        return record.read(lambda platform: borrowing.opening(platform, offered, 1, loan))

    assert propose(36, "equal") != propose(36, "level")
    with pytest.raises(Incoherent, match=r"payment is 3.84 % .* at most 3.76 %"):
        propose(35, "equal")
