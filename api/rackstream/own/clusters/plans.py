"""Plans for a cluster's life: registration, roles, going live, changes and retirement.

The issuer of an offered cluster is a contract, its Vehicle. Through the Vehicle, the trustee takes
the cluster live and changes its specification. Other actions need the officers' consent.
"""

from dataclasses import replace

from rackstream.chain import deployments, roles
from rackstream.chain.deployments import SHARE
from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.chain.record import recording, verification
from rackstream.chain.simulation import simulate
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import Conflict, Incoherent, NotFound
from rackstream.domain.formatting import one_line, utc
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.terms import Risk, grave_risk, ordinary_risk
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from rackstream.own.clusters import spec_changes
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.own.clusters.handover import describe_operator_pay, distribution_before_change
from rackstream.own.clusters.messages import DIRECT_CLUSTER, FIXED_ISSUER, both_offices
from rackstream.own.clusters.reader.registry import (
    find_registered,
    find_vehicle,
    is_issuer_fixed,
)
from rackstream.own.clusters.spec_changes import Change
from rackstream.own.clusters.token_issue import read_outsiders
from rackstream.own.platform.reader import members_of

GO_LIVE_TERMS = (
    "Measuring and costs begin with the next full hour. Missing samples count as downtime.",
    "No more shares can be issued.",
)


class CertificateMismatch(Incoherent):
    """An offered cluster has no certificate, or a directly issued cluster was given one."""


async def register(
    platform: Platform,
    sender: Address,
    cluster: ClusterFile,
    issuer: Address,
    *,
    opens_funding: bool = True,
) -> Plan:
    """Plan the next of the three stages of registering a cluster.

    Stage 1 registers the cluster. Stage 2 deploys its share token. Stage 3 verifies the deployment
    record and registers the token. With `opens_funding`, stage 3 also sets how the operator is
    paid, and opens the funding. An offering cannot open its funding until its terms are fixed.
    """
    registry = platform.registry
    known = await find_registered(platform, cluster, issuer)
    cluster_id = known or await registry.cluster_count() + 1
    _require_manifest_for(cluster, cluster_id)
    state = await registry.cluster(known) if known else None
    opening: list[Step] = []
    rule: list[str] = []
    if opens_funding and (state is None or state.status is ClusterStatus.PROPOSED):
        opening, rule = await _opening(platform, cluster_id, cluster)
    if state is not None and state.share is not None:
        return Plan(opening, terms=rule)

    directory = platform.own_directory()
    await recording.recover(platform)
    terms = [f"The issuer is {issuer}.", *cluster.describe(), *rule]
    if opens_funding:
        terms += direct_cluster_risks(platform)
    deploying = f"Deploy the share of cluster {cluster_id}."
    linking = f"Register the share of cluster {cluster_id}."
    last = [linking, *(step.text for step in opening)]
    if state is None:
        return Plan.of(
            _registration(platform, cluster, issuer), terms=terms, later=[deploying, *last]
        )
    share = platform.deployment.shares.get(cluster_id)
    if share is None:
        extension = platform.deployment.address_of("ShareExtension")
        creation = platform.creation(
            SHARE, cluster.name, cluster.symbol, cluster_id, extension, text=deploying
        )
        return Plan.of(creation, terms=terms, later=last)
    await verification.verify(platform, deployments.path_of(directory, platform.chain_id))
    deployed = platform.contract(SHARE, share.address)
    name = await deployed.read("name")
    symbol = await deployed.read("symbol")
    if (name, symbol) != (cluster.name, cluster.symbol):
        raise Conflict(
            f"the share token of cluster {cluster_id} is already deployed as “{one_line(name)}”"
            f" ({one_line(symbol)}), which cannot be changed: restore this name and symbol in the"
            " cluster’s file",
            value=cluster.symbol,
            limit=symbol,
        )
    step = registry.step("registerShare", cluster_id, share.address, text=linking)
    return Plan.of(step, *opening, terms=terms)


def direct_cluster_risks(platform: Platform) -> list[Risk]:
    """Say what a cluster without an offering gives up. On a local chain, that costs nothing."""
    return [] if platform.chain_id == LOCAL_CHAIN_ID else [DIRECT_CLUSTER]


async def _opening(
    platform: Platform, cluster_id: int, cluster: ClusterFile
) -> tuple[list[Step], list[str]]:
    """Plan to open a cluster's funding. Returns the steps, and the terms to show the signer."""
    waterfall = platform.waterfall
    text = f"Open the funding of cluster {cluster_id}."
    opening = platform.registry.step("openFunding", cluster_id, text=text)
    is_chosen = bool(await waterfall.pays_available_only(cluster_id))
    warnings = [FIXED_ISSUER] if await is_issuer_fixed(platform, cluster_id) else []
    if is_chosen or not await chooses_available_only(platform, cluster):
        return [opening], [describe_cost_rule(is_chosen), *warnings]
    text = f"Pay the operator of cluster {cluster_id} for available GPUs only."
    choice = waterfall.step("payAvailableOnly", cluster_id, text=text)
    return [choice, opening], [describe_cost_rule(True), *warnings]


async def chooses_available_only(
    platform: Platform, cluster: ClusterFile, *, has_old_vehicle: bool = False
) -> bool:
    """Whether a new cluster will pay its operator only for available GPUs. This is the default if
    the contracts support it. Raises Incoherent if the cluster's file asks for it although the
    contracts do not support it."""
    can = not has_old_vehicle and await platform.waterfall.pays_available_only(1) is not None
    if cluster.pay_available_only and not can:
        raise Incoherent(
            "payAvailableOnly needs the contracts of release 0.4.0, and this platform's are"
            " older: remove it"
            " from the cluster’s file",
            value=True,
        )
    return can and cluster.pay_available_only is not False


def describe_cost_rule(is_available_only: bool) -> str:
    if is_available_only:
        return "The operator’s rate is paid only for the time in which GPUs were available."
    return "The operator’s rate is paid for all registered GPUs, also while they are down."


async def require_registrable(platform: Platform, sender: Address, cluster: ClusterFile) -> None:
    """Simulate registering the cluster as `sender`. Raises Incoherent or ContractReverted."""
    _require_manifest_for(cluster, await platform.registry.cluster_count() + 1)
    await simulate(platform, [_registration(platform, cluster, sender)], sender)


def _registration(platform: Platform, cluster: ClusterFile, issuer: Address) -> Step:
    arguments = (issuer, cluster.authorised_shares, cluster.spec)
    return platform.registry.step("registerCluster", *arguments, text="Register the cluster.")


def _require_manifest_for(cluster: ClusterFile, cluster_id: int) -> None:
    if cluster.gpus is not None and cluster.gpus.cluster_id != cluster_id:
        raise Incoherent(
            f"the GPU manifest is for cluster {cluster.gpus.cluster_id}, but this cluster's id is"
            f" {cluster_id}: correct clusterId in the manifest",
            value=cluster.gpus.cluster_id,
            limit=cluster_id,
        )


async def appoint(
    platform: Platform, sender: Address, cluster_id: int, power: int, who: Address
) -> Plan:
    """Plan to appoint `who` to a role of a cluster. `power` is a constant from `roles`."""
    vehicle = await find_vehicle(platform, cluster_id)
    role = roles.over(power, cluster_id)
    if await platform.authority.has_role(role, who):
        return Plan(note=f"{who} was already {roles.name_of(role)}")
    if vehicle is not None and power != roles.TRUSTEE:
        option = "--operator" if power == roles.OPERATOR else "--transfer-agent"
        raise _needs_consent(cluster_id, f"request {cluster_id} {option} {who}")
    if power == roles.OPERATOR:
        return await _replace_operator(platform, cluster_id, who)
    text = f"Make {who} {roles.name_of(role)}. Others who hold this role keep it."
    other = {roles.TRUSTEE: roles.TRANSFER_AGENT, roles.TRANSFER_AGENT: roles.TRUSTEE}.get(power)
    has_both = other and await platform.authority.has_role(roles.over(other, cluster_id), who)
    terms: list[str] = [grave_risk(both_offices(who))] if has_both else []
    return Plan.of(platform.authority.step("grantRole", role, who, 0, text=text), terms=terms)


async def _replace_operator(platform: Platform, cluster_id: int, who: Address) -> Plan:
    """A cluster has one operator at a time. Contracts before release 0.10.0 allow several, which
    share one account, so the same transaction dismisses the others. The newest leaves last, and
    so keeps the hours since its appointment."""
    authority = platform.authority
    role = roles.over(roles.OPERATOR, cluster_id)
    text = f"Make {who} {roles.name_of(role)}."
    step = authority.step("grantRole", role, who, 0, text=text)
    if previous := await members_of(platform, role):
        calls = [authority.encode("revokeRole", role, old) for old in reversed(previous)]
        text += f" It replaces {', '.join(previous)}."
        step = authority.step("multicall", [*calls, step.data], text=text)
    return Plan.of(
        await distribution_before_change(platform, cluster_id),
        step,
        terms=await describe_operator_pay(platform, cluster_id),
    )


async def dismiss_operator(
    platform: Platform, sender: Address, cluster_id: int, who: Address
) -> Plan:
    vehicle = await find_vehicle(platform, cluster_id)
    role = roles.over(roles.OPERATOR, cluster_id)
    if not await platform.authority.has_role(role, who):
        return Plan(note=f"nothing sent: {who} is not {roles.name_of(role)}")
    if vehicle is not None:
        raise _needs_consent(cluster_id, f"request {cluster_id} --dismiss-operator {who}")
    text = f"Dismiss {who} as {roles.name_of(role)}."
    return Plan.of(
        await distribution_before_change(platform, cluster_id),
        platform.authority.step("revokeRole", role, who, text=text),
        terms=await describe_operator_pay(platform, cluster_id),
    )


async def go_live(
    platform: Platform, sender: Address, cluster_id: int, certificate: bytes | None = None
) -> Plan:
    """Plan to take a cluster live. An offered cluster needs the trustee's `certificate`."""
    vehicle = await find_vehicle(platform, cluster_id)
    if vehicle is not None and certificate is None:
        raise CertificateMismatch(
            f"the shares of cluster {cluster_id} were sold in an offering, so the trustee must"
            f" certify the hardware: run this as the trustee, with --certificate"
        )
    if vehicle is None and certificate is not None:
        raise CertificateMismatch(
            f"cluster {cluster_id} had no offering, so it needs no certificate: leave"
            f" --certificate out"
        )
    if (await platform.cluster(cluster_id)).status is ClusterStatus.LIVE:
        return Plan()
    text = f"Take cluster {cluster_id} live."
    if vehicle is None or certificate is None:
        return Plan.of(platform.registry.step("goLive", cluster_id, text=text), terms=GO_LIVE_TERMS)
    certified = (
        f"You certify that the hardware of cluster {cluster_id} is installed, with the document"
        f" {to_hex(certificate)}."
    )
    terms = [certified, *GO_LIVE_TERMS]
    if risk := await read_outsiders(platform, cluster_id, vehicle):
        terms.append(risk)
    return Plan.of(vehicle.step("goLive", certificate, text=text), terms=terms)


async def suspend(platform: Platform, sender: Address, cluster_id: int) -> Plan:
    if (await platform.cluster(cluster_id)).status is ClusterStatus.SUSPENDED:
        return Plan(note=f"cluster {cluster_id} was already suspended")
    return Plan.of(
        platform.registry.step("suspend", cluster_id, text=f"Suspend cluster {cluster_id}."),
        terms=[
            "Gateways will sell none of its inference. Lending to it, new leases and new loans"
            " against its shares stop. Measuring, costs and income go on."
        ],
    )


async def resume(platform: Platform, sender: Address, cluster_id: int) -> Plan:
    if (await platform.cluster(cluster_id)).status is ClusterStatus.LIVE:
        return Plan(note=f"cluster {cluster_id} was not suspended")
    text = f"End the suspension of cluster {cluster_id}."
    return Plan.of(platform.registry.step("resume", cluster_id, text=text))


async def retire(platform: Platform, sender: Address, cluster_id: int) -> Plan:
    """Plan to retire a cluster, and then to close the books of its share token."""
    retiring = None
    if (await platform.cluster(cluster_id)).status is not ClusterStatus.RETIRED:
        if await find_vehicle(platform, cluster_id) is not None:
            raise _needs_consent(cluster_id, "wind-up --help")
        text = f"Retire cluster {cluster_id}."
        retiring = platform.registry.step("retire", cluster_id, text=text)
    share = await platform.share(cluster_id)
    if await share.read("booksClosed"):
        return Plan(note=f"cluster {cluster_id}: was already retired, with closed books")
    return Plan.of(
        retiring,
        share.step("closeBooks", text="Close the books of its share."),
        terms=[
            "Retiring a cluster cannot be undone. Costs end with the running hour.",
            "Shares can no longer be transferred. Holders can still claim income and proceeds.",
        ],
    )


def _needs_consent(cluster_id: int, verb: str) -> Conflict:
    return Conflict(
        f"the shares of cluster {cluster_id} were offered to investors, so this needs the consent"
        f" of sponsor, trustee and lenders: run `rackstream consent {verb}`",
        value=cluster_id,
    )


async def schedule_spec(platform: Platform, sender: Address, change: Change) -> Plan:
    """Plan to schedule a specification change that `spec_changes.prepare` has built."""
    if change.is_scheduled:
        return Plan()
    vehicle = await find_vehicle(platform, change.cluster_id)
    steps: list[Step] = []
    terms = change.describe("would change") if change.fields else []
    if withdrawn := change.withdrawn:
        cancellation = await cancel_spec(platform, sender, change.cluster_id)
        steps += [replace(step, text="Withdraw the pending change.") for step in cancellation.steps]
        _, *fields = withdrawn.describe()
        consent = " If it needed the parties' consent, it needs that again." if vehicle else ""
        terms += [
            ordinary_risk(
                "only one change can be pending, so the one for"
                f" {utc(epoch_start(withdrawn.from_epoch))} is withdrawn. When it is scheduled"
                f" again, its notice period restarts.{consent} It had:"
            ),
            *fields,
        ]
    if change.fields:
        text = "Schedule this change."
        arguments = (change.from_epoch, change.after)
        if vehicle:
            steps.append(vehicle.step("scheduleSpec", *arguments, text=text))
        else:
            steps.append(
                platform.registry.step("scheduleSpec", change.cluster_id, *arguments, text=text)
            )
    return Plan(steps, terms)


async def cancel_spec(platform: Platform, sender: Address, cluster_id: int) -> Plan:
    """Plan to cancel the scheduled specification change. Raises NotFound if there is none.

    In a cluster's first hour, a Waterfall of release 0.1.0 can apply a change before it is due. If
    that has happened, the plan also restores the previous specification.
    """
    change = await spec_changes.scheduled(platform, cluster_id)
    if change is None:
        raise NotFound(
            f"cluster {cluster_id} has no scheduled specification change to cancel",
            value=cluster_id,
        )
    text = "Cancel this change."
    if vehicle := await find_vehicle(platform, cluster_id):
        steps = [vehicle.step("withdrawSpec", text=text)]
    else:
        steps = [platform.registry.step("withdrawSpec", cluster_id, text=text)]
    applied = platform.waterfall.newest_first(
        ["SpecApplied"], from_block=platform.block_of("Waterfall"), first_indexed=cluster_id
    )
    newest = await anext(applied, None)
    if newest is not None and newest.fields["specEpoch"] == change.from_epoch:
        steps.append(apply_spec_step(platform, cluster_id))
    return Plan(steps, terms=change.describe())


async def apply_spec(platform: Platform, sender: Address, cluster_id: int) -> Plan:
    """Plan to book the costs under the old specification, and then to apply the newest one."""
    await platform.cluster(cluster_id)
    return Plan.of(apply_spec_step(platform, cluster_id))


def apply_spec_step(platform: Platform, cluster_id: int) -> Step:
    text = f"Apply the new specification of cluster {cluster_id}."
    return platform.waterfall.step("applySpec", cluster_id, text=text)


async def add_related_party(
    platform: Platform,
    sender: Address,
    cluster_id: int,
    wallet: Address,
    since: int | None,
    document: bytes,
) -> Plan:
    """Plan to declare a customer a related party. `since` is a Unix time, by default now."""
    await platform.cluster(cluster_id)
    epoch = epoch_at(await platform.now() if since is None else since)
    text = f"Declare {wallet} related to cluster {cluster_id} from {utc(epoch_start(epoch))} on."
    related = platform.contract("RelatedParties")
    return Plan.of(
        related.step("declare", cluster_id, wallet, epoch, document, text=text),
        terms=["The declaration is public. Only the registrar can end it, and not for past hours."],
    )


async def end_related_party(
    platform: Platform, sender: Address, cluster_id: int, wallet: Address, document: bytes
) -> Plan:
    await platform.cluster(cluster_id)
    text = f"End the relation of {wallet} to cluster {cluster_id} after the running hour."
    related = platform.contract("RelatedParties")
    return Plan.of(related.step("end", cluster_id, wallet, document, text=text))
