"""Reads the text, JSON and TOML files that users write, in any common encoding.

Errors name the file and the cause. They never show the file's content, which may be a secret.
"""

import hashlib
import json
import re
import tomllib
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from difflib import get_close_matches
from gzip import GzipFile
from io import BufferedReader, BytesIO, TextIOWrapper
from pathlib import Path
from typing import Any, Final, NoReturn

from rackstream.domain.errors import InvalidInput, Malformed, short_repr

MAX_BYTES: Final = 10_000_000
MAX_DEPTH: Final = 32

UNDECODED: Final = re.compile("[\ud800-\udfff]")
"""Matches the mark that stands for a byte which is not UTF-8."""

_SHALLOW: Final = f"nested at most {MAX_DEPTH} levels deep"
_STRING_OR_COMMENT: Final = re.compile(
    r'"{3}(?>[^"\\]|\\.|"(?!""))*+"{0,5}|"(?>[^"\\\n]|\\.)*+"?'
    r"|'{3}(?>[^']|'(?!''))*+'{0,5}|'[^'\n]*+'?|#[^\n]*+",
    re.DOTALL,
)
_DEEP_KEY: Final = re.compile(rf"(?:\.[\w \t-]*+){{{MAX_DEPTH}}}")

_HINTS: Final = {
    re.compile(r"^\s*```"): "remove the lines with ```",
    re.compile("[\u00a0\u202f]"): "replace the no-break spaces with plain ones",
    re.compile("[\u2018\u2019\u201c\u201d\u201e]"): 'replace the curly quotation marks with "',
    re.compile(r"/[/*]"): "remove the comments with // or /*",
    re.compile(r",\s*+\}"): "remove the comma before }",
    re.compile(r"=[\s\[]*+(?>\{[^{}\n]*+\}[\s,]*+)*+\{[^{}\n]*+\n"): "write each { } on one line",
}
"""Patterns of common syntax mistakes, each with its remedy. Quoted text is not searched."""

OnMistake = Callable[[InvalidInput], None]
"""Called for each duplicate or unknown key. It raises in commands, and only warns in services."""


class Problems:
    """Collects the problems of a file, so that one run shows them all. Truthy if there are any."""

    def __init__(self) -> None:
        self._found: list[InvalidInput] = []

    def __bool__(self) -> bool:
        return bool(self._found)

    def add(self, problem: InvalidInput) -> None:
        self._found.append(problem)

    def check[Value](
        self, function: Callable[..., Value], /, *arguments: object, **keywords: object
    ) -> Value | None:
        """Return the call's result. If it raises InvalidInput, record that and return None.
        The call is skipped if any argument is None, because None is the result of a failed
        check."""
        if any(argument is None for argument in (*arguments, *keywords.values())):
            return None
        try:
            return function(*arguments, **keywords)
        except InvalidInput as problem:
            self.add(problem)
            return None

    def raise_any(self, where: str) -> None:
        """Raise a single problem as it is. Raise several as one InvalidInput, listing up to 100."""
        if len(self._found) == 1:
            raise self._found[0]
        if self._found:
            lines = "".join(f"\n  - {problem.message}" for problem in self._found[:100])
            raise InvalidInput(f"{where} has {len(self._found)} problems:{lines}")


def refuse(mistake: InvalidInput) -> NoReturn:
    raise mistake


def open_text(content: bytes | BufferedReader | GzipFile) -> TextIOWrapper:
    """Decode UTF-8, UTF-16 or UTF-32, and keep the line endings. All readers use this function.

    Nothing in a file names its code page, so other bytes are only marked. A reader must refuse an
    `UNDECODED` text that it uses. Reading damaged UTF-16 or UTF-32 raises UnicodeDecodeError.
    """
    stream = BufferedReader(BytesIO(content)) if isinstance(content, bytes) else content
    encoding = json.detect_encoding(stream.peek(4)[:4])
    return TextIOWrapper(stream, encoding, errors="surrogateescape", newline="")


def read_text(path: Path, max_bytes: int = MAX_BYTES) -> str:
    """Read a UTF-8, UTF-16 or UTF-32 file, and normalise its line endings. Raises Malformed."""
    with _opened(path) as file:
        content = file.read(max_bytes + 1)
    if len(content) > max_bytes:
        raise _malformed(path, f"at most {max_bytes:,} bytes")
    try:
        text = open_text(content).read()
    except UnicodeDecodeError as error:
        raise _malformed(path, f"valid {error.encoding}: save it as UTF-8") from None
    if undecoded := UNDECODED.search(text):
        line = text.count("\n", 0, undecoded.start()) + 1
        raise _malformed(path, f"UTF-8, but line {line} is not: save it as UTF-8")
    if "\0" in text:
        raise _malformed(path, "text, but it has binary data: save it as plain text")
    return text.removeprefix("\ufeff").replace("\r\n", "\n").replace("\r", "\n")


def version_of(path: Path) -> tuple[int, ...] | None:
    """Return a value that changes with a file's content or permissions; None if it is missing."""
    with suppress(OSError):
        status = path.stat()
        return status.st_ino, status.st_mtime_ns, status.st_ctime_ns, status.st_size
    return None


def is_damaged_json(path: Path) -> bool:
    """Whether a file exists, but is not JSON, as when it is empty or cut short."""
    try:
        json.load(open_text(path.read_bytes()))
    except ValueError, RecursionError:
        return True
    except OSError:
        return False
    return False


def read_json(path: Path, max_bytes: int = MAX_BYTES, on_mistake: OnMistake = refuse) -> Any:
    """Parse a JSON file. Raises InvalidInput."""
    return _parse(
        path,
        text=read_text(path, max_bytes),
        syntax="JSON",
        parse_float=float,
        on_mistake=on_mistake,
    )


def read_table(
    path: Path, max_bytes: int = MAX_BYTES, parse_float: Callable[[str], Any] = float
) -> dict[str, Any]:
    """Parse a JSON or TOML file into a dictionary. Raises InvalidInput."""
    text = read_text(path, max_bytes)
    is_json = text.lstrip().startswith("{") or path.suffix.lower() == ".json"
    syntax = "JSON" if is_json else "TOML"
    table = _parse(path, text, syntax, parse_float=parse_float, on_mistake=refuse)
    if not isinstance(table, dict):
        raise _malformed(path, "a JSON object")
    return table


def sha256_of(path: Path) -> bytes:
    """Compute the SHA-256 digest of a file of any size. Raises Malformed."""
    with _opened(path) as file:
        return hashlib.file_digest(file, "sha256").digest()


def check_keys(
    keys: Iterable[str], known: Collection[str], where: str, on_mistake: OnMistake = refuse
) -> None:
    """Report each key that is not in `known`, and suggest the key that was probably meant."""
    by_lower_case = {key.lower(): key for key in known}
    for key in keys:
        if key not in known:
            similar = get_close_matches(key[:100].lower(), by_lower_case, n=1)
            if similar:
                advice = f"did you mean {by_lower_case[similar[0]]!r}?"
            else:
                advice = f"the keys are {', '.join(sorted(known))}"
            on_mistake(InvalidInput(f"unknown key {key[:100]!r} in {where}: {advice}", value=key))


def as_table(value: object, name: str, expected: str = "a table of fields") -> dict[str, Any]:
    """Return `value` if it is a dict. Otherwise raise Malformed, whose message asks for
    `expected`."""
    if not isinstance(value, dict):
        raise Malformed(name, value, expected)
    return value


def text_in(table: Mapping[str, Any], key: str, name: str | None = None) -> str:
    """Read a non-blank string, or raise Malformed. If given, `name` replaces `key` in the error."""
    value = table.get(key)
    if not isinstance(value, str) or not value.strip():
        raise Malformed(name or key, value, "a text that is not empty")
    return value


@contextmanager
def _opened(path: Path) -> Iterator[BufferedReader]:
    try:
        with path.open("rb") as file:
            yield file
    except (OSError, ValueError) as error:
        raise _malformed(path, f"readable ({getattr(error, 'strerror', error)})") from None


def _parse(
    path: Path, text: str, syntax: str, parse_float: Callable[[str], Any], on_mistake: OnMistake
) -> Any:
    def table_of(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        table = dict(pairs)
        if len(table) < len(pairs):
            for key, count in Counter(key for key, _ in pairs).items():
                if count > 1:
                    message = f"key {key[:100]!r} occurs {count} times in one object of {path}"
                    on_mistake(InvalidInput(f"{message}: keep one", value=key))
        return table

    if not text.strip():
        raise _malformed(path, f"{syntax}, but it is empty")
    structure = _STRING_OR_COMMENT.sub("_", text)
    if _is_too_deep(structure):
        raise _malformed(path, _SHALLOW)
    try:
        if syntax == "JSON":
            value = json.loads(text, object_pairs_hook=table_of, parse_float=parse_float)
        else:
            value = tomllib.loads(text + "\n", parse_float=parse_float)
    except ValueError as error:
        hints = "".join(f"; {hint}" for cause, hint in _HINTS.items() if cause.search(structure))
        raise _malformed(path, f"valid {syntax} ({error}){hints}") from None
    _check_values(path, value, 0)
    return value


def _is_too_deep(structure: str) -> bool:
    """Whether the text nests too deeply to parse safely.

    Ethereum libraries raise Python's recursion limit, so deep JSON can overflow the stack. In TOML,
    a long dotted key is the risk: `tomllib` needs memory quadratic in its length.
    """
    depth = 0
    for bracket in re.finditer(r"[][{}]", structure):
        if bracket.group() in "[{":
            depth += 1
        else:
            depth -= 1
        if depth > MAX_DEPTH:
            return True
    return _DEEP_KEY.search(structure) is not None


def _check_values(path: Path, value: object, depth: int) -> None:
    """Refuse parsed values that cannot be printed: lone surrogates, or too deep nesting."""
    if isinstance(value, str) and not value.isascii() and UNDECODED.search(value):
        raise _malformed(path, "valid Unicode, but a \\u escape is half of a surrogate pair")
    if isinstance(value, dict | list):
        if depth == MAX_DEPTH:
            raise _malformed(path, _SHALLOW)
        children = [*value.keys(), *value.values()] if isinstance(value, dict) else value
        for child in children:
            _check_values(path, child, depth + 1)


def _malformed(path: Path, expected: str) -> Malformed:
    error = Malformed("file", str(path), expected)
    error.reword(f"the file {short_repr(str(path))} must be {expected}")
    return error
