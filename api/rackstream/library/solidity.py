"""Tells a Solidity compiler where Rackstream's interfaces are."""

from __future__ import annotations

from importlib.resources import files
from pathlib import Path

from rackstream.deployment.contract_build import find_checkout
from rackstream.files.presence import is_dir


def solidity_remappings() -> dict[str, str]:
    """Return the import remappings for a contract that calls Rackstream's contracts.

    With them, `import "rackstream/oracle/interfaces/IMetricsOracle.sol"` finds the sources in the
    installed package, or in the clone that this package runs from.
    """
    root = Path(str(files("rackstream") / "solidity"))
    if not is_dir(root):
        root = find_checkout() or root
    return {
        "rackstream": str(root / "contracts"),
        "@openzeppelin/contracts": str(root / "node_modules/@openzeppelin/contracts"),
    }
