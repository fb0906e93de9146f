"""MkDocs hooks. The site is the README, and every file that its links lead to."""

import re
from collections.abc import Iterator
from pathlib import Path
from posixpath import normpath
from runpy import run_path
from typing import Final

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files

ROOT: Final = Path(__file__).resolve().parents[3]

_MERMAID: Final = ROOT / ".toolchain/site/node_modules/@mermaid-js/tiny/dist/mermaid.tiny.js"
_LINK: Final = re.compile(r"\]\(([^)\s#:]+)[#)]")
_TOPIC: Final = re.compile(r"^\| ([a-z ]+) \| (\[.*)$", re.MULTILINE)


def on_config(config: MkDocsConfig) -> None:
    """Add the manual's topics to the navigation."""
    listed = [target for entry in config.nav for target in entry.values()]
    for topic, links in _TOPIC.findall((ROOT / "docs/README.md").read_text()):
        targets = (normpath(f"docs/{link}") for link in _LINK.findall(links))
        pages = [page for page in targets if page not in listed]
        config.nav.append({topic.capitalize(): pages})


def on_files(files: Files, config: MkDocsConfig) -> Files:
    site = Files(file for file in files if file.src_dir != config.docs_dir)
    for path in _reachable(ROOT / "README.md", set()):
        name = path.relative_to(ROOT).as_posix()
        site.append(File.generated(config, name, abs_src_path=str(path)))
    site.append(File.generated(config, _MERMAID.name, abs_src_path=str(_MERMAID)))
    site.append(File.generated(config, "docs/reference/library.md", content=_library_reference()))
    return site


def _reachable(path: Path, seen: set[Path]) -> Iterator[Path]:
    if path in seen or not path.is_file():
        return
    seen.add(path)
    yield path
    if path.suffix == ".md":
        for link in _LINK.findall(path.read_text()):
            yield from _reachable((path.parent / link).resolve(), seen)


def _library_reference() -> str:
    exported = run_path(str(ROOT / "api/rackstream/__init__.py"))["__all__"]
    functions_first = sorted(exported, key=str.swapcase)
    entries = [f"::: rackstream.{name}" for name in functions_first if not name.startswith("_")]
    return "\n\n".join(["# Library reference", *entries])
