"""Judges a column that no reader uses: which of its values reject a row, and which raise doubt.

docs/files.md states the rules. The patterns match lower-case text.
"""

from __future__ import annotations

import re
from array import array
from collections.abc import Iterable
from typing import Final

from rackstream.tables.columns import name_and_unit

_VERDICT_NAME: Final = re.compile(
    r"(kyc|aml|review|applicant|application|verification|approval|screening|inquiry|check"
    r"|payment|subscription|certificate)?(status|result|decision|outcome)"
    r"|reviewanswer|(kyc|is)?(approved|verified)|(is)?paid"
)
_CHECK_NAME: Final = re.compile(r".*(status|kyc|aml|decision|verification|approval)\??|state")
_QUESTION_NAME: Final = re.compile(r"(kyc|aml|is|id|/)*(approved|verified|passed|paid)\??")
_NEGATIVE_NAME: Final = re.compile(r"(kyc|is)?(rejected|declined)\??")
_TEXT_NAME: Final = re.compile(r".*(name|note|comment|remark|memo|description|email|company)s?")

_CLEAR_APPROVAL: Final = re.compile(r"((kyc|aml) )?(approved|verified|passed)")
_CLEAR_REJECTION: Final = re.compile(r"((kyc|aml) )?(rejected|not approved)")
_TICK: Final = re.compile("[✓✔✅☑]\ufe0f?")
_YES: Final = re.compile(rf"yes|y|true|1|{_TICK.pattern}")
_NO: Final = re.compile(r"no|n|false|nein|non|(usd)?\W*0[0.,]*|[✗✘❌]|(\w+(?<!no) )?(match|hit)")
_APPROVAL: Final = re.compile(
    rf"{_CLEAR_APPROVAL.pattern}|{_YES.pattern}|accepted|pass|clear|cleared|green|ok|valid|active"
    r"|confirmed|success|successful|succeeded|paid|funded|received|settled|posted|booked|issued"
    r"|outstanding|final|actual|firm"
)
_FAVOURABLE: Final = re.compile(r"accredited|qualified|eligible|signed|no (match|matches|hits?)")
_FINISHED: Final = re.compile(r"completed?|done|closed")
_REJECTION: Final = re.compile(
    r"((kyc|aml) )?(reject(ed)?|declined|denied|refused|fail(ed)?|revoked|cancell?ed|expired"
    r"|sanctioned|suspended|blocked|withdrawn|(not |un)(approved|verified|passed|paid)"
    r"|abgelehnt|refusé|rechazado)\b"
)
_UNDECIDED: Final = re.compile(
    r"((kyc|aml) )?(pending|awaiting|on ?hold|(in|under|needs) (review|progress)|incomplete"
    r"|not started|provisional|preliminary|estimated)\b"
)
_NEGATION: Final = re.compile(r"not (?!found|listed)|in(valid|active|eligible)")
_AMOUNT: Final = re.compile(r"(usd[ct]?|us|eur|gbp|chf)?\W*[\d.,]*[1-9].*")
_DATE: Final = re.compile(
    r"(\d{1,4}[-./ ]+\w{1,9}|(jan|feb|ma|apr|ju|aug|sep|oct|nov|dec)\w* \d\d?)[-./, ]+\d{1,4}"
    r"([ t][-\d:.+ apmutcz]+)?"
)

_MAX_VALUES: Final = 100
_OTHER_VALUES: Final = "…"


def is_verdict_name(name: str) -> bool:
    """Whether a column's name says that it decides on its rows."""
    return bool(_VERDICT_NAME.fullmatch(name_and_unit(name)[0]))


class UnreadColumn:
    """Collects a column's values, and judges them once all are known. `approvals` is a pattern of
    further approvals. A finished check may have failed, so it needs `has_other_verdict`."""

    def __init__(self, name: str, approvals: str, *, has_other_verdict: bool) -> None:
        self.name = name
        self._key = name_and_unit(name)[0]
        self._own_approvals = re.compile(approvals) if approvals else _APPROVAL
        self._has_other_verdict = has_other_verdict
        self.is_status = is_verdict_name(name) or self._key.endswith("status")
        self.is_text = bool(_TEXT_NAME.fullmatch(self._key))
        self.rows: dict[str, array[int]] = {}
        """The rows that have each value."""

    def add(self, row: int, value: str) -> None:
        if value not in self.rows and len(self.rows) >= _MAX_VALUES and not self.is_status:
            # Names and ids would fill the memory.
            text = _plain(value)
            if not (self._is_approval(text) or _REJECTION.match(text) or _UNDECIDED.match(text)):
                value = _OTHER_VALUES
        self.rows.setdefault(value, array("I")).append(row)

    def rows_with(self, values: Iterable[str]) -> list[int]:
        return sorted(row for value in values for row in self.rows[value])

    def refused(self) -> list[str]:
        """List the values whose rows must not be used."""
        if _NEGATIVE_NAME.fullmatch(self._key):
            return self._matching(_YES, _CLEAR_REJECTION)
        if not self._decides():
            return [value for value in self.rows if self._is_rejection(_plain(value))]
        approved = {value for value in self.rows if self._is_approval(_plain(value))}
        approved = approved or set(self._matching(_FAVOURABLE, _DATE))
        # An X ticks a box, unless the other rows show approval in another way.
        is_checkbox = is_verdict_name(self.name) or _QUESTION_NAME.fullmatch(self._key)
        has_dates = self._matching(_DATE) and not self._key.endswith("paid")
        if is_checkbox and not (has_dates or self._matching(_TICK, _FAVOURABLE)):
            approved |= {"x", "X"}
        return [value for value in self.rows if value not in approved]

    def doubted(self) -> list[str]:
        """List the values that deserve a warning, but prove nothing."""
        if self.is_text:
            return self._matching(_REJECTION, _UNDECIDED)
        words = _REJECTION, _UNDECIDED
        doubted = [value for value in self.rows if any(w.match(_plain(value)) for w in words)]
        if is_verdict_name(self.name) and not self._has_other_verdict:
            doubted += self._matching(_FINISHED)
        if re.search("kyc|approv|verif", self._key) and not _NEGATIVE_NAME.fullmatch(self._key):
            doubted += self._matching(_NO)
        if self._matching(_APPROVAL):
            doubted += sorted(self.rows.keys() & {"x", "X"})
        return doubted

    def safe_to_select(self) -> list[str]:
        """List the values that certainly approve. "Yes" may also report a hit in a screening."""
        unclear = [] if _QUESTION_NAME.fullmatch(self._key) else self._matching(_YES)
        return [value for value in self._matching(_APPROVAL) if value not in unclear]

    def _decides(self) -> bool:
        """Whether every row needs an approval."""
        if self._matching(_CLEAR_REJECTION):
            return True
        if is_verdict_name(self.name):
            # A word that all rows share singles nobody out, even if it is unknown.
            texts = set(map(_plain, self.rows))
            is_negative = any(_UNDECIDED.match(text) or _NEGATION.match(text) for text in texts)
            return len(texts) > 1 or is_negative or bool(self._matching(_NO))
        if _QUESTION_NAME.fullmatch(self._key) and self._matching(_YES, _NO):
            return True
        return not self.is_text and bool(self._matching(_CLEAR_APPROVAL))

    def _is_approval(self, text: str) -> bool:
        return bool(
            _APPROVAL.fullmatch(text)
            or self._own_approvals.fullmatch(text)
            or (_QUESTION_NAME.fullmatch(self._key) and _DATE.fullmatch(text))
            or (self._key.endswith(("paid", "paid?")) and _AMOUNT.fullmatch(text))
            or (self._has_other_verdict and _FINISHED.fullmatch(text))
        )

    def _is_rejection(self, text: str) -> bool:
        if self._own_approvals.fullmatch(text):
            return False
        if self.is_status:
            return text in ("pending", "red") or bool(_REJECTION.match(text))
        return bool(_CHECK_NAME.fullmatch(self._key) and (text == "red" or _REJECTION.match(text)))

    def _matching(self, *patterns: re.Pattern[str]) -> list[str]:
        return [value for value in self.rows if any(p.fullmatch(_plain(value)) for p in patterns)]


def _plain(value: str) -> str:
    return " ".join(value.casefold().replace("_", " ").split())
