"""Says which cells cannot change who gets how much, in a table of any kind.

All patterns here list what is harmless. So a word that they lack costs a question, never money.
"""

import re
from enum import Enum, auto
from functools import lru_cache
from typing import Final


class Content(Enum):
    """What a heading allows its cells to be."""

    CONTACT = auto()
    """An address or a phone number, or nothing. A word may be the result of checking it."""
    TEXT = auto()
    """Anything, such as a name or a description."""
    OPTIONAL_ID = auto()
    """An id, or nothing."""
    ID = auto()
    """An id in every row. A missing one may mean that something has not happened."""
    DATE = auto()
    """A date in every row."""
    NUMBER = auto()
    """A number in every row."""
    UNKNOWN = auto()


_PARTIES: Final = (
    "customer|client|company|contact|payer|payee|counterparty|investor|(stake|share)?holder|sender"
    "|recipient|beneficiary|applicant|organi[sz]ation|merchant|bank|product|service|item|gpu|kunde"
)
_TEXTS: Final = (
    "(first|last|full|middle|given|family|sur|legal|entity|account|source|target|level|user) ?name"
    "|name( (first|last|middle))?|from|to|e ?mail|(billing|mailing|street) address|address"
    "|(tele)?phone( number)?|mobile"
    "|street|city|zip( code)?|post(al)? ?code|province|time ?zone|(transaction )?description|memo"
    "|text|details|narrative|due ?date( utc)?|gpu (model|type)|(marital|employment) status"
    "|newsletter|language"
    "|(date of )?birth( ?date)?|dob|beschreibung|verwendungszweck|vorname|nachname|nom|prénom"
    "|nationality|citizenship|country( code| of residence)?|region|data ?cent(er|re)|location|iban"
)
_FREE_TEXT: Final = re.compile(rf"(({_PARTIES}|{_TEXTS}) ?)+")
_ID_WORD: Final = r"(id|number|no|num|ref|reference|invoice|#)"
_ANY_ID: Final = re.compile(rf"(.* )?{_ID_WORD}|(.* )?(certificate|hash)")
_OPTIONAL_ID: Final = re.compile(
    rf"(({_PARTIES}|account|invoice|order|po|tax|vat|external|check or slip|cheque) )+{_ID_WORD}"
    "|reference|ref|invoice|check (number|no|#)"
)
_EVENTS: Final = (
    "date|time|(unix )?timestamp|datetime|day|month|year|period|created|updated|modified|joined"
    "|registered|applied|submitted|signed|subscribed|issued?|approv(ed|al)|verifi(ed|cation)"
    "|review(ed)?|checked|completed|finished|started|paid|received|post(ed|ing)?|book(ed|ing)"
    "|settle(d|ment)|available|effective|shipped|delivered|processed|cleared|initiated|invoiced"
    "|payment|transaction|invoice|billing|service|order|purchase|subscription|investment|value"
    "|board|kyc|decision|last|start|datum|uhrzeit|buchungstag|wertstellung"
)
_DATES: Final = re.compile(rf"({_EVENTS})( ({_EVENTS}|at|on|of|utc|end|from|to))*")
_PRICES: Final = re.compile(
    r"((amount|total|issue|share|purchase|subscription) )?"
    r"(price|invest(ed|ment)|commitment|ownership|percent(age)?|usd|\$|%)"
    r"( (amount|(paid )?per share|usd|\$|%))*"
)
_CONTACTS: Final = re.compile(r"e ?mail|address|(tele)?phone|mobile|iban")

_ID: Final = re.compile(r"(?=.*[1-9])\S+|[a-z]+_(?=.*[A-Z])[^\W_]{12,}")
_CODE: Final = re.compile(
    r"(?i)[^\s@]+@\S+|https?://\S+|0x[\da-f]+"
    r"|(?=(\D*\d){3})(?=.*[1-9])(?!.*[a-z]{4})[a-z][a-z\d_/.-]+"
    r"|(?=.*\d)(?=.*[a-f])[\da-f-]{8,}|[a-z]{2,4}[_-](?=.*[1-9])\d+"
)
_FIGURE: Final = re.compile(
    r"(?i)(?=(\D*\d){2}|.*[$%])(?=.*[1-9])([\d\s.,:/+()$%'TZ-]|[ap]m|utc|usd"
    r"|(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)"
    r"(r?uary|ch|il|e|y|ust|t?ember|ober)?)+"
)
"""Matches a date or a number. Zero and bare single digits may be answers."""

_DAY_OR_TIME: Final = re.compile(
    r"\d[-/.]\d\d?[-/.]\d|\d:\d\d|\b20\d\d\b|^\d{10}|\d-[A-Za-z]{3}-\d"
)
_WORD_START: Final = re.compile("(?<=[a-z])(?=[A-Z])")


@lru_cache(maxsize=1_024)
def spoken(text: str) -> str:
    """Spell a heading or a cell as lower-case words: "reviewResult_ID?" is "review result id"."""
    return " ".join(re.sub(r"[_.,:*?/()\[\]-]", " ", _WORD_START.sub(" ", text)).casefold().split())


@lru_cache(maxsize=1_024)
def content_of(heading: str) -> Content:
    patterns = {
        Content.CONTACT: _CONTACTS,
        Content.TEXT: _FREE_TEXT,
        Content.OPTIONAL_ID: _OPTIONAL_ID,
        Content.ID: _ANY_ID,
        Content.DATE: _DATES,
        Content.NUMBER: _PRICES,
    }
    found = (kind for kind, pattern in patterns.items() if pattern.fullmatch(spoken(heading)))
    return next(found, Content.UNKNOWN)


def fits(text: str, content: Content) -> bool:
    """Whether a cell is what its heading allows. Ids that every row must have are not judged."""
    match content:
        case Content.TEXT:
            return True
        case Content.CONTACT:
            return not text or re.search(r"[\d@,]", text) is not None
        case Content.OPTIONAL_ID:
            return not text or is_id(text, content)
        case Content.DATE:
            return is_figure(text) and _DAY_OR_TIME.search(text) is not None
        case _:
            return content is Content.NUMBER and is_figure(text)


def is_figure(text: str) -> bool:
    return _FIGURE.fullmatch(text) is not None


def is_id(text: str, content: Content) -> bool:
    """Whether a cell only identifies something, as an id, a link or an email address does."""
    if content in (Content.ID, Content.OPTIONAL_ID) and _ID.fullmatch(text):
        return True
    return _CODE.fullmatch(text) is not None
