"""The requirements that a verb declares, such as a signer, and that its `Run` provides."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

Check = Literal["code", "sources", "none"]
"""The part of the deployment record that is compared with the chain before a verb runs."""


@dataclass(frozen=True)
class Needs:
    """A verb's requirements besides its options. `signer` says who may sign; None if it only
    reads."""

    signer: str | None = None
    has_account: bool = False
    deploys: bool = False
    check: Check = "code"
