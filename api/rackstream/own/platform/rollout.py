"""Plans the deployment of a platform. Commands, the local system and the tests all use this plan.

1. Deploy the contracts that the record lacks. Each is recorded before the next transaction.
2. In one transaction, restrict functions to their roles, and grant the roles to their holders.
3. Hand the Authority over to its admin. A deployer that is not the admin keeps no role.

The plan contains only what is still missing in the record or on chain. So an interrupted run can be
repeated, and repeating a complete run sends nothing.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from rackstream.base.option_names import option, switch
from rackstream.chain import roles
from rackstream.chain.abi import selector_of
from rackstream.chain.contracts import Stablecoin
from rackstream.chain.deployments import OFFERING, PER_CLUSTER, PREPAYMENTS
from rackstream.chain.networks import MAIN_NETWORKS
from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ContractReverted, DeploymentError, UndecodableAnswer
from rackstream.domain.formatting import counted, duration
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.terms import grave_risk
from rackstream.domain.types import LOCAL_CHAIN_ID, Address

ROLES: Final = {
    "registrar": roles.REGISTRAR_ROLE,
    "guardian": roles.GUARDIAN_ROLE,
    "compliance": roles.COMPLIANCE_ROLE,
    "oracle_admin": roles.ORACLE_ADMIN_ROLE,
    "arbiter": roles.ARBITER_ROLE,
    "admin": roles.ADMIN_ROLE,
}
"""The roles that have a single holder, keyed by their field name in `RoleHolders`."""

_DECIMALS: Final = 6

_ROLES_TEXT: Final = "Grant the missing roles to contracts and accounts."
_HANDOVER_TEXT: Final = "Give up your admin role."


@dataclass(frozen=True)
class RoleHolders:
    """The accounts that hold the platform's roles. Raises InvalidInput for an invalid address, and
    DeploymentError for the zero address."""

    admin: Address
    registrar: Address
    guardian: Address
    compliance: Address
    oracle_admin: Address
    arbiter: Address
    kyc_providers: Sequence[Address]

    def __post_init__(self) -> None:
        # Checksummed, so that a deployer recognises its own address and keeps the admin role.
        for name in ROLES:
            object.__setattr__(self, name, _holder(name, getattr(self, name)))
        providers = tuple(_holder("kyc_providers", provider) for provider in self.kyc_providers)
        object.__setattr__(self, "kyc_providers", providers)

    @classmethod
    def all_to(cls, address: Address) -> RoleHolders:
        return cls(**dict.fromkeys(ROLES, address), kyc_providers=(address,))

    def grants(self) -> list[tuple[int, Address]]:
        return [
            *((role, getattr(self, name)) for name, role in ROLES.items()),
            *((roles.KYC_PROVIDER_ROLE, provider) for provider in self.kyc_providers),
        ]


def require_test_network(chain_id: int, advice: str) -> None:
    """Raise DeploymentError with `advice` unless the chain is a test network."""
    if chain_id in MAIN_NETWORKS:
        raise DeploymentError(
            f"chain {chain_id} is {MAIN_NETWORKS[chain_id]}, which uses real money. {advice}",
            value=chain_id,
        )


async def choose_stablecoin(platform: Platform, named: Address | None, test_dollar: bool) -> None:
    """Validate the user's choice of stablecoin, and record it. If no stablecoin is recorded,
    `deploy` later creates a test dollar. Raises DeploymentError for a forbidden choice."""
    deployment = platform.deployment
    chain_id = platform.chain_id
    recorded = deployment.stablecoin
    if named is not None:
        if not await platform.client.code_at(named):
            raise DeploymentError(f"{option('stablecoin')} {named}: no contract at this address")
        if recorded not in (None, named):
            raise DeploymentError(
                f"{option('stablecoin')} is {named}, but this deployment's recorded stablecoin"
                f" is {recorded}. Another stablecoin needs a new deployment, in another folder"
            )
        if recorded is None:
            await _require_six_decimals(platform, named)
        platform.deployment = replace(deployment, stablecoin=named)
    elif test_dollar:
        require_test_network(chain_id, f"Name the stablecoin with {option('stablecoin')}")
        if recorded is not None and not deployment.is_test_money:
            raise DeploymentError(
                f"this deployment's recorded stablecoin is {recorded}, not a test dollar: leave"
                f" out {switch('test_dollar')}"
            )
    elif recorded is None and chain_id != LOCAL_CHAIN_ID:
        raise DeploymentError(
            f"chain {chain_id} is not local: {option('stablecoin')} is required, or"
            f" {switch('test_dollar')} on a test network"
        )


async def _require_six_decimals(platform: Platform, coin: Address) -> None:
    """The Waterfall checks this too, but only after the record has fixed the stablecoin."""
    subject = f"{option('stablecoin')} {coin}"
    try:
        decimals = await Stablecoin(platform.client, coin).read("decimals")
    except ContractReverted, UndecodableAnswer:
        raise DeploymentError(
            f"{subject} is not a token: the call of its decimals() function failed"
        ) from None
    if decimals != _DECIMALS:
        raise DeploymentError(
            f"{subject} has {decimals} decimals, but Rackstream needs {_DECIMALS}",
            value=decimals,
            limit=_DECIMALS,
        )


async def deploy(
    platform: Platform,
    sender: Address,
    holders: RoleHolders,
    dispute_window_seconds: int | None = None,
) -> Plan:
    """Plan the deployment of the next missing contract or, if none is missing, the role grants.

    `dispute_window_seconds` applies only to a new deployment; its default depends on the money.
    Raises DeploymentError if roles are missing and `sender` is not the admin.
    """
    if dispute_window_seconds is None:
        dispute_window_seconds = await platform.advised_dispute_window_seconds()
    missing = missing_contracts(platform)
    terms = _terms(platform, holders, dispute_window_seconds)
    is_admin = True
    admin_delay_seconds = 0
    if platform.deployment.find("Authority"):
        is_admin, admin_delay_seconds = await platform.authority.read(
            "hasRole", roles.ADMIN_ROLE, sender
        )
    hands_over = is_admin and sender != holders.admin
    later = [_ROLES_TEXT]
    if hands_over:
        later.append(_HANDOVER_TEXT)
    if notice := await notice_for_offering(platform, holders.registrar):
        if is_admin and not admin_delay_seconds:
            return Plan.of(notice, terms=terms, later=[f"Deploy {', '.join(missing)}.", *later])
        missing.remove(OFFERING)
    if missing:
        name, *others = missing
        if others:
            later.insert(0, f"Deploy {', '.join(others)}.")
        return Plan.of(creation(platform, name, sender, holders.admin), terms=terms, later=later)

    authority = platform.authority
    calls = await _role_calls(platform, holders, dispute_window_seconds)
    if calls and not is_admin:
        raise DeploymentError(
            f"{sender} is not the admin of this deployment, so it cannot make the remaining"
            f" {counted(len(calls), 'role setting')}. Run this as the admin of the Authority"
            f" contract at {authority.address}"
        )
    steps = []
    if calls:
        steps.append(authority.step("multicall", calls, text=_ROLES_TEXT))
    if hands_over:
        steps.append(authority.step("renounceRole", roles.ADMIN_ROLE, sender, text=_HANDOVER_TEXT))
    return Plan.of(*steps, terms=terms)


def missing_contracts(platform: Platform) -> list[str]:
    """List the contracts that are not deployed yet, in the order of deployment. A platform of an
    older release does not miss Prepayments: see `add_prepayments`."""
    deployment = platform.deployment
    present = {*PER_CLUSTER, *deployment.singletons}
    if deployment.stablecoin is not None:
        present.add("TestUsd")
    releases = platform.releases.by_name()
    if PREPAYMENTS not in releases["Authority"].contracts:
        present.add(PREPAYMENTS)
    return [name for name in releases if name not in present]


async def add_prepayments(platform: Platform, sender: Address) -> Plan:
    """Plan to add Prepayments to a platform. The contract has no roles, and changes no other."""
    if record := platform.deployment.find(PREPAYMENTS):
        return Plan(note=f"This platform has Prepayments, at {record.address}.")
    warning = grave_risk(
        "Rackstream 0.7.0 and earlier cannot read the deployment record afterwards. First"
        " upgrade every service and every user of this platform."
    )
    return Plan.of(creation(platform, PREPAYMENTS, sender, sender), terms=[warning])


def creation(platform: Platform, name: str, deployer: Address, treasury: Address) -> Step:
    """Build the step that deploys a contract and adds it to the deployment record. The contract's
    dependencies must already be in the record."""
    deployment = platform.deployment
    sources = {
        "deployer": deployer,
        "treasury": treasury,
        "stablecoin": deployment.stablecoin,
        **{other: record.address for other, record in deployment.singletons.items()},
    }
    constructor = platform.releases.by_name()[name].contracts[name].constructor
    step = platform.creation(name, *(sources[key] for key in constructor), text=f"Deploy {name}.")
    return replace(step, is_recorded=True)


async def has_roles(platform: Platform) -> bool:
    if not platform.deployment.find("ClusterRegistry"):
        return False
    return await platform.authority.has_role(roles.CLUSTER_REGISTRY_ROLE, platform.registry.address)


async def notice_for_offering(platform: Platform, registrar: Address) -> Step | None:
    """Build the step that requires the registrar to give notice before it replaces an issuer.

    Run this step on an older platform before deploying its Offering. Otherwise the registrar could
    replace a Vehicle before investors can react. Returns None if the step is not needed.
    """
    if OFFERING not in missing_contracts(platform) or not await has_roles(platform):
        return None
    calls = await _notice_calls(platform, registrar)
    text = "Make the registrar give 14 days' notice of a new issuer."
    return platform.authority.step("multicall", calls, text=text) if calls else None


def _terms(platform: Platform, holders: RoleHolders, dispute_window_seconds: int) -> list[str]:
    terms = [f"The role “{roles.name_of(role)}” goes to {who}." for role, who in holders.grants()]
    if platform.deployment.contracts:
        return terms
    return [
        *terms,
        f"The stablecoin is {platform.deployment.stablecoin or 'a new test dollar'}.",
        "The admin is also the treasury. Stablecoin and treasury can never be changed.",
        f"Metrics can be disputed for {duration(dispute_window_seconds)}.",
    ]


async def _role_calls(platform: Platform, holders: RoleHolders, window_seconds: int) -> list[bytes]:
    """Encode the calls to the Authority that set all missing roles."""
    calls = []
    grants = []
    if window_seconds and not await has_roles(platform):
        # The admin can set the window only until the function is assigned to a role.
        window = platform.oracle.encode("setDisputeWindow", window_seconds)
        calls.append(platform.authority.encode("execute", platform.oracle.address, window))
    needs_notice = platform.deployment.find(OFFERING) is not None
    for name, record in platform.deployment.contracts.items():
        released = platform.releases.code_of(name)
        restricted = dict(released.restricted)
        if needs_notice and name == "ClusterRegistry":
            del restricted["replaceIssuer"]
        calls += await _function_calls(platform, name, restricted)
        if released.role is not None:
            grants.append((released.role, record.address))
    calls += await _grant_calls(platform, [*grants, *holders.grants()])
    if needs_notice:
        calls += await _notice_calls(platform, holders.registrar)
    return calls


async def _notice_calls(platform: Platform, registrar: Address) -> list[bytes]:
    role = roles.REPLACEMENT_ROLE
    return [
        *await _function_calls(platform, "ClusterRegistry", {"replaceIssuer": role}),
        *await _grant_calls(platform, [(role, registrar)], roles.REPLACEMENT_NOTICE_SECONDS),
    ]


async def _function_calls(platform: Platform, name: str, needed: Mapping[str, int]) -> list[bytes]:
    """Encode the calls that restrict a contract's functions to their roles, where not done yet."""
    authority = platform.authority
    address = platform.deployment.address_of(name)
    # A function's role can be set only once, so also set those that default to the admin.
    missing = defaultdict(list)
    is_new = not await has_roles(platform)
    for entry in platform.releases.code_of(name).abi:
        if entry["type"] == "function" and entry["name"] in needed:
            selector = selector_of(entry)
            role = needed[entry["name"]]
            present = await authority.read("getTargetFunctionRole", address, selector)
            if present != role or (is_new and role == roles.ADMIN_ROLE):
                missing[role].append(selector)
    return [
        authority.encode("setTargetFunctionRole", address, selectors, role)
        for role, selectors in missing.items()
    ]


async def _grant_calls(
    platform: Platform, grants: Iterable[tuple[int, Address]], delay_seconds: int = 0
) -> list[bytes]:
    authority = platform.authority
    return [
        authority.encode("grantRole", role, account, delay_seconds)
        for role, account in grants
        if not await authority.has_role(role, account)
    ]


def _holder(role: str, address: str) -> Address:
    checked = parse_address(address, role)
    if not int(checked, 16):
        raise DeploymentError(f"{role}: a role cannot be given to the zero address", value=address)
    return checked
