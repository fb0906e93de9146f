"""Reads holders' names from the issuer's list. They go only to whoever gave the list."""

from collections.abc import Callable
from pathlib import Path
from typing import Final

from rackstream.base.files.config import UNDECODED
from rackstream.base.tables.columns import Column
from rackstream.base.tables.files import table_lines
from rackstream.base.tables.guard import FORMULA_ERROR
from rackstream.base.tables.header import SAVE_AS_UTF8
from rackstream.base.tables.layout import Layout
from rackstream.base.tables.rows import Rows
from rackstream.base.tables.unread import listed_rows
from rackstream.domain.errors import TableRefused
from rackstream.domain.formatting import one_line
from rackstream.domain.types import Address
from rackstream.own.shares.wallet_lists import WALLET, BadRows, FindSigner, listed_wallets

_HEADINGS: Final = {
    "name": ("name", "full name", "legal name", "investor name", "holder name", "investor"),
    "first": ("first name", "given name"),
    "last": ("last name", "family name", "surname"),
}
_COLUMNS: Final = (
    WALLET,
    *(
        Column(key, headings, is_required=False, may_hold_names=True)
        for key, headings in _HEADINGS.items()
    ),
)


def read_names(
    path: Path,
    layout: Layout,
    *,
    find: FindSigner,
    say: Callable[[str], None],
    is_required: bool = True,
) -> dict[Address, str]:
    """Read each wallet's name. `say` gets the rows whose names cannot be decoded. Raises
    InvalidInput, also for a list without a column of names if one `is_required`."""
    rows = Rows(table_lines(path, _COLUMNS, layout), _COLUMNS, layout, is_deep=True)
    if "name" not in rows and "last" not in rows:
        if not is_required:
            return {}
        raise TableRefused(f"{path.name} has no column of names: {layout.remedy('name=COLUMN')}")
    bad = BadRows()
    names = {}
    undecoded = []
    # A name grants nothing, so neither a KYC status nor a failed formula is a reason to stop.
    for row, wallet, cells in listed_wallets(rows, find, bad):
        whole, first, last = (
            "" if FORMULA_ERROR.fullmatch(cell.strip()) else cell for cell in cells
        )
        name = " ".join(whole.split() or f"{first} {last}".split())
        if wallet is None or not name:
            continue
        # U+FFFD is what an earlier program left of a letter that it could not decode.
        if UNDECODED.search(name) or "\ufffd" in name:
            undecoded.append(row)
        else:
            names[wallet] = one_line(name)
    bad.require_none()
    if undecoded:
        say(f"Names that are not UTF-8 are left out, in {listed_rows(undecoded)}: {SAVE_AS_UTF8}.")
    return names
