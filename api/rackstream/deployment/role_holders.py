"""Who holds which role now."""

from __future__ import annotations

from typing import Final

from rackstream.chain import roles
from rackstream.deployment.record import Record
from rackstream.errors import DeploymentMissing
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


_OPTIONS: Final = {
    "admin": roles.ADMIN_ROLE,
    "registrar": roles.REGISTRAR_ROLE,
    "guardian": roles.GUARDIAN_ROLE,
    "compliance": roles.COMPLIANCE_ROLE,
    "oracle_admin": roles.ORACLE_ADMIN_ROLE,
    "arbiter": roles.ARBITER_ROLE,
    "kyc_provider": roles.KYC_PROVIDER_ROLE,
}
"""Role by its option of `rackstream run deploy`."""


def granted_so_far(record: Record) -> dict[str, list[str]]:
    """The holders of the roles that `deploy` grants, by option.

    Empty before the roles are configured, when the deployer is the admin only for the time being.
    """
    try:
        record.system()
    except DeploymentMissing:
        return {}
    if record.is_of_another_local_chain():
        return {}
    holders = holders_by_role(record)
    known = {option: holders[role] for option, role in _OPTIONS.items() if role in holders}
    return known if known.keys() - {"admin"} else {}
