"""`make verify KIND=promises`: show that each promise's invariant can fail.

For each promise, one mutant removes a rule that keeps it. Only that promise is checked, and
it must fail with one of its own messages.
"""

import sys
from dataclasses import replace
from pathlib import Path

from tests.mutation.suites import Suites
from tests.mutation.workspace import Workspace, snapshot

ROOT = Path(__file__).resolve().parents[2]
SECONDS = 1800
DEPTH = "20000"
"""A search ends at the first broken promise."""

MUTANTS = (
    ("finance/Covenants", "if (!hasYes && ", "if (!hasYes && kind != CallKind.WindUp && ", "sale"),
    ("finance/Auction", "if (sold.bidUsd6 < _floorUsd6)", "if (false)", "below its floor"),
    ("finance/Covenants", "CallKind.AppointTransferAgent :", "CallKind.Other :", "without a yes"),
    ("finance/Facility", "0, PAYMENT_LIMIT_BPS);", "0, 2 * BPS);", "due too fast"),
    ("finance/Auction", "if (block.timestamp < fromAt)", "if (false)", "in a pause"),
    (
        "finance/Facility",
        "if (from != address(0)) _lenders.update(from, balanceOf);",
        "",
        "smaller",
    ),
    ("finance/Auction", "if (unpaidUsd6 != 0)", "if (false)", "left short"),
    ("finance/Facility", "if (address(refinanced) != address(0))", "if (false)", "in part"),
    ("finance/Vehicle", "if (_test.epoch != 0) revert", "if (false) revert", "was replaced"),
    ("finance/Facility", "if (_isLost(largest))", "if (false)", "lost wallet"),
    ("registry/ClusterRegistry", "if (entry.isFixed)", "if (false)", "replaced the Vehicle"),
    ("share/Enforcement", "isOpen && isCancelled ?", "false ?", "against a yes"),
    ("oracle/MetricsOracle", "].refutedCount != 0", "].heldCount != 0", "stopped business"),
    (
        "share/Enforcement",
        "share.recover(lost, replacement);",
        "share.recover(lost, replacement); IDENTITIES.blockWallet(lost);",
        "disabled",
    ),
)
"""For each invariant: the contract, a text and its replacement, and a part of the message."""


def main() -> None:
    files = snapshot(ROOT)
    workspace = Workspace(ROOT, ROOT / ".toolchain" / "mutation" / "tree-0")
    workspace.fill(files)
    workspace.allow_large_contracts()
    search = Suites(files).stages("contracts/finance/Auction.sol")[1]
    held = []
    for number, (contract, text, replacement, message) in enumerate(MUTANTS, start=1):
        if sys.argv[1:] and str(number) not in sys.argv[1:]:
            continue
        source = f"contracts/{contract}.sol"
        assert files[source].count(text.encode()) == 1, f"{source} has changed: {text}"
        stage = replace(
            search,
            command=(*search.command, "--match-contract", "PromisesInvariants"),
            environment={
                **search.environment,
                "FOUNDRY_INVARIANT_DEPTH": DEPTH,
                "PROMISE": str(number),
            },
            rebuilt=Suites(files).stages(source)[0].rebuilt or (source,),
        )
        mutant = {source: files[source].replace(text.encode(), replacement.encode())}
        outcome, why = workspace.run(stage, mutant, SECONDS)
        print(f"promise {number}: {outcome} {why}", flush=True)
        held += [] if outcome == "killed" and message in why else [number]
    if held:
        sys.exit(f"the invariants of promises {held} did not fail")


if __name__ == "__main__":
    main()
