"""The requirements that a CLI command declares, such as a signer. Its `Run` provides them."""

from dataclasses import dataclass
from typing import Literal

Check = Literal["code", "sources", "presence", "none"]
"""How thoroughly the deployment record is compared with the chain before a command runs.
"presence" is for a record that was verified before: it only finds a local chain that was reset."""

Effect = Literal["spends", "offers", "idempotent"]
"""What a second run of a sending command would do: spend again, post a second offer, or no harm."""


@dataclass(frozen=True)
class Needs:
    """A command's needs besides its options. `signer` describes who may sign; it is None for a
    command that only reads. With `batches`, its concurrent calls share requests, so it may call
    only view functions."""

    signer: str | None = None
    has_account: bool = False
    deploys: bool = False
    check: Check = "code"
    batches: bool = False
    effect: Effect | None = None

    @property
    def writes_new_record(self) -> bool:
        """Whether the command deploys a platform. It never joins a running one unasked."""
        return self.deploys and self.check == "none"
