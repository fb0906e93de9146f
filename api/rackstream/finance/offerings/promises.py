"""The ten promises of a cluster's contracts, their safeguards, and the risks of older releases.

Commands, pages, wallet confirmations and the REST API all show these sentences. One test compares
them with docs/promises.md. `PromisesInvariants` tests that the contracts keep each promise.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from rackstream.chain.contract_releases import is_before_0_9
from rackstream.chain.platform import Platform
from rackstream.domain.formatting import dollars, price, utc
from rackstream.domain.revenue.debt_service import first_floor_up
from rackstream.finance.offerings.terms import KeptPromise, NotPromised, Term
from rackstream.own.clusters.offering_terms import LoanLimits
from rackstream.own.platform.known_issues import BEFORE_0_7

OLDER_RELEASES: Final = ("0.1.0", "0.2.0", "0.3.0", "0.4.0")
WITHOUT_SAFEGUARDS: Final = (*OLDER_RELEASES, "0.5.0")


class Promises(NamedTuple):
    """The promises and risks to show to holders, to lenders and to the supplier."""

    holders: tuple[Term, ...] = ()
    lenders: tuple[Term, ...] = ()
    supplier: tuple[Term, ...] = ()


class Promise(NamedTuple):
    """One guarantee of the contracts, as text for users. `without` describes the risk in a release
    that lacks the guarantee. If `older` is set, it replaces `without` before release 0.4.0."""

    parties: str
    title: str
    text: str
    without: str
    older: str = ""


_LAST_CALL: Final = (
    "A forced sale also needs a public last call while the stablecoin works, which leaves a day to"
    " cure the default."
)
_SOUND_LOAN: Final = (
    "that loan is in default, or loans ahead of it that are owed a twentieth of its debt."
)
_LONG_TEST: Final = ", and by more if a test takes over a week"

PROMISES: Final = (
    Promise(
        "holders",
        "A sale needs approval",
        "Unless a loan is in default, the cluster is sold only with the holders’ approval.",
        "Sponsor and trustee can sell this cluster at any price after 90 days, even if you vote no."
        " Only a vote to object stops the sale, and only for 120 days.",
        "Sponsor and trustee can sell this cluster at any price that repays its loans. Holders have"
        " no vote.",
    ),
    Promise(
        "holders",
        "A sale has a floor",
        "The first auction’s floor is 75 % of book value, and at least a tenth of the hardware’s"
        " price. Each failed auction lowers the next floor by a quarter.",
        "There is no lowest price: a sale can leave you $0.",
    ),
    Promise(
        "holders",
        "Silence is not approval",
        "These need the holders’ approval: costs above the caps, delivery over 30 days late,"
        " refinancing, declaring a holder related, and a new supplier, sponsor, operator or"
        " transfer agent. No vote can more than double the capped costs or the reserve’s share.",
        "Sponsor and trustee can appoint a transfer agent, and with it take your shares in 7 days."
        " A vote takes 10. For a refinancing or a new operator, 90 days of silence count as yes.",
        "Sponsor and trustee can also change the running cost, the supplier, the delivery date, the"
        " operator and the holding limits.",
    ),
    Promise(
        "holders",
        "Loans stay as offered",
        "No loan can be larger, have a higher rate or fall due sooner than the offering stated.",
        "If the offering allows loans, sponsor and trustee can take one that forces a sale. Holders"
        " are not asked.",
    ),
    Promise(
        "holders",
        "No sale during a pause",
        f"No sale closes while the cluster’s income is paused, or in the day after. {_LAST_CALL}",
        "A sale can close while a pause keeps out the income that would stop it.",
    ),
    Promise(
        "lenders",
        "The largest lender is the agent",
        "The largest lender acts for a loan, until another lender holds more. Costs above the caps"
        " need the approval of every loan that makes up over 5 % of the debt.",
        "The borrower names your agent, who need not lend. In a default it can buy the cluster for"
        " $0, unless somebody bids more within 30 days. So can a thief with its key. A more senior"
        " loan, however small, takes away your say on the running cost.",
        "The borrower names your agent, who need not lend. In a default, the trustee and the most"
        " senior loan’s agent can sell the cluster for $0, without an auction.",
    ),
    Promise(
        "lenders",
        "A sale repays sound loans",
        f"A sale leaves a loan short only if lenders forced it, and {_SOUND_LOAN}",
        "In a default, the parties’ own sale can leave you short too, and has no lowest price.",
    ),
    Promise(
        "lenders",
        "No partial refinancing",
        "A loan is refinanced in full or not at all.",
        "If you refinance a part of a loan in default, its lenders can take your money and the"
        " cluster.",
        "A loan cannot be refinanced.",
    ),
    Promise(
        "supplier",
        "Delivered GPUs are paid for",
        "The escrow for GPUs that pass their test by the deadline is due to the supplier at once."
        f" The deadline moves by 30 days when the cluster goes live{_LONG_TEST}. Replacing the"
        " supplier takes the holders’ approval and 14 more days, and is impossible once the"
        " cluster is live.",
        "Sponsor and trustee can redirect what the supplier has not been paid, even for GPUs that"
        " have passed their test. Leave at least 7 spare days for each test but the last: a dispute"
        " delays the next, and GPUs whose test ends late are not paid for.",
        "Sponsor and trustee can redirect what the supplier has not been paid. Leave 11 spare days"
        " after the acceptance test: a dispute can delay it.",
    ),
    Promise(
        "holders lenders",
        "A lost wallet gets nothing",
        "A wallet that was recovered in this cluster gets no sale proceeds, refund or loan payment,"
        " and cannot act for lenders. Leases are not recovered.",
        "A wallet that was recovered in another cluster can be paid until it is frozen here.",
    ),
)

_LOCAL_RECOVERY: Final = (
    "A recovery applies only to its own cluster. Without this cluster’s transfer agent, nobody on"
    " the platform can freeze your wallet here."
)
SAFEGUARDS: Final = (
    Promise(
        "holders lenders supplier",
        "No key can take control",
        "Nobody can replace the cluster’s contracts. The platform appoints no transfer agent, and"
        " excludes no voter.",
        "The platform’s admin can replace the cluster’s contracts at once, and its registrar in 14"
        " days. That takes all income, and ends enforcement and payments to the supplier.",
    ),
    Promise(
        "holders",
        "Holders can stop their officers",
        "A forced transfer of shares waits 30 days, and the holders can cancel it by vote. Holders"
        " can replace the transfer agent, but sponsor and trustee can dismiss it. Acting alone,"
        " the trustee can draw at most a quarter of the reserve’s target per year.",
        "Trustee and transfer agent can take your shares in 7 days, and no vote stops them. The"
        " trustee alone can empty the reserve whenever it has refilled.",
    ),
    Promise(
        "holders lenders supplier",
        "Challenges do not stop business",
        "Renting and lending continue while metrics are challenged. Missing reports and refuted"
        " metrics stop them.",
        "For $1,000 a week, anybody can stop renting and lending, if the arbiter is slow. That can"
        " cause a default, or leave the supplier unpaid.",
    ),
    Promise(
        "lenders",
        "Other clusters cannot disable you",
        _LOCAL_RECOVERY,
        "Another cluster’s parties can block your wallet. You then cannot claim or enforce until"
        " this cluster’s parties recover it.",
    ),
)
"""Rules that keep officers from bypassing the promises. Release 0.6.0 added them. Each rule's
`without` field describes the risk in all earlier releases."""

_FALSE_RECOVERY: Final = (
    "The transfer agent and trustee can freeze your wallet permanently and, with the platform’s"
    " admin or KYC provider, declare it lost and take everything it holds in 14 days."
)
_FORCED_SALE: Final = ", and the forced sale that follows can leave you $0"
_KEPT_ADVANCE: Final = " A supplier can keep its advance payment."
NOT_PROMISED: Final = {
    "holders": f"An operator can withhold income{_FORCED_SALE}."
    " The platform can admit false contracts, and reporters can report false metrics."
    f" {_FALSE_RECOVERY} If other holders do not vote, a fifth of the shares decides, even in the"
    f" last minute.{_KEPT_ADVANCE}",
    "lenders": "An operator can withhold income, and a sale may not repay you. The platform can"
    " admit false contracts, and reporters can pass GPUs that do not work."
    f" {_FALSE_RECOVERY} Each failed auction takes 30 days.",
    "supplier": "Nobody has to lend the part of the price that loans were to finance. Trustee,"
    " operator, reporters and arbiter can make good GPUs fail their test. Until the cluster is"
    f" live, a vote can replace you. {_FALSE_RECOVERY}",
}
"""Each party's main risks that no promise covers, the largest first. SECURITY.md lists all."""

_FORCED_SALE_GIST: Final = " a forced sale,"
_KEPT_ADVANCE_GIST: Final = " a supplier’s failure,"
_GISTS: Final = {
    "holders": f"You can lose everything through withheld income,{_FORCED_SALE_GIST}"
    f"{_KEPT_ADVANCE_GIST} false contracts or metrics, a frozen or seized wallet, or a minority’s"
    " vote.",
    "lenders": "You can lose everything through withheld income, a low or slow sale, false"
    " contracts or GPU tests, or a frozen or seized wallet.",
    "supplier": "The supplier can lose money through missing loans, failed tests of good GPUs, a"
    " vote that replaces it, or a frozen or seized wallet.",
}
"""Names each risk of `NOT_PROMISED`, for a review that must fit one screen."""

_BEFORE_0_9: Final = {
    _LAST_CALL: "A pause of the stablecoin or the chain does not count.",
    _SOUND_LOAN: "that loan or one ahead of it is in default.",
    _LONG_TEST: "",
    "fail their test.": "fail their test, and so can anybody’s challenges if the arbiter is slow"
    " and a test takes over a week.",
}
"""How the texts differ for a Vehicle before release 0.9.0."""
_WITH_SHORT_MARGIN: Final = {
    "over 30 days late": "over 14 days late",
    "moves by 30 days": "moves by 14 days",
    " and a test takes over a week": "",
}
"""How the texts differ further for a Vehicle before release 0.7.0."""
_WITH_BLOCKS: Final = {
    "recovered in this cluster": "recovered anywhere",
    " Leases are not recovered.": "",
    _LOCAL_RECOVERY: "A recovery needs a transaction of your new wallet, so another cluster’s roles"
    " cannot block you, unless a KYC provider helps them.",
    "holds in 14 days.": "holds in 14 days; the admin alone can block your money permanently.",
}
"""How the texts differ on a platform before release 0.7.0."""

_SPARE_RISK: Final = (
    "Sponsor and trustee can use the spare facility for hardware, without a vote. That adds to the"
    " debt and its payments."
)
_MARKET_RISK: Final = "Leases and loans against shares still pay a wallet that was recovered."
_UNKNOWN: Final = (
    Term("Unknown rules", "This version does not know the cluster’s Vehicle.", is_risk=True),
)
_AS_OFFERED: Final = 4
_LOST_WALLET: Final = 10


@dataclass(frozen=True)
class Figures:
    """The cluster's numbers that are quoted in the text of its promises. The three fields after
    `deliver_by` describe the platform's contracts, and depend on their release."""

    hardware_usd6: int
    max_tariff: int
    max_contracted_rate: int
    loans: Sequence[LoanLimits]
    deliver_by: int
    pays_lost_wallets: bool = False
    has_safeguards: bool = True
    blocks_everywhere: bool = False
    risks_advance: bool = True
    """Whether the supplier gets or has an advance for GPUs that are still to come."""

    def of(self, number: int) -> str:
        """Return a sentence with this cluster's figures for promise `number`, or an empty
        string."""
        high = first_floor_up(self.hardware_usd6, self.hardware_usd6)
        low = first_floor_up(0, self.hardware_usd6)
        caps = (
            f"The caps are {price(self.max_tariff)} per kWh and {price(self.max_contracted_rate)}"
            " per GPU-hour."
        )
        payments = sum(loan.max_payment_usd6 for loan in self.loans if not loan.is_spare)
        if self.loans:
            borrowing = f"Here all loans together need at most {dollars(payments)} in 30 days."
        else:
            borrowing = "This cluster cannot borrow."
        return {
            2: f"Here the first floor is {dollars(high)} with all GPUs accepted and new, and falls"
            f" to {dollars(low)} as they age.",
            3: caps,
            4: borrowing,
            6: caps,
            9: f"The deadline is {utc(self.deliver_by)}.",
        }.get(number, "")


def promises_of(release: str | None, figures: Figures) -> Promises:
    """List the promises that a Vehicle's contract release keeps, and the risks of those it lacks.
    `release` is None if the Vehicle's code is unknown."""
    if release is None:
        return Promises(_UNKNOWN, _UNKNOWN, _UNKNOWN)
    terms = []
    for number, promise in enumerate(PROMISES, start=1):
        text = f"{promise.text} {figures.of(number)}".rstrip()
        term: Term = KeptPromise(f"{number}. {promise.title}", text)
        if risk := _risk_of(number, release, figures):
            term = Term(f"Lacks promise {number}, “{promise.title}”", risk, is_risk=True)
        terms.append((promise.parties, term))
    for safeguard in SAFEGUARDS:
        term = KeptPromise(safeguard.title, safeguard.text)
        if release in WITHOUT_SAFEGUARDS or not figures.has_safeguards:
            term = Term(
                f"Lacks promised safeguard “{safeguard.title}”", safeguard.without, is_risk=True
            )
        terms.append((safeguard.parties, term))
    for party, text in NOT_PROMISED.items():
        terms.append((party, NotPromised("Not promised", text, gist=_GISTS[party])))
    changes = dict(_BEFORE_0_9) if is_before_0_9(release) else {}
    if release in BEFORE_0_7:
        changes |= _WITH_SHORT_MARGIN
    if figures.blocks_everywhere:
        changes |= _WITH_BLOCKS
    if not figures.loans:
        changes |= {_FORCED_SALE: "", _FORCED_SALE_GIST: ""}
    if not figures.risks_advance:
        changes |= {_KEPT_ADVANCE: "", _KEPT_ADVANCE_GIST: ""}
    terms = [(parties, _reworded(term, changes)) for parties, term in terms]
    return Promises(
        *(tuple(term for parties, term in terms if party in parties) for party in Promises._fields)
    )


def _reworded(term: Term, changes: Mapping[str, str]) -> Term:
    for newest, older in changes.items():
        term = term._replace(
            text=term.text.replace(newest, older), gist=term.gist.replace(newest, older)
        )
    return term


def _risk_of(number: int, release: str, figures: Figures) -> str:
    """Describe the risk if the cluster lacks promise `number`. Empty if it has that promise."""
    promise = PROMISES[number - 1]
    if release in OLDER_RELEASES or (number == _LOST_WALLET and figures.pays_lost_wallets):
        is_oldest = release in OLDER_RELEASES[:-1]
        return promise.older if is_oldest and promise.older else promise.without
    if number == _AS_OFFERED and release in WITHOUT_SAFEGUARDS:
        return _SPARE_RISK if any(loan.is_spare for loan in figures.loans) else ""
    return _MARKET_RISK if number == _LOST_WALLET and not figures.has_safeguards else ""


def has_safeguards(platform: Platform) -> bool:
    """Whether the platform's contracts are of release 0.6.0 or later."""
    record = platform.deployment.find("ClusterRegistry")
    return record is not None and record.release not in (None, *WITHOUT_SAFEGUARDS)
