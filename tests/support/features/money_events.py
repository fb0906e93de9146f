"""Contracts' events, written by hand, for the code that replays them."""

from types import SimpleNamespace

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.invest.history.dated import Dated

USD = SHARE = 10**6
DAY = 86_400
START = 20_000 * DAY


def at(day):
    return START + day * DAY


def event(day, name, **fields):
    return Dated(at(day), SimpleNamespace(name=name, fields=fields))


def transfer(day, shares, *, to, sender=ZERO_ADDRESS):
    return event(day, "Transfer", to=to, value=shares * SHARE, **{"from": sender})


def distribution(day, **dollars):
    parts = ("operator", "tranches", "reserve", "holders", "shortfall")
    fields = {f"{part}Usd6": dollars.get(part, 0) * USD for part in parts}
    return event(day, "Distributed", **fields)
