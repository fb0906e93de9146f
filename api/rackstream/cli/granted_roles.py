"""The roles of an existing deployment, so that `rackstream platform deploy` need not be told."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from rackstream.chain import roles
from rackstream.errors import DeploymentMissing
from rackstream.features.platform.reader import holders_by_role
from rackstream.types import Address

if TYPE_CHECKING:
    from rackstream.deployment.record import Record

_ROLE_OPTIONS: Final = {
    "admin": roles.ADMIN_ROLE,
    "registrar": roles.REGISTRAR_ROLE,
    "guardian": roles.GUARDIAN_ROLE,
    "compliance": roles.COMPLIANCE_ROLE,
    "oracle_admin": roles.ORACLE_ADMIN_ROLE,
    "arbiter": roles.ARBITER_ROLE,
    "kyc_provider": roles.KYC_PROVIDER_ROLE,
}
"""Role by its option of `rackstream platform deploy`."""


def granted_so_far(record: Record) -> dict[str, list[Address]]:
    """The holders of the roles that `deploy` grants, by option.

    Empty before the roles are configured, when the deployer is the admin only for the time being.
    """
    try:
        record.system()
    except DeploymentMissing:
        return {}
    if record.is_of_another_local_chain():
        return {}
    holders = record.read(holders_by_role)
    known = {option: holders[role] for option, role in _ROLE_OPTIONS.items() if role in holders}
    return known if known.keys() - {"admin"} else {}
