"""A platform that is 14 months old, and an independent ledger of what happened on it.

- FIN was offered with a forecast, has a loan, and was down for 20 days in August.
- DAY is paid daily. INV does the same work at the same rent, and is paid by monthly invoice.
- Rents start at the forecast, and fall 22 % a year.
- Alice holds all three. Bob has sold his DAY. Carol has given her FIN to Dan.

It starts on a 1 January, so its months do not depend on today's date.
"""

from calendar import monthrange
from collections import Counter, defaultdict
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import NamedTuple
from unittest.mock import patch

import rackstream
from rackstream.chain import log_reader
from rackstream.chain.abi import contract_abi

USD = 10**6
HOUR = timedelta(hours=1)
DAY = timedelta(days=1)

ALICE, BOB, CAROL, DAN, LENDER, MAKER, EVE = (f"TEST::{number}" for number in range(10, 17))
SYMBOLS = ["FIN", "DAY", "INV"]
SUPPLY = {"FIN": 2_200, "DAY": 2_800, "INV": 2_800}
FORECAST = {"rent": 2.6, "utilisation": 0.75}
GPUS = 8
BUSY_GPU_HOURS = GPUS * Decimal("0.7")
ASK = 70
BID = 69


class Day(NamedTuple):
    """A simulated day. `holders_usd6` was distributed at its end."""

    start: datetime
    rent_usd6: int
    is_up: bool
    holders_usd6: int


def rent_in(month):
    return round(Decimal(2.6 * 0.78 ** (month / 12)), 4)


def month_of(moment):
    return datetime(moment.year, moment.month, 1, tzinfo=UTC)


class Aged:
    """Lives through the months, and notes what it does. It reads only the contracts' own state.

    Attributes:
        income, holders, debt: By symbol and month.
        flows: By account: the time and the signed amount of each trade and each distribution.
    """

    def __init__(self, platform):
        self.platform = platform
        self.month = 0
        self.days = defaultdict(list)
        self.income = defaultdict(Counter)
        self.holders = defaultdict(Counter)
        self.debt = defaultdict(dict)
        self.shares = defaultdict(Counter)
        self.flows = defaultdict(list)
        self.year = self.now().year + 1
        platform.advance(
            seconds=(datetime(self.year, 1, 1, tzinfo=UTC) - self.now()).total_seconds()
        )
        self._open()

    def now(self):
        return datetime.fromtimestamp(self.platform.web3.eth.get_block("latest").timestamp, UTC)

    def address(self, who):
        return self.platform.as_account(who).address

    def live_until(self, months):
        while self.month < months:
            self.finish_month()
            self.invoice()
            self._deal()

    def finish_month(self):
        today = self.now()
        self.pass_days(monthrange(today.year, today.month)[1] - today.day + 1)

    def pass_days(self, count):
        first = self.now().day
        is_up = [not (self.month == 7 and 6 <= day < 26) for day in range(first, first + count)]
        rent = rent_in(self.month)
        uptime = {"FIN": [0.99 * up for up in is_up], "DAY": 0.99, "INV": 0.99}
        results = self.platform.simulate(
            SYMBOLS,
            count,
            uptime=uptime,
            utilisation={"FIN": [0.7 * up for up in is_up], "DAY": 0.7, "INV": 0.7},
            rent={"FIN": rent, "DAY": rent, "INV": 0},
        )
        for symbol, result in zip(SYMBOLS, results, strict=True):
            for day, up in zip(result.days, is_up, strict=True):
                works = up or symbol != "FIN"
                self.days[symbol].append(Day(day.start, int(rent * USD), works, day.holders_usd6))
                dollars = 24 * BUSY_GPU_HOURS * rent if works and symbol != "INV" else 0
                self._note(symbol, day.start + DAY, dollars, day.holders_usd6)
                self.debt[symbol][month_of(day.start + DAY)] = day.debt_usd6

    def invoice(self):
        """Pay INV for the month that has just ended."""
        last = month_of(self.now()).date() - DAY
        dollars = last.day * 24 * BUSY_GPU_HOURS * rent_in(self.month)
        self.platform.pay(
            "INV",
            dollars,
            ref=f"invoice-{self.month}",
            first_day=last.replace(day=1),
            last_day=last,
            model="llama-70b",
            input_tokens=last.day * 9 * 10**8,
            output_tokens=last.day * 10**8,
        ).send()
        self.platform.distribute("INV").send()
        *_, assigned_usd6, _streamed = self.platform.contract("Waterfall").functions.state(3).call()
        self._note("INV", self.now(), dollars, assigned_usd6 - self.holders["INV"].total())
        self.month += 1

    def quote(self, hours):
        """Let the market maker offer and bid for the shares of every cluster."""
        maker = self.platform.as_account(MAKER)
        for symbol in SYMBOLS:
            maker.sell(symbol, 400, price=ASK, hours=hours, again=True).send()
            maker.buy(symbol, 600, price=BID, hours=hours, again=True).send()

    def trade(self, who, symbol, shares, price):
        """Buy from the market maker. A negative number sells."""
        maker = self.platform.as_account(MAKER)
        taker = self.platform.as_account(who)
        post, take = (maker.sell, taker.buy) if shares > 0 else (maker.buy, taker.sell)
        post(symbol, abs(shares), price=price, again=True).send()
        take(symbol, abs(shares), again=True).send()
        self._bought(who, symbol, shares, price)

    def give(self, who, symbol, receiver, shares):
        self.platform.as_account(who).transfer(symbol, receiver, shares).send()
        self.shares[symbol][who] -= shares
        self.shares[symbol][receiver] += shares

    def book_usd6(self, symbol):
        """A share's book value without its accrued income, from the contracts' state."""
        cluster_id = SYMBOLS.index(symbol) + 1
        now = int(self.now().timestamp())

        def read(name, function, *arguments):
            contract = self.platform.contract(name)
            typed = contract.w3.eth.contract(contract.address, abi=contract.abi, decode_tuples=True)
            return typed.functions[function](cluster_id, *arguments).call()

        spec, _ = read("ClusterRegistry", "specAt", now // 3_600)
        age = now - 3_600 * read("ClusterRegistry", "cluster").firstEpoch
        hardware = spec.pricePaidUsd6 * (1 - age / spec.depreciationLifeSeconds)
        *_, debt = self.debt[symbol].values()
        return (hardware + read("Waterfall", "state").reserveAssigned - debt) / SUPPLY[symbol]

    def unstreamed_usd6(self, symbol):
        """A share's part of the income that is distributed, but has not reached the holders."""
        state = self.platform.contract("Waterfall").functions.state(SYMBOLS.index(symbol) + 1)
        *_, assigned_usd6, passed_on_usd6 = state.call()
        *_, in_stream, _, _ = (
            self.platform.contract("ClusterShare", symbol).functions.streamState().call()
        )
        return (assigned_usd6 - passed_on_usd6 + in_stream / 2**72) / SUPPLY[symbol]

    def uninvoiced_usd6(self):
        """What a share of INV has earned since its last invoice. Its twin DAY has paid that out."""
        return self.holders["DAY"][month_of(self.now())] / SUPPLY["INV"]

    def hours_by_month(self, symbol):
        """Map each month to the simulated day of each of its hours."""
        months = defaultdict(list)
        for day in self.days[symbol]:
            for hour in range(24):
                months[month_of(day.start + hour * HOUR)].append(day)
        return months

    def _open(self):
        platform = self.platform
        for who in (ALICE, BOB, CAROL, DAN, MAKER, EVE):
            platform.fund(who, 500_000)
        hardware = {"gpus": GPUS, "model": "H100", "spec": {"region": "eu-north-1"}}
        holders = {ALICE: 500, CAROL: 200, MAKER: 1_500}
        loan = {"lender": LENDER, "dollars": 60_000, "rate": "10%", "months": 48}
        terms = {"holders": holders, "share_price": 100, "loans": [loan], "forecast": FORECAST}
        platform.create_cluster("Aurora", "FIN", **hardware, **terms).send()
        for who in ALICE, CAROL:
            self._bought(who, "FIN", holders[who], 100)
        for name, symbol in ("Borealis", "DAY"), ("Cirrus", "INV"):
            holders = {MAKER: SUPPLY[symbol]}
            platform.create_cluster(name, symbol, **hardware, holders=holders).send()
            self.trade(ALICE, symbol, 100, 100)
        self.trade(BOB, "DAY", 100, 100)
        # The other two are measured from the next hour on.
        platform.report_hour("FIN", uptime=0.99, utilisation=0)

    def _deal(self):
        if self.month == 5:
            self.trade(ALICE, "FIN", 50, 95)
        if self.month == 9:
            self.give(CAROL, "FIN", DAN, 200)
        if self.month == 10:
            self.trade(BOB, "DAY", -100, 85)
        if self.month == 12:
            self.trade(ALICE, "FIN", -150, 78)
            self.trade(DAN, "FIN", -50, 78)
        if self.month % 4 == 0:
            self.platform.as_account(ALICE).claim().send()

    def _bought(self, who, symbol, shares, price):
        self.shares[symbol][who] += shares
        self.flows[who].append((self.now(), -shares * price * USD))

    def _note(self, symbol, moment, dollars, holders_usd6):
        self.income[symbol][month_of(moment)] += int(dollars * USD)
        self.holders[symbol][month_of(moment)] += holders_usd6
        for who, shares in self.shares[symbol].items():
            self.flows[who].append((moment, holders_usd6 * shares // SUPPLY[symbol]))


@contextmanager
def aged_platform(months):
    with rackstream.local(quiet=True, long_run=True) as platform:
        aged = Aged(platform)
        aged.live_until(months)
        yield aged


@contextmanager
def counted_reports():
    """Collect the hourly reports that this process gets from a node."""
    topic = contract_abi("MetricsOracle").events["FiguresFinal"].topic
    decode = log_reader.decode_log
    reports = []

    def counting(entry):
        log = decode(entry)
        if log.topics[0] == topic:
            reports.append(log)
        return log

    with patch.object(log_reader, "decode_log", counting):
        yield reports
