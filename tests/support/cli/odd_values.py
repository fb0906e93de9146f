"""Builds calls of any verb from its signature: a usual one, and many with one odd value."""

import inspect

import numpy as np

_ACCOUNTS = (
    "to",
    "account",
    "taker",
    "owner",
    "sender",
    "receiver",
    "holder",
    "lost",
    "replacement",
)
_USUAL = {
    **dict.fromkeys(_ACCOUNTS, "TEST::11"),
    **dict.fromkeys(("cluster_id", "order_id", "gpus", "lease", "price"), 1),
    **dict.fromkeys(("dollars", "shares", "amount", "principal", "hours", "days"), 24),
    **dict.fromkeys(("call_id", "offer", "proposal", "receipt_id", "reference"), "0x1234abcd"),
    **dict.fromkeys(("rate_bps", "periods"), 12),
    "lend_until": "2099-01-01",
    "choice": "for",
    "file": "investors.csv",
    "name": "Waterfall",
    "gateway": "no URL",
}


def _parameters(verb):
    found = inspect.signature(verb).parameters.values()
    return [parameter for parameter in found if parameter.kind is not parameter.VAR_KEYWORD]


def usual_arguments(verb):
    required = (part.name for part in _parameters(verb) if part.default is part.empty)
    return {name: _USUAL[name] for name in required}


def odd_calls(verb, result):
    """Yield arguments in which one parameter has a value that was meant for another."""
    for parameter in _parameters(verb):
        for value in ("RACK1", "99%", 100 / 3, float("nan"), np.int64(-1), np.ones(2), result):
            yield usual_arguments(verb) | {parameter.name: value}
