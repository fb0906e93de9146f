"""`rackstream init`: writes `rackstream.toml`, the keys and the list of GPUs.

1. Ask the node, the platform's record, the model servers and the GPUs. Any failure ends the command
   before it has written anything.
2. Create the keys and the GPU manifest, then the file. A run that was interrupted keeps its keys.
3. Add a profile, so that the other commands use this chain and account.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from rackstream.config_files import read_text
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.errors import ConfigurationError, SourceUnavailable
from rackstream.features.clusters import gpu_manifests
from rackstream.features.clusters.gpu_models import find_gpu_model, gpu_model_or_guess
from rackstream.features.clusters.template import cluster_lines, line
from rackstream.features.payments.model_servers import ModelServer, discover
from rackstream.formatting import coins, counted, price
from rackstream.hosting import config, gas, hardware
from rackstream.hosting.config import OWN_PLATFORM, SERVICES
from rackstream.hosting.hardware import Hardware
from rackstream.hosting.keystores import ensure_key, write_private
from rackstream.hosting.own_platform import require_test_network
from rackstream.kit.cli import accounts, profiles
from rackstream.kit.cli.connection import Connection, chain_id_of, node_urls, open_platform
from rackstream.kit.processes import is_listening

_MANIFEST: Final = "gpus.json"
_AGENT_PORT: Final = 8_400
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
    account: str | None


@dataclass(frozen=True)
class _Chain:
    chain_id: int
    next_cluster_id: int
    now: int
    wei_per_gas: int


async def create(path: Path, answers: Answers, say: Callable[[str], None]) -> None:
    """`path` is absolute. Raises ConfigurationError, InvalidInput, or Unavailable."""
    is_own, folder = answers.platform == OWN_PLATFORM, path.parent
    chain = await _ask_chain(answers, folder, say)
    api_key = read_text(answers.api_key_file).strip() if answers.api_key_file else None
    servers = [discover(url, api_key) for url in answers.model_servers]
    found = await _find_gpus(answers, say)
    own_account = answers.account and accounts.find_signer(answers.account).address

    keys = folder / "keys"
    if (folder / _MANIFEST).exists() and not (keys / "agent.json").exists():
        raise ConfigurationError(f"{folder / _MANIFEST} is of another set-up: use another folder")
    services = [
        name
        for name in SERVICES
        if (name != "reporter" or is_own) and (name != "gateway" or servers)
    ]
    owner = own_account or ensure_key(keys, "owner")
    addresses = {name: ensure_key(keys, name) for name in services if name != "web"}
    ensure_key(keys, "gas")
    since = epoch_start(epoch_at(chain.now))
    manifest = found.manifest(chain.next_cluster_id, addresses["agent"], since)
    gpu_manifests.write(folder / _MANIFEST, manifest)
    lines = _lines(answers, folder, chain.chain_id, found, servers, services)
    cap_wei = -(-gas.weekly_cap_gas(services) * chain.wei_per_gas // 10**15) * 10**15
    lines += ["", "[gas]", line("weeklyCap", coins(cap_wei), "coins that `serve` refills at most")]
    write_private(path, "\n".join(lines) + "\n")
    profile = add_profile(config.read(path))

    listed = counted(len(manifest), "GPU")
    say(f"Wrote {path.name}, {_MANIFEST} ({listed}) and keys/.")
    for server in servers:
        say(f"{server.software} serves {', '.join(model.name for model in server.models)}.")
    say(f"Other commands now use this chain and account: the profile {profile}.")
    by_purpose = gas.needed_gas(services, deploys=is_own).items()
    needs = {name: amount * chain.wei_per_gas for name, amount in by_purpose} | {"refills": cap_wei}
    total = sum(needs.values())
    say(f"\nSend {coins(total * 5 // 4)} coins (ETH) on chain {chain.chain_id} to {owner}.")
    say("It passes the services their part. At today's gas price:")
    for purpose, wei in needs.items():
        say(f"  {purpose:18}{coins(wei)}")
    say(f"\nReplace the rough figures in {path.name} with your own. Then: rackstream apply")


async def _ask_chain(answers: Answers, folder: Path, say: Callable[[str], None]) -> _Chain:
    is_own, urls = answers.platform == OWN_PLATFORM, node_urls(answers.rpc_url)
    chain_id = await chain_id_of(urls)
    if is_own:
        require_test_network(chain_id)
    record = str(folder / "deployments") if is_own else answers.platform
    connection = Connection(urls, chain_id, record)
    platform = await open_platform(connection, "none" if is_own else "sources", say)
    try:
        has_registry = platform.deployment.find("ClusterRegistry") is not None
        count = await platform.registry.cluster_count() if has_registry else 0
        return _Chain(
            chain_id, count + 1, await platform.now(), await gas.wei_per_gas(platform.client)
        )
    finally:
        await platform.client.close()


async def _find_gpus(answers: Answers, say: Callable[[str], None]) -> Hardware:
    try:
        found = await hardware.find(answers.dcgm_url, answers.amd_url)
    except (SourceUnavailable, ConfigurationError) as error:
        if answers.dcgm_url or answers.amd_url:
            raise
        if answers.platform != OWN_PLATFORM:
            raise ConfigurationError(
                f"no NVIDIA GPU was found ({error.message}). Run this on the GPU machine, or name"
                " an exporter with --dcgm-url or --amd-url"
            ) from error
        say("No NVIDIA GPU was found, so the cluster gets synthetic ones.")
        return hardware.synthetic()
    if find_gpu_model(answers.gpu or found.model or "") is None:
        say("The GPU model is not known (--gpu names it), so its figures are guesses.")
    return found


def _lines(
    answers: Answers,
    folder: Path,
    chain_id: int,
    found: Hardware,
    servers: Sequence[ModelServer],
    services: Sequence[str],
) -> list[str]:
    platform, key_file = answers.platform, answers.api_key_file
    if platform != OWN_PLATFORM and "://" not in platform:
        platform = os.path.relpath(Path(platform).expanduser(), folder)
    model = gpu_model_or_guess(answers.gpu or found.model or "")
    lines = [
        "# `rackstream apply` brings the chain in line with this file. `rackstream serve` runs it.",
        line("rpcUrl", answers.rpc_url),
        line("chainId", chain_id),
        line("platform", platform, '"own", or the URL or folder of a platform\'s record'),
        line("reporters", list(answers.reporters), "URLs of the platform's reporters"),
        line("account", answers.account or _OWNER, "issuer and operator of the cluster"),
        "",
        *cluster_lines(
            model, len(found.uuids), name=answers.name, manifest=_MANIFEST, section="cluster"
        ),
    ]
    for server in servers:
        lines += [
            "",
            "[[sell]]",
            line("url", server.url, server.software),
            *([line("apiKeyFile", os.path.relpath(key_file, folder))] if key_file else []),
            f"models = {json.dumps([model.name for model in server.models], ensure_ascii=False)}",
            line("input", price(answers.input_price), "for a million tokens"),
            line("output", price(answers.output_price)),
        ]
    lines += [
        "",
        "# A section for each service to run, with its settings: `logLevel` for LOG_LEVEL.",
    ]
    taken: list[int] = []
    for name in services:
        lines.append(f"[{name}]")
        if name == "agent":
            lines += [line(key, value) for key, value in found.agent.items()]
        first = SERVICES[name].settings.model_fields["port"].default or _AGENT_PORT
        taken.append(_free_port(first, taken))
        lines += [line("port", taken[-1]), ""]
    return lines[:-1]


def _free_port(first: int, taken: Sequence[int]) -> int:
    """The first from `first` on: llama.cpp and vLLM use the same default ports as we do."""
    return next(
        port for port in range(first, 2**16) if port not in taken and not is_listening(port)
    )


def add_profile(written: config.Config, earlier: config.Config | None = None) -> str:
    """The name of the profile. It replaces that of the `earlier` file, but no other set-up's."""
    known, profile = profiles.load().by_name, _profile_of(written)
    own = profile, _profile_of(earlier or written)
    stem = written.path.parent.name or "rackstream"
    names = (f"{stem}-{number}" if number > 1 else stem for number in range(1, len(known) + 2))
    name = next(name for name in names if known.get(name, profile) in own)
    profiles.add(name, profile)
    return name


def _profile_of(file: config.Config) -> profiles.Profile:
    connection = file.connection
    return profiles.Profile(
        file.rpc_url, file.chain_id, connection.deployments, str(connection.account)
    )
