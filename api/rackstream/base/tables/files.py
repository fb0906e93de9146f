"""Opens a workbook or a CSV file. A CSV file is Unicode, and can be packed with gzip or zip."""

import gzip
import zipfile
import zlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from io import BufferedReader, RawIOBase
from pathlib import Path
from typing import Final, NamedTuple, cast

from rackstream.base.files.config import open_text
from rackstream.base.tables.columns import Column, with_layout
from rackstream.base.tables.header import SAVE_AS_UTF8
from rackstream.base.tables.layout import NO_LAYOUT, Layout
from rackstream.base.tables.long_lines import PIECE_CHARS
from rackstream.base.tables.workbook import workbook_sheets
from rackstream.domain.errors import TableRefused

MAX_ROWS: Final = 50_000_000

MAX_BYTES: Final = 10**10
"""The maximum size of an unpacked CSV file."""

_CHUNK_BYTES: Final = 2**20
_PROGRESS_ROWS: Final = 10_000
_START_CHARS: Final = 5_000
_SNIFFED_BYTES: Final = 512
_GZIP: Final = b"\x1f\x8b"
_ZIP: Final = b"PK\x03\x04"
_DAMAGED: Final = (EOFError, zlib.error, gzip.BadGzipFile, zipfile.BadZipFile)

_OTHER_FORMATS: Final = {
    b"\xd0\xcf\x11\xe0": "an old Excel workbook (.xls), or one with a password",
    b"%PDF": "a PDF document",
    b"PAR1": "a Parquet file",
    b"BZh": "compressed with bzip2",
    b"\xfd7zXZ": "compressed with xz",
    b"\x28\xb5\x2f\xfd": "compressed with zstd",
    b"<": "an HTML or XML file",
}


class Observer(NamedTuple):
    """Follows the reading of a text file.

    Attributes:
        progress: Called now and then with the part of the file that is read, from 0 to 1.
        check_size: Called before any row is read, with the file's start and its unpacked bytes so
            far. It raises TableRefused if that format has a lower limit than other tables.
    """

    progress: Callable[[float], None] = lambda _: None
    check_size: Callable[[str, int], None] = lambda _start, _size: None


_UNOBSERVED: Final = Observer()


def table_lines(
    path: Path,
    columns: Sequence[Column],
    layout: Layout = NO_LAYOUT,
    observer: Observer = _UNOBSERVED,
) -> Iterator[str]:
    """Yield a file's table as CSV lines. Raises TableRefused if several sheets have `columns`."""
    with open_tables(path, columns, layout, observer, prefers_visible=True) as tables:
        if len(tables) > 1:
            first, second, *_ = tables
            raise TableRefused(
                f"the sheets {first!r} and {second!r} both have the required columns:"
                f" {layout.remedy(f'sheet={first}', f'sheet={second}')}",
                value=len(tables),
                limit=1,
            )
        yield from next(iter(tables.values()))


@contextmanager
def open_tables(
    path: Path,
    columns: Sequence[Column],
    layout: Layout = NO_LAYOUT,
    observer: Observer = _UNOBSERVED,
    *,
    prefers_visible: bool = False,
) -> Iterator[dict[str, Iterator[str]]]:
    """Yield the CSV lines of each sheet that has `columns`, keyed by title ("" for a CSV file).

    The format is detected from the content, not the file name. Bytes that are not UTF-8 are
    only marked: `Rows` refuses them in the cells that it reads.

    Raises TableRefused, with the row, if the file is unreadable, damaged, too long or not a table.
    """
    try:
        with path.open("rb") as file:
            is_zip = file.peek(len(_ZIP)).startswith(_ZIP) and file.seekable()
            if is_zip and (packed := _only_csv(file)):
                with packed:
                    yield {"": _text_lines(packed, observer)}
            elif is_zip:
                wanted = with_layout(columns, layout)
                with workbook_sheets(
                    file, wanted, layout, prefers_visible=prefers_visible
                ) as sheets:
                    yield sheets
            else:
                yield {"": _text_lines(file, observer)}
    except OSError as error:
        raise TableRefused(f"{path} cannot be read: {error}", value=str(path)) from None


def _only_csv(file: BufferedReader) -> BufferedReader | None:
    """Open the CSV file in a zip archive. Return None unless it is the archive's only file."""
    # Leave damage, passwords and unknown compression to the workbook reader to report.
    with suppress(zipfile.BadZipFile, RuntimeError, ValueError):
        archive = zipfile.ZipFile(file)
        names = [name for name in archive.namelist() if not name.startswith("__MACOSX/")]
        if len(names) == 1 and names[0].lower().endswith(".csv"):
            return BufferedReader(cast("RawIOBase", archive.open(names[0])))
    file.seek(0)
    return None


def _text_lines(file: BufferedReader, observer: Observer) -> Iterator[str]:
    row = 1
    rows = 0
    try:
        if file.seekable():
            rows = _count_rows(_unpacked(file), observer)
            file.seek(0)
        content = _unpacked(file)
        start = content.peek(_SNIFFED_BYTES)[:_SNIFFED_BYTES]
        if start.startswith(_ZIP):
            raise TableRefused(
                "a workbook cannot be read from a .gz file or a pipe: give the path of the .xlsx"
                " file itself"
            )
        for magic, what in _OTHER_FORMATS.items():
            if start.startswith(magic):
                raise TableRefused(f"the file is {what}: save it as .xlsx or CSV")
        with open_text(content) as text:
            for line in iter(partial(text.readline, PIECE_CHARS), ""):
                if row > MAX_ROWS:
                    raise _too_long()
                if not row % _PROGRESS_ROWS and row <= rows:
                    observer.progress(row / rows)
                yield line
                row += 1
    except UnicodeDecodeError as error:
        raise TableRefused(f"the text is not valid {error.encoding}: {SAVE_AS_UTF8}") from None
    except _DAMAGED as error:
        raise TableRefused(f"the compressed file is damaged: {error}", row=row) from None


def _unpacked(file: BufferedReader) -> BufferedReader | gzip.GzipFile:
    return gzip.GzipFile(fileobj=file) if file.peek(2).startswith(_GZIP) else file


def _count_rows(content: BufferedReader | gzip.GzipFile, observer: Observer) -> int:
    """Refuse an oversized file early. Counting lines is about 50 times as fast as parsing them."""
    size = rows = 0
    start = ""
    # Damage is reported later, by the pass that knows the row.
    with suppress(UnicodeDecodeError, *_DAMAGED):
        for chunk in iter(partial(content.read, _CHUNK_BYTES), b""):
            start = start or open_text(chunk).read(_START_CHARS)
            size += len(chunk)
            observer.check_size(start, size)
            rows += chunk.count(b"\n") or chunk.count(b"\r")
            if rows > MAX_ROWS:
                raise _too_long()
            if size > MAX_BYTES:
                raise TableRefused(
                    f"the unpacked file has more than {MAX_BYTES:,} bytes: split the file",
                    limit=MAX_BYTES,
                )
    return rows


def _too_long() -> TableRefused:
    return TableRefused(
        f"more than {MAX_ROWS:,} rows: split the file", row=MAX_ROWS + 1, limit=MAX_ROWS
    )
