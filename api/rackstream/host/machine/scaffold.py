"""`rackstream init`: writes `rackstream.toml`, the keys and the list of GPUs.

1. Query the node, the deployment record, the model servers and the GPUs. Any failure ends the
   command before it has written anything.
2. Create the keys and the GPU manifest, then `rackstream.toml`. Keys survive an interrupted run.
3. Add a profile, so that the other commands use this chain and account.
"""

import os
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final, Literal

from pydantic.alias_generators import to_camel

from rackstream.base.files.config import read_table, read_text
from rackstream.base.files.presence import exists
from rackstream.chain import deployments, roles
from rackstream.chain.deployments import Deployment
from rackstream.chain.views import text_of
from rackstream.domain.attestation.promise import split_name
from rackstream.domain.errors import ConfigurationError, SourceUnavailable
from rackstream.domain.formatting import coins, counted, price
from rackstream.domain.signing.announcements import parse_public_url
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.types import UINT32_MAX, Address
from rackstream.host.machine import config, gas, hardware
from rackstream.host.machine.config import NODE_ACCOUNT, OWN_PLATFORM, SERVICES
from rackstream.host.machine.gpus import posted_readings
from rackstream.host.machine.gpus.gpu_changes import node_steps
from rackstream.host.machine.hardware import Hardware
from rackstream.host.machine.keystores import ensure_key, write_private
from rackstream.host.machine.own_platform import require_test_network
from rackstream.host.machine.parties import describe_other_operator
from rackstream.kit.cli import accounts, profiles
from rackstream.kit.cli.connection import Connection, chain_id_of, node_urls, open_platform
from rackstream.kit.cli.needs import Check
from rackstream.kit.processes import is_listening
from rackstream.own.clusters import cluster_file, gpu_manifests
from rackstream.own.clusters.gpu_models import find_gpu_model
from rackstream.own.clusters.spec_changes import spec_at
from rackstream.own.clusters.template import cluster_lines, line, self_contained, table_lines
from rackstream.own.platform.joining import join
from rackstream.own.platform.reader import members_of
from rackstream.own.platform.rollout import ROLES
from rackstream.sell.fleet.model_servers import ModelServer, discover

_MANIFEST: Final = "gpus.json"
_AGENT_PORT: Final = 8_400
_OTHER_SOURCES: Final = "name your monitoring with --prometheus, --dcgm-url, --amd-url or --push"
_OWNER: Final = "keys/owner.json"


@dataclass(frozen=True)
class Answers:
    """The options of `rackstream init`. Prices are in 10⁻⁶ dollars per million tokens."""

    rpc_url: str
    platform: str
    reporters: Sequence[str]
    model_servers: Sequence[str]
    api_key_file: Path | None
    input_price: int
    output_price: int
    name: str
    gpu: str | None
    dcgm_url: str | None
    amd_url: str | None
    prometheus: str | None
    selector: str | None
    token_file: Path | None
    account: str | None
    party: Literal["operator", "founder", "reporter", "node"]
    cluster_id: int | None
    url: str | None
    stablecoin: Address | None
    safe: Address | None
    yes: bool
    cluster_file: Path | None = None
    push: str | None = None
    watts: str | None = None

    @property
    def is_own(self) -> bool:
        return self.platform == OWN_PLATFORM

    @property
    def source(self) -> dict[str, str]:
        """The settings that say where the agent reads the GPUs."""
        if self.push:
            return {"source": "push"}
        if self.dcgm_url:
            return {"source": "dcgm", "dcgm_url": self.dcgm_url}
        if self.amd_url:
            return {"source": "amd", "amd_url": self.amd_url}
        if not self.prometheus:
            return {"source": "nvml"}
        settings = {"source": "prometheus", "prometheus_url": self.prometheus}
        if self.selector:
            settings["prometheus_selector"] = self.selector
        if self.token_file:
            settings["prometheus_token_file"] = str(self.token_file.resolve())
        return settings

    @property
    def services(self) -> list[str]:
        """The services to run. The first one gets the public URL."""
        if self.party == "node":
            return ["agent"]
        if self.party == "founder":
            return ["web", "keeper", "admissions"]
        if self.party == "reporter":
            return ["reporter"]
        names = ["agent", "keeper", "web"]
        if self.model_servers:
            names.insert(0, "gateway")
        if self.is_own:
            names.append("reporter")
        return names


@dataclass(frozen=True)
class _Chain:
    """The facts that `init` has read from the chain. `cluster_id` is the id given with `--cluster`.
    Without that option, it is the id that the next new cluster will get."""

    chain_id: int
    cluster_id: int
    now: int
    wei_per_gas: int
    deployment: Deployment
    gpu_model: str | None
    rating: posted_readings.Rating | None
    apply_url: str | None
    operators: Sequence[Address]

    @property
    def is_attested(self) -> bool:
        return split_name(self.gpu_model or "").family is not None


async def create(path: Path, answers: Answers, say: Callable[[str], None]) -> None:
    """Check the answers, then write `rackstream.toml` at `path`, with keys and GPU manifest."""
    folder = path.parent
    services = answers.services
    chain = await _ask_chain(answers, folder, say)
    api_key = read_text(answers.api_key_file).strip() if answers.api_key_file else None
    servers = [discover(url, api_key) for url in answers.model_servers]
    found = await _find_gpus(answers, chain, say) if "agent" in services else None
    described = _read_cluster_file(answers.cluster_file, found) if answers.cluster_file else None
    own_account = accounts.find_signer(answers.account).address if answers.account else None

    keys = folder / "keys"
    if exists(folder / _MANIFEST) and not exists(keys / "agent.json"):
        raise ConfigurationError(
            f"{folder / _MANIFEST} already exists without its key (keys/agent.json), so it"
            f" belongs to another set-up: use another folder"
        )
    if answers.push:
        ensure_key(keys, "agent")
        posted_readings.ensure_token(folder)
    if answers.party == "node" and found is not None:
        _create_node(path, answers, chain, found=found, say=say)
        return
    owner = own_account or ensure_key(keys, "owner")
    addresses = {name: ensure_key(keys, name) for name in [*services, "gas"] if name != "web"}
    written = path.name
    if found is not None:
        since = epoch_start(epoch_at(chain.now))
        manifest = found.manifest(chain.cluster_id, addresses["agent"], since)
        gpu_manifests.write(folder / _MANIFEST, manifest, found.models)
        written += f", {_MANIFEST} ({counted(len(manifest), 'GPU')})"
    cap_wei = _weekly_cap_wei(answers, chain)
    party_lines = _cluster_lines(answers, found) if found else _role_lines(answers)
    if described:
        party_lines = table_lines(described, "cluster")
    lines = [
        *_top_lines(answers, folder, chain.chain_id),
        *party_lines,
        *_sale_lines(answers, folder, servers),
        *_service_lines(answers, found),
        "[gas]",
        line("weeklyCap", coins(cap_wei), "ETH that `serve` refills at most"),
    ]
    write_private(path, "\n".join(lines) + "\n")
    profile = add_profile(config.read(path), say, apply_url=chain.apply_url)

    say(f"Wrote {written} and keys/.")
    for server in servers:
        say(f"{server.software} serves {', '.join(model.name for model in server.models)}.")
        for name in server.unsellable:
            say(f"warning: {server.why_unsold(name)}")
    if profile:
        say(f"Other commands now use this chain and account: the profile {profile}.")
    _print_next_steps(
        path, answers, chain, owner=owner, offers="owned" in (described or ()), say=say
    )
    if answers.push:
        say(posted_readings.describe_posting(config.read(path), chain.rating))


def _read_cluster_file(path: Path, found: Hardware | None) -> dict[str, Any]:
    """Return the file as the section `[cluster]`, for this machine's GPUs."""
    assert found is not None
    cluster = cluster_file.read(path, needs_gpus=False)
    if cluster.offering is not None:
        raise ConfigurationError(
            f"{path} has an [offering], which `rackstream offering create` opens. Afterwards, run"
            " `init` with --cluster ID"
        )
    count = cluster.typed_spec.gpu_count
    if count != len(found.uuids):
        raise ConfigurationError(
            f"{path} describes {counted(count, 'GPU')}, but {len(found.uuids):,} were found:"
            " correct its gpuCount and pricePaid",
            value=count,
            limit=len(found.uuids),
        )
    if "estimates_power" in found.agent:
        posted_readings.require_registered(found.max_watts, cluster.typed_spec.gpu_max_power_watts)
    content = self_contained(read_table(path), cluster)
    content.pop("issuer", None)
    del content["spec"]["gpuCount"], content["spec"]["gpuSetRoot"]
    return content | {"gpuManifest": _MANIFEST}


def _weekly_cap_wei(answers: Answers, chain: _Chain) -> int:
    """Return the default weekly limit on refills, rounded up to a thousandth of a coin."""
    wei = gas.weekly_cap_gas(answers.services) * chain.wei_per_gas
    step = 10**15
    return (wei + step - 1) // step * step


def _print_next_steps(
    path: Path,
    answers: Answers,
    chain: _Chain,
    *,
    owner: Address,
    offers: bool,
    say: Callable[[str], None],
) -> None:
    """Tell the user how much ETH the owner needs, and what to edit before `apply`."""
    registers = "agent" in answers.services and answers.cluster_id is None
    needed_gas = gas.needed_gas(
        answers.services, deploys=answers.is_own, registers=registers, offers=offers
    )
    needs = {purpose: amount * chain.wei_per_gas for purpose, amount in needed_gas.items()}
    needs["refills"] = _weekly_cap_wei(answers, chain)
    total_with_margin = sum(needs.values()) * 5 // 4
    if chain.operators and owner not in chain.operators:
        say(f"\nwarning: {describe_other_operator(owner, chain.operators)}")
    say(f"\nSend {coins(total_with_margin)} coins (ETH) on chain {chain.chain_id} to {owner}.")
    say("It passes the services their part. At today's gas price:")
    for purpose, wei in needs.items():
        say(f"  {purpose:19}{coins(wei)}")
    if registers and answers.cluster_file is None:
        say(f"\nReplace the rough figures in {path.name} with your own. Then: rackstream apply")
    elif answers.stablecoin and not answers.safe:
        say(f"\nName the holders of the roles in {path.name}. Then: rackstream apply")
    else:
        say("\nThen: rackstream apply")


def _create_node(
    path: Path, answers: Answers, chain: _Chain, found: Hardware, say: Callable[[str], None]
) -> None:
    """Set up a further machine of a cluster. Its only key signs samples, and needs no ETH."""
    folder = path.parent
    agent = ensure_key(folder / "keys", "agent")
    manifest = found.manifest(chain.cluster_id, agent, epoch_start(epoch_at(chain.now)))
    gpu_manifests.write(folder / _MANIFEST, manifest, found.models)
    if "://" in answers.platform:
        deployments.save(folder / deployments.DIRECTORY, chain.deployment)
    lines = [
        *_top_lines(replace(answers, account=NODE_ACCOUNT), folder, chain.chain_id),
        *_cluster_lines(answers, found),
        *_service_lines(answers, found),
    ]
    write_private(path, "\n".join(lines))
    say(f"Wrote {path.name}, {_MANIFEST} ({counted(len(manifest), 'GPU')}) and the agent's key.")
    say(node_steps())
    say("If this machine replaces a node, use `--replace-node OLD node.json` instead.")
    if answers.push:
        say(posted_readings.describe_posting(config.read(path), chain.rating))


async def _ask_chain(answers: Answers, folder: Path, say: Callable[[str], None]) -> _Chain:
    urls = node_urls(answers.rpc_url)
    chain_id = await chain_id_of(urls)
    if answers.is_own and answers.stablecoin is None:
        require_test_network(chain_id)
    if answers.url is not None:
        parse_public_url(answers.url, chain_id)
    record = str(folder / "deployments") if answers.is_own else answers.platform
    connection = Connection(urls, chain_id, record)
    apply_url = None
    is_joining = not (answers.is_own or answers.reporters)
    if is_joining:
        apply_url = await join(connection, say, asks=not answers.yes)
    check: Check = "none" if answers.is_own or is_joining else "sources"
    platform = await open_platform(connection, check, say)
    try:
        gpu_model = None
        rating = None
        operators = []
        if cluster_id := answers.cluster_id:
            await platform.cluster(cluster_id)
            spec = await spec_at(platform, cluster_id, UINT32_MAX)
            gpu_model = text_of(bytes(spec["gpuModel"]))
            rating = posted_readings.Rating(
                int(spec["gpuIdlePowerWatts"]), int(spec["gpuMaxPowerWatts"])
            )
            operators = await members_of(platform, roles.over(roles.OPERATOR, cluster_id))
        elif platform.deployment.find("ClusterRegistry") is not None:
            cluster_id = await platform.registry.cluster_count() + 1
        return _Chain(
            chain_id=chain_id,
            cluster_id=cluster_id or 1,
            now=await platform.now(),
            wei_per_gas=await gas.wei_per_gas(platform.client),
            deployment=platform.deployment,
            gpu_model=gpu_model,
            rating=rating,
            apply_url=apply_url,
            operators=operators,
        )
    finally:
        await platform.client.close()


async def _find_gpus(answers: Answers, chain: _Chain, say: Callable[[str], None]) -> Hardware:
    source = answers.source
    if chain.is_attested and source["source"] == "nvml":
        source["attested"] = "true"
    elif chain.is_attested:
        say("warning: this cluster is attested, so each node needs an agent: `init --as node`.")
    try:
        if answers.push:
            is_real_money = not (answers.is_own or chain.deployment.is_test_money)
            watts = posted_readings.stated_watts(answers.watts, is_real_money=is_real_money)
            found = posted_readings.declared_gpus(answers.push, chain.rating, watts)
        else:
            found = await hardware.find(source)
    except hardware.NoDriver as error:
        joins_test_cluster = answers.cluster_id is not None and chain.deployment.is_test_money
        allows_synthetic = answers.is_own or joins_test_cluster
        if not allows_synthetic or answers.party == "node":
            raise ConfigurationError(
                f"no NVIDIA GPU was found ({error.message}). Run this on the GPU machine, or"
                f" {_OTHER_SOURCES}"
            ) from error
        say("No NVIDIA GPU was found, so the cluster gets synthetic ones.")
        return hardware.synthetic()
    except SourceUnavailable as error:
        if source["source"] != "nvml":
            raise
        raise ConfigurationError(
            f"NVIDIA's driver is installed, but no GPU can be measured: {error.message}. Fix"
            f" that, or {_OTHER_SOURCES}"
        ) from error
    for reason in found.left_out:
        say(f"warning: left out: {reason}. Once it works, `rackstream apply --find-gpus` adds it.")
    needs_figures = answers.cluster_id is None and answers.cluster_file is None
    if needs_figures and find_gpu_model(answers.gpu or found.model or "") is None:
        say("The GPU model is not known (--gpu names it), so its figures are guesses.")
    declared = chain.gpu_model or found.figures(answers.gpu).name
    for warning in hardware.model_warnings(found.uuids, found.models, declared):
        say(warning)
    return found


def _top_lines(answers: Answers, folder: Path, chain_id: int) -> list[str]:
    platform = answers.platform
    if not answers.is_own and "://" not in platform:
        platform = os.path.relpath(Path(platform).expanduser(), folder)
    lines = [
        "# `rackstream apply` brings the chain in line with this file. `rackstream serve` runs it.",
        line("rpcUrl", answers.rpc_url),
        line("chainId", chain_id),
        line("platform", platform, '"own", or the URL or folder of a platform\'s record'),
    ]
    if answers.party in ("operator", "node"):
        reporters = list(answers.reporters)
        lines.append(line("reporters", reporters, "URLs instead of the published ones"))
    lines.append(line("account", answers.account or _OWNER, "the account that `apply` signs with"))
    if answers.stablecoin:
        lines.append(line("stablecoin", answers.stablecoin))
    return [*lines, ""]


def _cluster_lines(answers: Answers, found: Hardware) -> list[str]:
    if answers.cluster_id:
        return ["[cluster]", line("id", answers.cluster_id), line("gpuManifest", _MANIFEST), ""]
    model = found.figures(answers.gpu)
    count = len(found.uuids)
    return [
        *cluster_lines(model, count, name=answers.name, manifest=_MANIFEST, section="cluster"),
        "",
    ]


def _role_lines(answers: Answers) -> list[str]:
    """Return the `[roles]` section. If no Safe was given, the roles are commented out."""
    if answers.party != "founder":
        return []
    start = "" if answers.safe else "# "
    roles = [start + line(to_camel(role), answers.safe or "0x…") for role in ROLES]
    return [
        "[roles]  # With test dollars, your account gets the roles that are left out.",
        *roles,
        "",
    ]


def _sale_lines(answers: Answers, folder: Path, servers: Sequence[ModelServer]) -> Iterator[str]:
    for server in servers:
        yield "[[sell]]"
        yield line("url", server.url, server.software)
        if answers.api_key_file:
            yield line("apiKeyFile", os.path.relpath(answers.api_key_file, folder))
        yield line("models", [model.name for model in server.models])
        yield line("input", price(answers.input_price), "for a million tokens")
        yield line("output", price(answers.output_price))
        yield ""


def _service_lines(answers: Answers, found: Hardware | None) -> Iterator[str]:
    yield "# A section for each service to run, with its settings: `logLevel` for LOG_LEVEL."
    taken: list[int] = []
    for name in SERVICES:
        if name not in answers.services:
            continue
        yield f"[{name}]"
        if name == "agent" and found:
            yield from (line(to_camel(key), value) for key, value in found.agent.items())
        if name == "gateway":
            yield line("publishSales", True, "each day's tokens and dollars by model are public")
        if name == "admissions" and answers.stablecoin is None:
            yield line("admitAll", True, "test dollars only: every applicant is admitted")
            yield line("faucetDayUsd", 1_000_000)
        if name == answers.services[0] and answers.url:
            yield line("publicUrl", answers.url)
        first = SERVICES[name].settings.model_fields["port"].default or _AGENT_PORT
        port = _free_port(first, taken)
        taken.append(port)
        yield line("port", port)
        yield ""


def _free_port(first: int, taken: Sequence[int]) -> int:
    """Return the lowest free port at or above `first`, skipping those in `taken`."""
    return next(
        port for port in range(first, 2**16) if port not in taken and not is_listening(port)
    )


def add_profile(
    written: config.Config,
    say: Callable[[str], None],
    earlier: config.Config | None = None,
    apply_url: str | None = None,
) -> str | None:
    """Save a command-line profile for this set-up, and return its name. Only warn if that fails."""
    known = profiles.load().by_name
    profile = _profile_of(written)
    own = profile, _profile_of(earlier or written)
    stem = written.path.parent.name or "rackstream"
    # Take the first name that is free, or that already belongs to this set-up.
    name = stem
    number = 1
    while name in known and replace(known[name], apply_url=None) not in own:
        number += 1
        name = f"{stem}-{number}"
    saved = known.get(name, profile)
    try:
        profiles.add(name, replace(profile, apply_url=apply_url or saved.apply_url))
    except ConfigurationError as error:
        say(f"warning: other commands get no profile for this set-up, as {error.message}.")
        return None
    return name


def _profile_of(file: config.Config) -> profiles.Profile:
    connection = file.connection
    return profiles.Profile(
        rpc_url=file.rpc_url,
        chain_id=file.chain_id,
        deployments=connection.deployments,
        account=str(connection.account),
    )
