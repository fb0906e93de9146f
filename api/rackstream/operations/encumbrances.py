"""Encumbered (pledged) shares: encumber, release, assign their income."""

from __future__ import annotations

from dataclasses import dataclass

from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain import roles
from rackstream.deployment.system import System
from rackstream.errors import DeploymentError
from rackstream.operations.events import events_of

NEVER = 2**40 - 1
"""The expiry of an encumbrance that lasts until its taker releases it."""


@dataclass(frozen=True)
class Pledge:
    """The shares that an owner has encumbered to one taker. Amounts in the smallest share unit,
    times in Unix seconds; `payee` is None if no income is assigned."""

    taker: str
    amount: int
    assigned: int
    expires_at: int
    payee: str | None


def pledges_of(share: ContractInstance, owner: str) -> list[Pledge]:
    """Every encumbrance of `owner`, oldest first."""
    found = []
    for taker in share.takersOf(owner):
        pledge = share.encumbranceOf(owner, taker)
        found.append(
            Pledge(
                str(taker),
                int(pledge.amount),
                int(pledge.assigned),
                int(pledge.expiresAt),
                str(pledge.payee) if pledge.assigned else None,
            )
        )
    return found


def admit_taker(system: System, taker: str, admin: AccountAPI) -> bool:
    """Allow owners to encumber shares to `taker`; False if they already could."""
    is_member, _ = system.authority.hasRole(roles.ENCUMBRANCER_ROLE, taker)
    if is_member:
        return False
    system.authority.grantRole(roles.ENCUMBRANCER_ROLE, taker, 0, sender=admin)
    return True


def encumber(
    share: ContractInstance, taker: str, amount: int, expires_at: int | None, owner: AccountAPI
) -> Pledge:
    """Encumber `amount` more of the owner's shares to `taker`; returns all that it now holds."""
    if expires_at is None:
        share.encumber(taker, amount, sender=owner)
    else:
        share.encumberUntil(taker, amount, expires_at, sender=owner)
    return next(pledge for pledge in pledges_of(share, owner.address) if pledge.taker == taker)


def assign_income(
    share: ContractInstance, taker: str, amount: int, payee: str, owner: AccountAPI
) -> None:
    """Assign the income of `amount` of the shares encumbered to `taker` to `payee`, for as long as
    they are encumbered."""
    share.assignIncome(taker, amount, payee, sender=owner)


def release(share: ContractInstance, owner: str, amount: int | None, taker: AccountAPI) -> int:
    """Release shares that `owner` encumbered to the taker, by default all; returns the number."""
    held = int(share.encumbrances(owner, taker))
    if held == 0:
        raise DeploymentError(f"{owner} has encumbered no shares to {taker.address}")
    receipt = share.release(owner, held if amount is None else amount, sender=taker)
    return sum(int(event.amount) for event in events_of(share, receipt, "Release"))


def release_expired(share: ContractInstance, owner: str, taker: str, sender: AccountAPI) -> int:
    """Release the shares of an expired encumbrance; returns the number."""
    receipt = share.releaseExpired(owner, taker, sender=sender)
    return sum(int(event.amount) for event in events_of(share, receipt, "Release"))


def claim_assigned(share: ContractInstance, owner: str, payee: str, sender: AccountAPI) -> int:
    """Pay `payee` the income that `owner` assigned; returns 10⁻⁶ dollars, 0 if there is none."""
    _, earned, _ = share.interestState(owner, payee, block_identifier="pending")
    if int(earned) >> 72 == 0:
        return 0
    receipt = share.claimAssigned(owner, payee, sender=sender)
    return sum(
        int(event.amountUsd6) for event in events_of(share, receipt, "AssignedIncomeClaimed")
    )
