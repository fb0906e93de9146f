"""Who holds which role now."""

from __future__ import annotations

from rackstream.deployment.record import Record
from rackstream.operations.events import newest_first


def holders_by_role(record: Record) -> dict[int, list[str]]:
    """The current holders of each role, the newest first.

    Candidates come from events, and are checked on chain.
    """
    authority = record.system().authority
    granted: dict[int, list[str]] = {}
    for event in newest_first(
        "Authority",
        authority.address,
        ["RoleGranted"],
        from_block=record.deployment.contracts["Authority"].block,
    ):
        accounts = granted.setdefault(int(event.fields["roleId"]), [])
        if (account := str(event.fields["account"])) not in accounts:
            accounts.append(account)
    holders = {
        role: [one for one in accounts if authority.hasRole(role, one)[0]]
        for role, accounts in sorted(granted.items())
    }
    return {role: accounts for role, accounts in holders.items() if accounts}


def members_of(record: Record, role: int) -> list[str]:
    """The current holders of one role, the newest first."""
    authority = record.system().authority
    granted = newest_first(
        "Authority",
        authority.address,
        ["RoleGranted"],
        from_block=record.deployment.contracts["Authority"].block,
        first_indexed=role,
    )
    accounts = dict.fromkeys(str(event.fields["account"]) for event in granted)
    return [one for one in accounts if authority.hasRole(role, one)[0]]
