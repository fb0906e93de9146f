"""Loans against the shares of one cluster, in rational numbers, as IShareLoans describes them.

Each operation returns whether it is allowed. After a refused one, the caller discards the model's
changes, as the chain does. Amounts are in 10⁻⁶ dollars and 10⁻⁶ shares.
"""

from collections import Counter
from dataclasses import dataclass, field
from fractions import Fraction
from math import ceil, floor

DAY = 86_400
YEAR = 365 * DAY
SHARE = 10**6


@dataclass
class CreditModel:
    """An offer. `limit` is for a whole share."""

    maker: str
    left: int
    minimum: int
    limit: int
    rate: Fraction
    notice: int
    expires_at: int


@dataclass
class AuctionModel:
    starts_at: int
    price: int
    changed_at: int


@dataclass
class ShareLoanModel:
    terms: CreditModel
    lender: str
    principal: int
    interest: Fraction = Fraction(0)
    auction: AuctionModel | None = None
    ask: int = 0
    ask_until: int = 0


@dataclass
class LoanWalletModel:
    """`unclaimed` is income and capital that the core still keeps for it."""

    shares: int = 0
    dollars: int = 0
    unclaimed: int = 0
    frozen: int = 0
    loan: ShareLoanModel | None = None

    @property
    def unfrozen(self) -> int:
        return max(0, self.shares - self.frozen)

    @property
    def debt(self) -> int:
        return ceil(self.loan.principal + self.loan.interest) if self.loan else 0


@dataclass
class ShareLoansModel:
    """The least holding never changes. `blocked` are the people whom the stablecoin refuses."""

    now: int
    least: int
    dollars: dict[str, int]
    shares: dict[str, int]
    wallets: dict[str, LoanWalletModel]
    offers: list[CreditModel] = field(default_factory=list)
    owed: Counter[str] = field(default_factory=Counter)
    blocked: set[str] = field(default_factory=set)
    retired: bool = False
    books_closed: bool = False

    def wait(self, seconds: int) -> None:
        self.now += seconds
        for wallet in self.wallets.values():
            if loan := wallet.loan:
                loan.interest += loan.principal * loan.terms.rate * Fraction(seconds, YEAR)

    def limit(self, offer: CreditModel, borrower: str, added_shares: int) -> int:
        wallet = self.wallets[borrower]
        counted = max(0, wallet.shares + added_shares - wallet.frozen - self.least)
        return floor(Fraction(counted, SHARE) * offer.limit)

    def borrow(self, offer: CreditModel, borrower: str, shares: int, amount: int) -> bool:
        wallet = self.wallets[borrower]
        debt = wallet.debt
        smallest = max(1, debt, min(offer.minimum, offer.left))
        fits = smallest <= amount <= min(offer.left, self.limit(offer, borrower, shares))
        is_open = self.now < offer.expires_at and not self.retired and borrower != offer.maker
        if not (fits and is_open and shares <= self.shares[borrower]):
            return False
        offer.left -= amount
        self.shares[borrower] -= shares
        wallet.shares += shares
        is_paid = self._pay_debt(wallet, offer.maker, debt)
        self.dollars[borrower] += amount - debt
        wallet.loan = ShareLoanModel(offer, offer.maker, amount)
        return is_paid and self._charge(offer.maker, amount - debt) and borrower not in self.blocked

    def collect(self, borrower: str) -> bool:
        wallet = self.wallets[borrower]
        held = wallet.dollars + wallet.unclaimed
        repaid = min(held, wallet.debt)
        wallet.dollars = wallet.unclaimed = 0
        self._pay_lender(wallet, repaid)
        self._pay_holder(borrower, held - repaid)
        return wallet.dollars < held

    def repay(self, borrower: str, payer: str, most: int) -> bool:
        wallet = self.wallets[borrower]
        amount = min(most, wallet.debt)
        return amount > 0 and self._pay_debt(wallet, payer, amount)

    def forgive(self, borrower: str, caller: str, most: int) -> bool:
        wallet = self.wallets[borrower]
        if not wallet.loan or caller != wallet.loan.lender:
            return False
        _reduce_debt(wallet, min(most, wallet.debt))
        return most > 0

    def release(self, borrower: str) -> bool:
        return self.release_to(borrower, borrower, self.wallets[borrower].unfrozen)

    def release_to(self, borrower: str, receiver: str, shares: int) -> bool:
        self.collect(borrower)
        return self.wallets[borrower].debt == 0 and self._deliver(borrower, receiver, shares)

    def assign(self, borrower: str, caller: str, lender: str) -> bool:
        loan = self.wallets[borrower].loan
        if not loan or caller != loan.lender:
            return False
        loan.lender = lender
        return True

    def pay_owed(self, lender: str) -> bool:
        amount = self.owed.pop(lender, 0)
        self.dollars[lender] += amount
        return amount > 0 and lender not in self.blocked

    def call(self, borrower: str, caller: str) -> bool:
        loan = self.wallets[borrower].loan
        if not loan or loan.auction or caller != loan.lender:
            return False
        starts_at = self.now + loan.terms.notice
        loan.auction = AuctionModel(starts_at, 6 * loan.terms.limit, starts_at)
        return True

    def withdraw_call(self, borrower: str, caller: str) -> bool:
        loan = self.wallets[borrower].loan
        if not loan or not loan.auction or caller != loan.lender:
            return False
        loan.auction = None
        return True

    def lower(self, borrower: str) -> bool:
        wallet = self.wallets[borrower]
        auction = wallet.loan.auction if wallet.loan else None
        if not auction or self.now < auction.changed_at + DAY:
            return False
        if wallet.frozen or not wallet.shares or self.retired:
            return False
        before, lowest = auction.price, self._floor(wallet)
        auction.price, auction.changed_at = ceil(max(Fraction(4, 5) * before, lowest)), self.now
        return auction.price < before

    def set_price(self, borrower: str, caller: str, price: int, until: int) -> bool:
        loan = self.wallets[borrower].loan
        if not loan or caller != borrower:
            return False
        loan.ask, loan.ask_until = price, until
        return price == 0 or self.now < until <= self.now + 30 * DAY

    def sale(self, borrower: str) -> tuple[int, int]:
        """The price of a whole share, and the shares for sale."""
        wallet = self.wallets[borrower]
        loan, held = wallet.loan, wallet.unfrozen
        if not loan or not held or self.retired:
            return 0, 0
        prices = []
        if loan.auction and self.now >= loan.auction.starts_at:
            prices.append(loan.auction.price)
        if loan.ask and self.now < loan.ask_until:
            prices.append(loan.ask)
        if not prices:
            return 0, 0
        price = ceil(max(min(prices), self._floor(wallet)))
        shares = ceil(Fraction(wallet.debt, price) * SHARE) + self.least
        return price, held if held - shares < self.least else shares

    def buy(self, borrower: str, buyer: str, most_shares: int, highest_price: int) -> bool:
        self.collect(borrower)
        wallet, (price, for_sale) = self.wallets[borrower], self.sale(borrower)
        shares = min(for_sale, most_shares)
        amount = ceil(Fraction(shares, SHARE) * price)
        surplus = max(0, amount - wallet.debt)
        is_paid = self._pay_debt(wallet, buyer, amount - surplus)
        is_paid &= surplus == 0 or self._charge(buyer, surplus)
        self._pay_holder(borrower, surplus)
        return price <= highest_price and is_paid and self._deliver(borrower, buyer, shares)

    def _floor(self, wallet: LoanWalletModel) -> Fraction:
        held = wallet.unfrozen
        return wallet.debt / Fraction(held if held <= self.least else held - self.least, SHARE)

    def _deliver(self, borrower: str, receiver: str, shares: int) -> bool:
        wallet = self.wallets[borrower]
        can_move = 0 < shares <= wallet.unfrozen and not self.books_closed
        wallet.shares -= shares
        self.shares[receiver] += shares
        holdings = (
            self.shares[account] + self.wallets[account].shares for account in (borrower, receiver)
        )
        is_too_small = any(0 < holding < self.least for holding in holdings)
        return can_move and (receiver == borrower or not is_too_small)

    def _pay_debt(self, wallet: LoanWalletModel, payer: str, amount: int) -> bool:
        self._pay_lender(wallet, amount)
        return self._charge(payer, amount)

    def _charge(self, payer: str, amount: int) -> bool:
        self.dollars[payer] -= amount
        return payer not in self.blocked and self.dollars[payer] >= 0

    def _pay_lender(self, wallet: LoanWalletModel, amount: int) -> None:
        if loan := wallet.loan:
            (self.owed if loan.lender in self.blocked else self.dollars)[loan.lender] += amount
            _reduce_debt(wallet, amount)

    def _pay_holder(self, borrower: str, amount: int) -> None:
        if borrower in self.blocked:
            self.wallets[borrower].dollars += amount
        else:
            self.dollars[borrower] += amount


def _reduce_debt(wallet: LoanWalletModel, amount: int) -> None:
    """Whole units of interest first, then principal."""
    if wallet.loan and amount < wallet.debt:
        interest = min(amount, floor(wallet.loan.interest))
        wallet.loan.interest -= interest
        wallet.loan.principal -= amount - interest
    else:
        wallet.loan = None
