"""Tells a Solidity compiler where Rackstream's interfaces are."""

from rackstream.kit.deployment.shipped_files import shipped_root


def solidity_remappings() -> dict[str, str]:
    """Return the import remappings for a contract that calls Rackstream's contracts.

    With them, `import "rackstream/oracle/interfaces/IMetricsOracle.sol"` finds the sources in the
    installed package, or in the clone that this package runs from.
    """
    root = shipped_root()
    return {
        "rackstream": str(root / "contracts"),
        "@openzeppelin/contracts": str(root / "node_modules/@openzeppelin/contracts"),
    }
