"""Spells the commands that notices and errors suggest as the console's verbs."""

import re
import shlex
from collections.abc import Callable
from itertools import takewhile
from typing import Final

from rackstream.console.declarations import VERBS
from rackstream.kit.cli.accounts import name_of

VERB_OF_COMMAND: Final = {
    "auction bid": "bid",
    "auction close": "close_auction",
    "auction cure": "cure",
    "auction enforce": "enforce",
    "auction view": "auction",
    "cluster history": "history",
    "cluster list": "clusters",
    "cluster outlook": "outlook",
    "cluster parties": "parties",
    "cluster uptime": "uptime",
    "cluster view": "cluster",
    "consent approve": "approve_change",
    "consent execute": "execute_change",
    "income claim": "claim",
    "income distribute": "distribute",
    "income withdraw-costs": "withdraw_costs",
    "lease extend": "extend",
    "legal-order confirm": "confirm",
    "legal-order execute": "execute",
    "legal-order list": "orders",
    "loan repay": "repay_loan",
    "loan view": "loan",
    "offering unsubscribe": "unsubscribe",
    "offering view": "offering",
    "portfolio view": "portfolio",
    "share-loan list": "share_loans",
    "share-loan repay": "repay",
    "trade cancel": "cancel",
    "trade list": "offers",
    "vote cast": "vote",
    "vote complete": "complete_proposal",
    "vote delegate": "delegate",
    "vote execute": "execute_proposal",
    "vote list": "proposals",
    "vote propose": "propose",
}

_KEYWORD_OF_FLAG: Final = {"--amount": "dollars"}


def as_verb_call(command: str, *, me: str | None) -> str | None:
    """Translate `rackstream NOUN VERB …`, or return None if no verb takes all its options.

    `me` is the address of the console's account, which a call need not name as its owner.
    """
    try:
        _, noun, action, *words = shlex.split(command)
    except ValueError:
        return None
    name = VERB_OF_COMMAND.get(f"{noun} {action}")
    if name is None:
        return None
    arguments = list(takewhile(lambda word: not word.startswith("--"), words))
    options = words[len(arguments) :]
    if len(options) % 2:
        return None
    written = list(map(_literal, arguments))
    for flag, value in zip(options[::2], options[1::2], strict=True):
        keyword = _KEYWORD_OF_FLAG.get(flag, flag.removeprefix("--").replace("-", "_"))
        if keyword not in VERBS[name].signature.parameters or value.startswith("--"):
            return None
        if not (keyword == "owner" and me and value in (me, name_of(me))):
            written.append(f"{keyword}={_literal(value)}")
    return f"{name}({', '.join(written)})"


def spell_commands(text: str, as_verb: Callable[[str], str | None]) -> str:
    return re.sub("(?<=`)rackstream [^`]+", lambda found: as_verb(found[0]) or found[0], text)


def _literal(word: str) -> str:
    return word if re.fullmatch("0|[1-9][0-9]*", word) else repr(word)
