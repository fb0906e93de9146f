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
_AFTER_COMPANY: Final = re.compile(r"(?<=\w),? (inc|llc|ltd|gmbh|corp|plc)\b.*")
_FILLER: Final = re.compile(
    r"ach|wire|fedwire|sepa|zelle|transfer|trf|credit|deposit|payment|pmt|incoming|in|out|from|to|ref"
    r"|debit|trace|inv|invoice|co|the|q[1-4]|.*\d.*\d.*|\d"
    r"|jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t|tember)?"
    r"|oct(ober)?|nov(ember)?|dec(ember)?"
)


def payer_of(text: str) -> str:
    """Reduce a row's text to lower-case words. The result is empty if it names nobody."""
    text = normalize("NFKC", text).casefold()
    labelled = _LABELLED.search(text)
    name = labelled[1] if labelled else _MEMO.sub("", text)
    return _without_filler(_AFTER_COMPANY.sub("", name)) or _without_filler(name)


def _without_filler(text: str) -> str:
    kept = [word for word in re.findall(r"[^\W_]+", text) if not _FILLER.fullmatch(word)]
    return " ".join(dict.fromkeys(kept))


def names_of(payer: str) -> list[str]:
    """List a name and its beginnings, the longest first. A memo may follow the real name."""
    words = payer.split()
    return [" ".join(words[:count]) for count in range(len(words), 0, -1)]


def is_same_payer(first: str, second: str) -> bool:
    """A bank may add words to a pending row when it posts it."""
    shorter, longer = sorted((set(first.split()), set(second.split())), key=len)
    return shorter == longer or bool(shorter and shorter < longer)


def are_different_payers(first: str, second: str) -> bool:
    return bool(first and second) and set(first.split()).isdisjoint(second.split())
