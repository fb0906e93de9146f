"""`rackstream apply`: sends the transactions that make the chain match `rackstream.toml`.

1. Query the model servers first, so that a wrong model name stops the command early.
2. If the user runs the platform, deploy its contracts. Register the machine's reporter, if any.
3. Register the cluster. If the user is not a registrar, write the request to a file, and stop.
4. Schedule a change if the specification differs from the file. A repair goes first.
5. Become the cluster's operator, issue the shares, and go live.
6. Sign the prices of inference, and fund the services' accounts for gas.
7. Say what still differs from the file, such as a change that waits for its notice period.
   Name the leases that must move, and the ETH that is missing for gas.

Steps 3 to 5 are for the issuer of a cluster. `gpus/owned.py` replaces them in a token issue, and
`parties.py` has the steps of the other parties.

Each step reads the chain first, so the command can be interrupted and repeated. Its only state is
the cluster's id, which it stores in the GPU manifest, and the earlier manifests (`gpus/`).
"""

from dataclasses import replace
from decimal import Decimal
from functools import partial

from rackstream.base.files.atomic import set_aside
from rackstream.base.files.config import is_damaged_json
from rackstream.base.files.presence import exists
from rackstream.chain import deployments, roles
from rackstream.chain.batches import read_together
from rackstream.chain.platform import Platform
from rackstream.chain.record import published
from rackstream.chain.views import ClusterStatus, text_of
from rackstream.domain.errors import Conflict, PeerUnavailable
from rackstream.domain.formatting import one_line, share_count, utc
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.types import UINT32_MAX, Address, Epoch
from rackstream.finance.offerings.owned import find as find_owned
from rackstream.host.machine import gas, hardware, own_platform, parties, prices, successors
from rackstream.host.machine.checks.leases import LEASES, check_leases
from rackstream.host.machine.config import Config, Sale, read
from rackstream.host.machine.gpus import gpu_lists, owned, repairs
from rackstream.host.machine.gpus.gpu_changes import ChangedList, GpuChanges, changed_manifest
from rackstream.host.machine.keystores import newest_of
from rackstream.host.machine.parties import NOT_LIVE, WaitingForPlatform
from rackstream.kit.cli.accounts import address_in
from rackstream.kit.cli.run import Run
from rackstream.kit.service.preflight.findings import Verdict
from rackstream.own.clusters import gpu_manifests, plans, shared_gpus, spec_changes
from rackstream.own.clusters.cluster_file import SPEC_FIELDS
from rackstream.own.clusters.reader.registry import find_vehicle
from rackstream.own.platform.reader import members_of
from rackstream.own.shares.issuing import issue
from rackstream.sell.fleet.fleet_file import Server


async def apply(
    run: Run,
    config: Config,
    *,
    signs_prices: bool = True,
    changes: GpuChanges | None = None,
    keeps_gpus: bool = False,
) -> None:
    """Run all steps, with the `changes` to the machine's GPUs. `keeps_gpus` treats an outdated
    manifest as current. If another party must act first, say so and raise WaitingForPlatform."""
    platform = run.platform
    is_own = config.platform is None
    _show_warnings(run, config)
    if run.asks and not run.mode.dry_run:
        run.warn(
            f"A confirmation covers all that {config.path.name} still needs: registrations, roles"
            " and ETH for the services."
        )
    _keep_record(run, config)
    revoked = await successors.replace_revoked_agents(run, config) if keeps_gpus else set()
    successors.ensure_keys(config)
    refill = partial(gas.refill, platform.client, config, run.address)
    if exists(config.data / "logs"):
        # Refill running services first, in case a later step fails.
        await run.send(partial(refill, is_last=False))
    servers, unreachable = _find_servers(run, config) if signs_prices else ([], [])
    changed = None
    if config.listed is not None:
        config, changed = await _wanted_gpus(run, config, changes, keeps_file=keeps_gpus)
        changed = _without_agents(run, config, changed, revoked)
    if is_own:
        terms = [term for sale in config.sales for term in prices.describe(sale)]
        await own_platform.deploy(run, config, terms)
    if is_own and config.describes_cluster:
        await own_platform.admit_owner(run, run.address)
    waiting: list[str] = []
    if "admissions" in config.services:
        waiting += await parties.equip_admissions(run, config)
    waiting += await successors.register_reporter(run, config)

    cluster_id = 0
    if changed:
        cluster_id, steps = await _cluster_steps(run, config, changed)
        waiting += steps
    elif is_own:
        waiting += await parties.reporter_set_steps(platform)

    operates = not cluster_id or await platform.authority.is_operator(run.address, cluster_id)
    if servers and operates:
        waiting += await _sell(run, config, cluster_id, servers)
    waiting += unreachable
    if is_own and "gateway" in config.services:
        await own_platform.make_api_key(run, config)
    await run.send(partial(refill, is_last=True))
    if operates:
        waiting += await parties.announce(run, config, cluster_id)
    run.say(await _summary(run, config, cluster_id, waiting), waiting=waiting)
    run.report(clusterId=cluster_id or None)
    await _warn_of_leases(run, config)
    await gas.require_refilled(platform.client, config, run.address)


async def _warn_of_leases(run: Run, config: Config) -> None:
    # The steps may have rewritten the files.
    for finding in await check_leases(read(config.path), run.platform):
        if finding.subject == LEASES and finding.verdict in (Verdict.BAD, Verdict.NOTED):
            run.warn(str(finding))


async def _cluster_steps(run: Run, config: Config, changed: ChangedList) -> tuple[int, list[str]]:
    """Take the steps of the machine's cluster. Return its id, and what is still open."""
    if config.own_cluster is not None:
        cluster_id = await _register(run, config)
        waiting = await _issue(run, config, changed.for_cluster(cluster_id))
    elif config.owned is not None:
        cluster_id, waiting = await owned.advance(run, config, changed)
    else:
        cluster_id = config.gpus.cluster_id
        waiting = successors.unlisted_agent(config, changed.gpus)
        waiting += await parties.operator_steps(run, config, changed)
    urls = await gpu_lists.all_reporter_urls(run.platform, config)
    for risk in await shared_gpus.read_risks(run.platform, cluster_id, urls):
        run.say(risk)
    return cluster_id, waiting


def _find_servers(run: Run, config: Config) -> prices.FoundServers:
    if not run.mode.dry_run and is_damaged_json(config.fleet):
        run.warn(
            f"warning: {config.fleet} is damaged, and is written again without any model owners'"
            f" statements. The old file is now {set_aside(config.fleet).name}."
        )
    return prices.find_servers(config)


def _without_agents(
    run: Run, config: Config, changed: ChangedList, revoked: set[Address]
) -> ChangedList:
    if not any(gpu.agent in revoked for gpu in changed.gpus):
        return changed
    agent = address_in(newest_of(config.keys, "agent"))
    run.warn(f"The GPUs of this machine's revoked key go to its new key {agent}.")
    return replace(changed, gpus=gpu_lists.reassigned(changed.gpus, revoked, agent))


async def _sell(
    run: Run, config: Config, cluster_id: int, servers: list[tuple[Sale, Server]]
) -> list[str]:
    # A change of GPUs may have rewritten the files since the servers were queried.
    config = read(config.path)
    sales = {(sale.url, sale.models): sale for sale in config.sales}
    servers = [(sales.get((sale.url, sale.models), sale), server) for sale, server in servers]
    await prices.write_fleet(run, config, cluster_id, servers)
    return prices.unlisted_gpus(config)


def _show_warnings(run: Run, config: Config) -> None:
    for warning in config.cluster.warnings() if config.describes_cluster else ():
        run.warn(f"warning: {warning}")


async def with_current_gpus(
    run: Run, config: Config, *, keeps_file: bool = False
) -> tuple[Config, bool]:
    """Bring the manifest up to date. Also return whether the cluster is registered."""
    is_registered = not config.describes_cluster
    if not is_registered and run.platform.deployment.find("ClusterRegistry"):
        is_registered = await _find(run, config) == config.gpus.cluster_id
    if is_registered:
        return await gpu_lists.catch_up(run, config, keeps_file=keeps_file), True
    if not run.mode.dry_run:
        (config.data / gpu_lists.RESTORED_FILE).unlink(missing_ok=True)
    return config, False


async def _wanted_gpus(
    run: Run, config: Config, changes: GpuChanges | None, *, keeps_file: bool
) -> tuple[Config, ChangedList]:
    """Make the changes to the current manifest. They are saved at once only if the cluster is not
    registered yet."""
    config, is_registered = await with_current_gpus(run, config, keeps_file=keeps_file)
    if changes is None:
        return config, ChangedList(config.gpus, gpu_manifests.read_models(config.manifest))
    in_force = None
    if is_registered and changes.replaced_gpus:
        epoch = epoch_at(await run.platform.now())
        in_force = await gpu_lists.find_registered(run.platform, config, epoch)
    changed = await changed_manifest(config, changes, run.warn, in_force)
    spec = (
        config.cluster.spec
        if config.describes_cluster
        else await spec_changes.spec_at(run.platform, config.gpus.cluster_id, UINT32_MAX)
    )
    model = text_of(bytes(spec["gpuModel"]))
    new = (gpu.uuid for gpu in changed.gpus if gpu.gpu_id not in config.gpus)
    for warning in hardware.model_warnings(new, changed.models, model):
        run.warn(warning)
    if is_registered:
        return config, changed
    changed.save(config)
    config = read(config.path)
    return config, ChangedList(config.gpus)


def _keep_record(run: Run, config: Config) -> None:
    """Save the downloaded deployment record. Refuse it if it omits a contract that the previously
    saved record lists."""
    url = run.connection.deployments
    if "://" not in url:
        return
    if exists(deployments.path_of(config.records, config.chain_id)):
        saved = deployments.load(config.records, config.chain_id)
        published.require_addition(saved, run.platform.deployment, url, config.records)
    if not run.mode.dry_run:
        deployments.save(config.records, run.platform.deployment)


async def _summary(run: Run, config: Config, cluster_id: int, waiting: list[str]) -> str:
    name = config.path.name
    serve = "`rackstream serve` runs its services."
    if waiting and config.own_cluster is not None:
        return "\n  ".join([f"Cluster {cluster_id} still differs from {name}:", *waiting])
    if waiting:
        return "\n  ".join(["Your steps are done, and `rackstream serve` can run. Next:", *waiting])
    if not cluster_id:
        return f"The chain matches {name}. {serve}"
    cluster = await run.platform.cluster(cluster_id)
    start = utc(epoch_start(Epoch(cluster.first_epoch)))
    return f"Cluster {cluster_id} matches {name}. It is measured from {start} on; {serve}"


async def _issue(run: Run, config: Config, changed: ChangedList) -> list[str]:
    """Bring the account's own cluster live. Returns a message for each step that is still open."""
    platform = run.platform
    cluster_id = changed.gpus.cluster_id
    if cluster_id != config.gpus.cluster_id:
        config = replace(config, listed=changed.gpus)
        if not run.mode.dry_run:
            models = gpu_manifests.read_models(config.manifest)
            gpu_manifests.write(config.manifest, changed.gpus, models)
    waiting = await successors.become_issuer(run, cluster_id)
    status = (await platform.cluster(cluster_id)).status
    operates = await platform.authority.is_operator(run.address, cluster_id)
    has_hired = status not in NOT_LIVE and not operates
    agent_steps = [] if has_hired else successors.unlisted_agent(config, changed.gpus)
    # A manifest that names a replaced agent must not bring it back.
    if agent_steps and changed.gpus == config.gpus:
        waiting += agent_steps
    else:
        waiting += await repairs.schedule(run, config, changed) + agent_steps
    if has_hired:
        run.warn(await _describe_operator(platform, cluster_id))
    elif not operates:
        await run.send(
            await plans.appoint(platform, run.address, cluster_id, roles.OPERATOR, run.address)
        )
    await _go_live(run, config)
    if status not in (*NOT_LIVE, ClusterStatus.LIVE):
        waiting.append(f"The cluster is {status.name.lower()}, so it sells nothing.")
    return waiting


async def _register(run: Run, config: Config) -> int:
    """Register the cluster and open its funding, if necessary. Return the cluster's id."""
    platform = run.platform
    owner = run.address
    cluster = config.cluster
    cluster_id = await _find(run, config)
    if cluster_id is not None and await find_vehicle(platform, cluster_id) is not None:
        raise Conflict(
            f"cluster {cluster_id} was offered to investors, so you are not its issuer and cannot"
            f" set its terms here. To operate the cluster, keep only gpuManifest in [cluster],"
            f" and add id = {cluster_id}",
            value=cluster_id,
        )
    if cluster_id is None or (await platform.cluster(cluster_id)).status is ClusterStatus.PROPOSED:
        if not await platform.authority.has_role(roles.REGISTRAR_ROLE, owner):
            await _ask_platform(run, config, needs_registrar=True)
        # The manifest gets its id afterwards; its root does not depend on it.
        without_id = replace(cluster, gpus=None)
        if cluster_id is not None:
            first_spec = await spec_changes.spec_at(platform, cluster_id, 0)
            without_id = replace(without_id, spec=first_spec)
        await run.send(lambda: plans.register(platform, owner, without_id, owner))
        cluster_id = await _find(run, config)
        assert cluster_id is not None
    await _require_same_share(platform, config, cluster_id)
    return cluster_id


async def _require_same_share(platform: Platform, config: Config, cluster_id: int) -> None:
    """Raise Conflict if the file changes the name, symbol or number of the registered shares."""
    cluster = config.cluster
    state = await platform.cluster(cluster_id)
    share = await platform.share(cluster_id)
    name = await share.name()
    symbol = await share.symbol()
    wanted = cluster.name, cluster.symbol, cluster.authorised_shares
    if (name, symbol, state.authorised_shares) != wanted:
        raise Conflict(
            f"cluster {cluster_id} is registered as “{one_line(name)}” ({one_line(symbol)}) with"
            f" {share_count(state.authorised_shares)}, which cannot be changed: restore these"
            f" values in {config.path.name}. For another cluster, run `rackstream init` in another"
            " folder",
            value=cluster_id,
        )


async def _find(run: Run, config: Config) -> int | None:
    """Return the id of this account's cluster, or None if it is not registered yet.

    First look for a cluster that was registered with exactly the manifest's GPUs. Then try the
    manifest's cluster id. Other settings are ignored, so editing them never causes a second
    registration.
    """
    platform = run.platform
    owner = run.address
    if config.owned:
        offered = await find_owned(platform, config.owned, owner)
        return offered.cluster_id if offered else None
    listed = config.gpus.cluster_id
    registry = platform.registry
    ids = range(await platform.registry.cluster_count(), 0, -1)
    block = (await platform.client.block()).number
    issuers = await read_together(platform.client, [(registry, "issuerOf", n) for n in ids], block)
    own = [cluster_id for cluster_id, issuer in zip(ids, issuers, strict=True) if issuer == owner]
    # The registrar may have replaced the issuer of the listed cluster.
    candidates = [*own, listed] if listed in ids else own
    for cluster_id in candidates:
        first_spec = await spec_changes.spec_at(platform, cluster_id, 0)
        if first_spec["gpuSetRoot"] == config.gpus.root:
            return cluster_id
    # An owner whose key was replaced is the operator, and not the issuer.
    if listed in own or await platform.authority.is_operator(owner, listed):
        return listed
    return None


async def _describe_operator(platform: Platform, cluster_id: int) -> str:
    """Say whom the issuer has hired. Raises Conflict if the cluster has no operator."""
    if operators := await members_of(platform, roles.over(roles.OPERATOR, cluster_id)):
        return f"{operators[0]} operates cluster {cluster_id}, so this machine signs no prices."
    raise Conflict(
        f"cluster {cluster_id} has no operator, and `apply` appoints one only before a cluster goes"
        f" live. As its issuer, run `rackstream cluster appoint {cluster_id} --power operator --who"
        " ADDRESS`"
    )


async def _go_live(run: Run, config: Config) -> None:
    """Submit the newest manifest to remote reporters, issue the shares, and go live."""
    platform = run.platform
    owner = run.address
    cluster_id = config.gpus.cluster_id
    newest, _ = await platform.registry.spec_at(cluster_id, UINT32_MAX)
    gpus = gpu_lists.find_here(config, newest.gpu_set_root)
    urls = await gpu_lists.reporter_urls(platform, config) if gpus else ()

    def submit() -> None:
        assert gpus is not None
        gpu_manifests.submit_to_any(urls, gpus)

    first = submit if urls else None
    state = await platform.cluster(cluster_id)
    if state.status not in NOT_LIVE:
        if urls and not run.mode.dry_run:
            try:
                submit()
            except PeerUnavailable as error:
                run.warn(f"warning: the GPU manifest was not submitted again: {error.message}")
        return
    share = await platform.share(cluster_id)
    if not await share.total_supply():
        if not await platform.identity.can_receive(owner):
            await _ask_platform(run, config, needs_registrar=False)
        plan = await issue(platform, owner, cluster_id, {owner: state.authorised_shares})
        await run.send(replace(plan, terms=[*config.cluster.describe(), *plan.terms]))
    await run.send(await plans.go_live(platform, owner, cluster_id), first=first)


async def _ask_platform(run: Run, config: Config, *, needs_registrar: bool) -> None:
    """Tell the user what the platform must do first, and raise WaitingForPlatform."""
    if needs_registrar:
        risks = plans.direct_cluster_risks(run.platform)
        run.warn("\n".join(map(one_line, [*config.cluster.describe(), *risks])))
        path = parties.write_for_registrar(run, config, _registration(config, run.address))
        run.say(
            f"Send {path} to the platform. Its registrar runs:\n"
            f"  rackstream cluster register --file {path.name}"
        )
    if not await run.platform.identity.can_receive(run.address):
        run.say(
            "Its KYC provider checks who you are, and admits you to hold the shares:\n"
            f"  rackstream investor admit --wallet {run.address} --reference REFERENCE --salt SALT"
            " --country COUNTRY --class CLASS"
        )
        if config.platform_file:
            run.say("If the platform takes applications, run `rackstream investor apply` instead.")
    raise WaitingForPlatform(
        "the cluster is not live yet: run this again after the platform has taken the steps above"
    )


def _registration(config: Config, issuer: str) -> dict[str, object]:
    cluster = config.cluster
    spec = {
        spec_changes.key_of(name): spec_changes.shown(name, cluster.spec) for name in SPEC_FIELDS
    }
    return {
        "name": cluster.name,
        "symbol": cluster.symbol,
        "issuer": issuer,
        "authorisedShares": f"{Decimal(cluster.authorised_shares).scaleb(-6).normalize():f}",
        "spec": spec | {"gpuCount": cluster.spec["gpuCount"]},
    }
