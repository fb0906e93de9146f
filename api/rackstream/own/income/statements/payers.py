"""Finds who paid a bank's row. Its text changes with every payment, but this name must not.

A name that still changes costs a question. Two payers with one name would share an answer, so only
words that never name anybody are dropped.
"""

import re
from typing import Final
from unicodedata import normalize

_LABELLED: Final = re.compile(
    r"(?:orig co name:|\borig:|b/o:|/org=)(.+?)(?:(?: orig| snd| co entry)? \w+[:#]|$)"
)
"""Matches the payer's field in the wires and ACH entries of large US banks."""

_MEMO: Final = re.compile(r"\b(des|ref|reference|memo|obi|conf|trn|id)\b ?[:#=].*| for .*")
_FILLER: Final = re.compile(
    r"ach|wire|fedwire|sepa|zelle|transfer|trf|credit|deposit|payment|pmt|incoming|in|from|ref"
    r"|inv|invoice|inc|llc|ltd|gmbh|corp|co|the|q[1-4]|.*\d.*\d.*|\d"
    r"|jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t|tember)?"
    r"|oct(ober)?|nov(ember)?|dec(ember)?"
)


def payer_of(text: str) -> str:
    """Reduce a row's text to lower-case words. The result is empty if it names nobody."""
    text = normalize("NFKC", text).casefold()
    labelled = _LABELLED.search(text)
    name = labelled[1] if labelled else _MEMO.sub("", text)
    kept = [word for word in re.findall(r"[^\W_]+", name) if not _FILLER.fullmatch(word)]
    return " ".join(dict.fromkeys(kept))


def is_same_payer(first: str, second: str) -> bool:
    """A bank may add words to a pending row when it posts it."""
    shorter, longer = sorted((set(first.split()), set(second.split())), key=len)
    return shorter == longer or bool(shorter and shorter < longer)


def are_different_payers(first: str, second: str) -> bool:
    return bool(first and second) and set(first.split()).isdisjoint(second.split())
