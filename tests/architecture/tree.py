"""The repository as the architecture tests see it."""

import ast
import os
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

PACKAGE = ROOT / "api" / "rackstream"

_SKIPPED = {
    "node_modules", "out", "var", "cache", "__pycache__", ".cache", ".git", ".venv", ".toolchain",
    ".build", ".pytest_cache", ".mypy_cache", ".ruff_cache", ".hypothesis",
}  # fmt: skip

_SOLIDITY_IMPORT = re.compile(r'^\s*import\b[^;]*?"([^"]+)"\s*;', re.MULTILINE)


@cache
def _own_files() -> list[Path]:
    found = []
    for folder, inner, names in os.walk(ROOT):
        inner[:] = set(inner) - _SKIPPED
        found += [Path(folder, name) for name in names]
    return sorted(found)


def files(folder: str, ending: str) -> Iterator[Path]:
    """The project's own files under a folder, by the end of their names."""
    start = f"{ROOT / folder}{os.sep}"
    return (
        path for path in _own_files() if path.name.endswith(ending) and str(path).startswith(start)
    )


def short(path: Path) -> str:
    """A file's path from the repository's root."""
    return path.relative_to(ROOT).as_posix()


def solidity_imports(path: Path) -> list[str]:
    """What a Solidity source imports: paths from the root, packages by their names."""
    return [
        short((path.parent / target).resolve()) if target.startswith(".") else target
        for target in _SOLIDITY_IMPORT.findall(path.read_text())
    ]


@cache
def python_tree(path: Path) -> ast.Module:
    return ast.parse(path.read_text(), filename=str(path))


@cache
def python_imports(path: Path) -> list[tuple[int, str]]:
    """(line, module) of every import in a Python file; `from a import b` gives a and a.b."""
    return list(_imports(path))


def _imports(path: Path) -> Iterator[tuple[int, str]]:
    for node in ast.walk(python_tree(path)):
        if isinstance(node, ast.Import):
            for alias in node.names:
                yield node.lineno, alias.name
        elif isinstance(node, ast.ImportFrom) and node.module is not None:
            assert node.level == 0, f"{short(path)}:{node.lineno} imports relatively"
            yield node.lineno, node.module
            for alias in node.names:
                yield node.lineno, f"{node.module}.{alias.name}"


def is_within(module: str, package: str) -> bool:
    """Whether a module is a package or inside it."""
    return module == package or module.startswith(f"{package}.")


def module_name(path: Path) -> str:
    """`sell/gateway/app` for the module of that name, and the folder for an `__init__`."""
    return path.relative_to(PACKAGE).with_suffix("").as_posix().removesuffix("/__init__")


@cache
def package_imports(path: Path) -> set[str]:
    """The package's modules and folders that a file imports, as `module_name` writes them. Imports
    in functions and for the type checker count too."""
    names = (module.split(".") for _, module in python_imports(path))
    own = ("/".join(parts[1:]) for parts in names if parts[0] == "rackstream" and parts[1:])
    return {name for name in own if (PACKAGE / name).is_dir() or (PACKAGE / f"{name}.py").exists()}
