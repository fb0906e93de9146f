"""Generates the files of a new project, and writes them."""

import json
import tomllib
from collections.abc import Iterable, Mapping
from pathlib import Path
from string import Template
from typing import Final

from rackstream.base.files.atomic import write_atomically
from rackstream.base.files.presence import exists, is_dir, is_file
from rackstream.chain.contract_releases import finished
from rackstream.cli.project.origin import Origin
from rackstream.domain.errors import Conflict
from rackstream.kit.deployment.shipped_files import shipped_root
from rackstream.own.clusters.gpu_models import gpu_model_or_guess
from rackstream.own.clusters.template import cluster_lines

_TEMPLATES: Final = Path(__file__).with_name("templates")

COPIED: Final = {
    ".python-version": ".python-version",
    "ape_console_extras.py": "ape_console_extras.py",
    "contracts/UptimeVault.sol": "examples/UptimeVault.sol",
    "scripts/deploy.py": "scripts/deploy.py",
    "tests/test_vault.py": "examples/test_vault.py",
}
"""Maps files of the project to their originals in the repository."""


def project_files(origin: Origin) -> dict[str, str]:
    """Return the text of each file, by its path in the project."""
    root = shipped_root()
    copies = {name: _read(root / original) for name, original in COPIED.items()}
    cluster = cluster_lines(
        gpu_model_or_guess("H100"), 8, name="My rack", symbol="MINE", manifest=None
    )
    return copies | {
        ".gitignore": _filled("gitignore.txt"),
        "README.md": _filled("readme.txt"),
        "ape-config.yaml": _filled("ape-config.txt", release=finished()[-1]),
        "cluster.toml": "\n".join([*cluster, ""]),
        "pyproject.toml": _pyproject(root, origin),
    }


def _pyproject(root: Path, origin: Origin) -> str:
    """Take Python, ape and its overrides from the settings that Rackstream is tested with."""
    tested = tomllib.loads(_read(root / "pyproject.toml"))
    dependencies = [f"rackstream[demo]{origin.specifier}", *tested["dependency-groups"]["ape"]]
    text = _filled(
        "pyproject.txt",
        python=_read(root / ".python-version").strip(),
        dependencies=_array_lines(dependencies),
        overrides=_array_lines(tested["tool"]["uv"]["override-dependencies"]),
    )
    if origin.clone is not None:
        text += f"sources.rackstream = {{ path = {_string(str(origin.clone))}, editable = true }}\n"
    return text


def _filled(template: str, **values: str) -> str:
    return Template(_read(_TEMPLATES / template)).safe_substitute(values)


def _array_lines(entries: Iterable[str]) -> str:
    return "\n".join(f"    {_string(entry)}," for entry in entries)


def _string(text: str) -> str:
    """Quote a text for TOML, which has JSON's escapes."""
    return json.dumps(text, ensure_ascii=False)


def _read(file: Path) -> str:
    return file.read_text(encoding="utf-8")


def write_files(folder: Path, files: Mapping[str, str]) -> None:
    """Write the files that are missing. If anything is in the way of one, raise Conflict first."""
    contents = {folder / name: text.encode() for name, text in files.items()}
    in_the_way = [file for file, content in contents.items() if _differs(file, content)]
    subfolders = {file.parent for file in contents}
    in_the_way += [path for path in subfolders if exists(path) and not is_dir(path)]
    if in_the_way:
        names = ", ".join(sorted(str(path.relative_to(folder)) for path in in_the_way))
        raise Conflict(
            f"{folder} already has its own {names}. Choose another folder. To add Rackstream to"
            " an existing project, see docs/project.md",
            value=str(folder),
        )
    for file, content in contents.items():
        if not exists(file):
            file.parent.mkdir(parents=True, exist_ok=True)
            write_atomically(file, content, mode=None)


def _differs(file: Path, content: bytes) -> bool:
    return exists(file) and not (is_file(file) and file.read_bytes() == content)
