"""The requirements that a verb declares, such as a signer, and that its `Run` provides."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

Check = Literal["code", "sources", "none"]
"""The part of the deployment record that is compared with the chain before a verb runs."""


@dataclass(frozen=True)
class Needs:
    """What a command needs besides its options. `signer` describes who may sign; it is None for a
    command that only reads."""

    signer: str | None = None
    has_account: bool = False
    deploys: bool = False
    check: Check = "code"
