"""Loads the text on which the language model is trained.

The bundled text, `corpus.txt`, consists of the doc comments of contract release 0.1.0.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

from rackstream.base.files.presence import is_dir, is_file
from rackstream.domain.errors import ConfigurationError

CORPUS: Final = Path(__file__).with_name("corpus.txt")

_PROSE_ENDINGS: Final = frozenset({".md", ".txt"})
_PROSE_NAMES: Final = frozenset({"LICENSE", "NOTICE"})
_NO_PROSE_FOLDERS: Final = frozenset({"node_modules", "out", "var"})


def load_corpus(path: Path = CORPUS) -> str:
    """The text of a file, or of all documents in a folder (`*.md`, `*.txt`, LICENSE), ordered by
    path.

    Skips hidden folders and those of packages and build outputs.

    Raises:
        ConfigurationError: A file is missing or cannot be read, or there is no document.
    """
    try:
        documents = [path] if is_file(path) else _documents(path)
        text = "\n\n".join(document.read_text(encoding="utf-8") for document in documents)
    except (OSError, UnicodeDecodeError) as error:
        raise ConfigurationError(
            f"the model's training corpus cannot be read: {error}", value=str(path)
        ) from None
    if not text.strip():
        raise ConfigurationError(
            f"the training corpus {path} has no document with text", value=str(path)
        )
    return text


def _documents(folder: Path) -> Iterator[Path]:
    for path in sorted(folder.iterdir()):
        if is_dir(path):
            if not path.name.startswith(".") and path.name not in _NO_PROSE_FOLDERS:
                yield from _documents(path)
        elif path.suffix in _PROSE_ENDINGS or path.name in _PROSE_NAMES:
            yield path
