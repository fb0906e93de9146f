"""Assesses how well a cluster protects its holders or lenders. No I/O.

It answers five questions. Are the GPUs attested? Do the ten promises apply? Does the income match
the GPUs' work? Who is paid first? Can the investor get out? If a check cannot be made, the result
says so.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, Literal

from rackstream.chain.plan import Party
from rackstream.domain.attestation.promise import Level
from rackstream.domain.formatting import mid_sentence, utc, whole_dollars
from rackstream.domain.revenue.income_check import IncomeCheck, Result
from rackstream.domain.revenue.ledger.status import IncomeStatus, State
from rackstream.domain.terms import OrderTerm, grave_risk, ordinary_risk, protection
from rackstream.finance.loans.reader.loans import LoansReading
from rackstream.finance.offerings.owner_risks import NO_PROSPECTUS
from rackstream.finance.offerings.reader.offerings import OfferingReading
from rackstream.invest.notices.notice import Kind, Notice
from rackstream.own.clusters.reader.assurance import Assurance
from rackstream.own.income.status import status_details, status_title

Topic = Literal["gpus", "rights", "income", "rank", "exit", "seller", "prospectus"]


class Standing(StrEnum):
    """A check's result. CAUTION means that a protection is missing. WARNING is more serious."""

    WARNING = "warning"
    CAUTION = "caution"
    PROTECTED = "protected"


@dataclass(frozen=True, slots=True)
class Protection:
    """The result of one check of investor protection, such as whether the GPUs are attested."""

    topic: Topic
    standing: Standing
    title: str
    text: str

    def term(self, cluster_id: int) -> OrderTerm:
        if self.standing is Standing.PROTECTED:
            return protection(self.text, heading=self.title, cluster_id=cluster_id)
        risk = grave_risk if self.standing is Standing.WARNING else ordinary_risk
        return risk(self.text, heading=self.title, cluster_id=cluster_id)


LOADING: Final = Protection(
    "income", Standing.CAUTION, "Income not checked", "It is still loading."
)

WITHOUT_PROSPECTUS: Final = Protection(
    "prospectus", Standing.CAUTION, NO_PROSPECTUS.heading, NO_PROSPECTUS.text
)


def not_noticed(protections: Sequence[Protection], notices: Sequence[Notice]) -> list[Protection]:
    """Leave out the income protection if a notice already says the same."""
    if any(notice.kind is Kind.UNPAID_HOURS for notice in notices):
        return [check for check in protections if check.topic != "income"]
    return list(protections)


def assess_gpus(assurance: Assurance, compared: str = "") -> Protection:
    """`compared` says whether other clusters list the same GPUs."""
    standing = Standing.CAUTION
    if assurance.level is Level.DECLARED:
        title = "GPUs not verified"
        text = "Nothing proves that they exist."
    elif assurance.level is Level.PROMISED:
        title = "GPUs not attested yet"
        text = "Their chips have not had to sign so far."
    elif assurance.is_simulated:
        title = "GPU proof is simulated"
        text = "This test chain accepts simulated chips."
    elif assurance.ends_at:
        title = "GPU proof will end"
        text = f"The chips sign only until {utc(assurance.ends_at)}."
    else:
        standing = Standing.PROTECTED
        title = "GPUs attested"
        text = "The chips sign every hour."
    return Protection("gpus", standing, title, f"{text} {compared}".rstrip())


def assess_rights(
    offering: OfferingReading | None, party: Party, *, is_issuer_fixed: bool
) -> Protection:
    if offering is None:
        text = "It can raise costs or retire the cluster. Owners have no vote and no promises."
        if is_issuer_fixed:
            text += " Nobody can replace it, and it can spend the reserve."
        else:
            text += " The platform’s admin can replace it, and freeze your shares."
        return Protection("rights", Standing.WARNING, "The issuer decides alone", text)
    who = "Owners" if party == "holders" else "Lenders"
    promises = getattr(offering.promises, party)
    if any(term.is_risk for term in promises):
        text = "This cluster’s contracts do not keep all of today’s promises."
        return Protection("rights", Standing.WARNING, f"{who} lack some rights", text)
    if party == "holders":
        text = "Costs are capped. A sale needs their vote, or a default."
    else:
        text = "The largest lender can force a sale after a default."
    return Protection("rights", Standing.PROTECTED, f"{who} have rights", text)


def assess_unbuilt(offering: OfferingReading | None, shortfall: str | None) -> Protection:
    """Assess the income of a cluster that is not live yet. `shortfall` names any money that its
    offering cannot raise."""
    if shortfall:
        text = f"{shortfall}. The supplier may deliver fewer GPUs, or none."
        return Protection("income", Standing.WARNING, "Not fully financed", text)
    text = "No income is measured."
    if offering and (bps := offering.terms.on_order_bps):
        text = f"The supplier gets {bps / 100:g} % in advance, which can be lost."
    return Protection("income", Standing.CAUTION, "Not running yet", text)


def assess_income(status: IncomeStatus, check: IncomeCheck) -> Protection:
    """State a live cluster's income status."""
    sentences = status_details(status)
    if status.is_warning:
        standing = Standing.WARNING
    elif check.result is Result.MATCHES:
        standing = Standing.PROTECTED
        sentences.append("The income matches the busy hours.")
    else:
        standing = Standing.CAUTION
        sentences.append("Nothing confirms that the operator passes on all income.")
    title = status_title(status)
    if status.state in (State.PAID, State.PREPAID):
        # On its own, "Paid up to" could describe a loan, or the holders' income.
        title = f"Rent {mid_sentence(title)}"
        if standing is Standing.CAUTION and not status.gaps:
            # The title names the risk, and paid rent is none.
            sentences.insert(0, f"{title}.")
            title = "Income not confirmed"
    return Protection("income", standing, title, " ".join(sentences))


def assess_rank(loans: LoansReading | None, party: Party, *, has_tranches: bool) -> Protection:
    if party == "lenders":
        text = "Only running costs and more senior loans come first."
        return Protection("rank", Standing.PROTECTED, "Paid before owners", text)
    text = "A default can force a sale."
    if loans and loans.financing.debt_usd6:
        title = f"Lenders are paid {whole_dollars(loans.financing.debt_usd6)} first"
    elif loans and loans.loans and not loans.financing.lent_usd6:
        title = "Lenders may be paid first"
    elif has_tranches and not loans:
        title = "Lenders are paid first"
        text = "Their terms are unknown."
    else:
        text = "Only running costs and the reserve come first."
        return Protection("rank", Standing.PROTECTED, "No loan is paid first", text)
    return Protection("rank", Standing.CAUTION, title, text)


def assess_exit(
    offering: OfferingReading | None, party: Party, lock_ups: Sequence[int], *, awaits_gpus: bool
) -> Protection:
    """Assess whether investors can sell or withdraw. `lock_ups` has the lock-ups' end times."""
    if party == "lenders":
        title = "No early withdrawal"
        text = "Income repays you over the loan’s whole term."
    elif lock_ups:
        title = "Shares are locked"
        text = f"Some investors cannot sell before {utc(max(lock_ups))}."
    elif awaits_gpus:
        title = "Shares are locked"
        text = "They cannot be sold before the GPUs are accepted."
    elif offering is None:
        title = "The issuer can block sales"
        text = "It can shut out buyers after 7 days’ notice."
    else:
        text = "You can sell whenever you find a buyer."
        return Protection("exit", Standing.PROTECTED, "No lock-up", text)
    return Protection("exit", Standing.CAUTION, title, text)
