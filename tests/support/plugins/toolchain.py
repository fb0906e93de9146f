"""A pytest plugin that finds the checkout's tools, so that plain `pytest` and `ape test` work."""

import os
from importlib.util import find_spec
from pathlib import Path

import pytest

TOOLCHAIN = Path(__file__).resolve().parents[3] / ".toolchain"
_PACKAGES = ("ape_foundry", "fastapi", "hypothesis", "pytest_asyncio", "pytest_timeout")


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests() -> None:
    has_programs = all((TOOLCHAIN / "bin" / name).exists() for name in ("anvil", "node", "solc"))
    if not has_programs or not all(map(find_spec, _PACKAGES)):
        raise pytest.UsageError(
            "the tests' tools are missing: run `make setup`, then `. .toolchain/activate`"
        )
    # Only the copies that mutation tests work in have a folder `own`. It holds their Anvil.
    folders = [folder for folder in (TOOLCHAIN / "own", TOOLCHAIN / "bin") if folder.exists()]
    os.environ["PATH"] = os.pathsep.join([*map(str, folders), os.environ["PATH"]])
    os.environ["SOLCX_BINARY_PATH"] = str(TOOLCHAIN / "solcx")
