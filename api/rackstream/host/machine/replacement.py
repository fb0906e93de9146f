"""`rackstream key replace`: replaces one of the machine's keys, which may be stolen.

1. Show the effects, and ask for confirmation.
2. Record on chain that the key is revoked. Every kind of key uses `InferencePayments.revoke` for
   this. `restore` checks that record, so an older backup never brings the key back.
3. Rescue the key's assets: uncollected charges, ETH, and an owner's roles and shares.
4. Create the new key. `apply` then funds and registers it (`successors.py`).
"""

import asyncio
import re
from collections.abc import Callable
from contextlib import nullcontext, suppress
from pathlib import Path
from typing import Final

import click

from rackstream.base.files.config import read_text
from rackstream.base.files.ownership import make_file, make_folder
from rackstream.base.files.presence import exists
from rackstream.base.keys import refuse_well_known
from rackstream.base.store.database import Database
from rackstream.base.store.voucher_collections import CollectionStore
from rackstream.chain import roles
from rackstream.chain.contracts import ClusterShare, InferencePayments, Stablecoin
from rackstream.chain.plan import Plan, Step
from rackstream.domain.errors import ConfigurationError, RackstreamError
from rackstream.domain.formatting import CENT, coins, dollars, duration, price
from rackstream.domain.types import UINT256_MAX, Address
from rackstream.host.machine import gas, programs
from rackstream.host.machine.apply import with_current_gpus
from rackstream.host.machine.config import Config, read, variable_of
from rackstream.host.machine.gpus import gpu_lists
from rackstream.host.machine.gpus.gpu_changes import node_steps
from rackstream.host.machine.gpus.old_issuer import name_registrant, remember_owner
from rackstream.host.machine.keystores import (
    API_KEY_FILE,
    NEXT,
    create_successor,
    ensure_key,
    keystore_of,
    newest_of,
    retire,
    write_private,
)
from rackstream.host.machine.own_platform import admit_owner
from rackstream.host.machine.parties import appointment
from rackstream.host.machine.scaffold import add_profile
from rackstream.host.machine.serve import paused
from rackstream.kit.cli import accounts
from rackstream.kit.cli.accounts import address_in, find_signer
from rackstream.kit.cli.run import Mode, Run, ask_to_sign
from rackstream.kit.processes import free_ports
from rackstream.own.clusters.handover import distribution_before_change
from rackstream.own.clusters.reader.operator_pay import KEPT_SECONDS, read_operator_pay
from rackstream.own.clusters.template import line
from rackstream.own.income.plans.waterfall import plan_cost_withdrawal
from rackstream.own.platform.rollout import ROLES

_OWN_KEY: Final = "keys/owner.json"

_UNAFFECTED: Final = "Customers and uncollected charges are not affected."

_TERMS: Final = {
    "session": "The API key in keys/ stops working, and its uncollected charges are lost. Other"
    " customers are not affected.",
    "keeper": _UNAFFECTED,
    "admissions": "Investors stay admitted. Nobody new is admitted until the admin has made the new"
    " key a KYC provider. If the key was stolen, have compliance review its admissions. The"
    " service's token stops working too: the next start writes a new one for your KYC provider.",
    "gas": f"{_UNAFFECTED} This week's refills still count against the cap.",
    "reporter": f"{_UNAFFECTED} The old key signs reports for another day. Whoever has it can"
    " forfeit your bond, also later.",
    "agent": f"{_UNAFFECTED} The old key signs samples for up to two more hours. The switch counts"
    " as a minute of downtime.",
    "gateway": "Every API key and voucher of your customers stops working, and their receipts can"
    " no longer be fetched. They keep their balances, and must authorise new keys for the new"
    " address. Ask them to revoke the old ones: whoever has this key can collect what they signed.",
    "owner": f"{_UNAFFECTED} Roles, shares, dollars and ETH go to the new account. The old one"
    " stays the issuer for 14 days, and keeps a platform's treasury, the reporter's bond, deposits"
    " and unclaimed income. The reporter's key and the API key are replaced too.",
}

_WAITING: Final = ("agent", "reporter", "admissions", "owner")
"""The keys whose successors count only after further steps, which `apply` takes or names."""

_FOLLOWERS: Final = {"gateway": ("session",), "owner": ("session", "reporter")}
"""For each key, the keys that depend on it and are replaced with it."""

_RESTARTING: Final = ("keeper", "admissions", "reporter", "gateway", "owner")

_COLLECTING_SECONDS: Final = 120
_CHANNELS_CHECKED: Final = 200
_TRANSFER_GAS: Final = 100_000
"""When an account is emptied, ETH for this much gas is kept back to pay for the transfer."""


async def replace_key(run: Run, config: Config, name: str, to: str | None) -> None:
    """Replace the named key. For the owner's key, `to` can name an existing account to use."""
    if name not in _key_names(config):
        raise ConfigurationError(
            f"{config.path.name} has no service that uses the {name} key", value=name
        )
    if to is not None:
        await _require_usable_account(run, config, to)
    elif name == "owner" and config.account != _OWN_KEY:
        raise ConfigurationError(
            "the owner is an account that you supplied, so Rackstream does not generate its"
            " replacement: name the new account with --to"
        )
    if name == "agent":
        config, _ = await with_current_gpus(run, config)
    run.warn(_TERMS[name])
    if name == "agent" and config.own_cluster is None:
        party = await name_registrant(run.platform, config.gpus.cluster_id)
        run.warn(f"Those two hours begin only when {party} has registered the new key.")
    if name == "gateway":
        due = price(await _collect(run, config, seconds=0))
        run.warn(f"Sales stop first, and {due} are collected. What cannot be collected is lost.")
    if run.mode.dry_run:
        return
    if run.asks:
        ask_to_sign()
    run.asks = False
    if name == "owner" and to is None:
        await _require_fit(run, config, ensure_key(config.keys, f"owner{NEXT}"))
    pause = paused(config) if name in _RESTARTING else nullcontext()
    with pause:
        await _switch(run, config, name, to)
    done = (
        "The new key is made, and what remains follows below."
        if name in _WAITING
        else "The key is replaced."
    )
    run.say(f"{done} Make a new backup: `rackstream backup`.")
    if name == "owner" and (others := _key_names(config) - {name, *_FOLLOWERS[name]}):
        commands = ", ".join(f"`rackstream key replace {other}`" for other in sorted(others))
        run.say(f"If this machine was stolen, its other keys are too. Run {commands}.")


def replace_node_key(config: Config, name: str, mode: Mode, say: Callable[[str], None]) -> None:
    """Give a node's agent a new key. A node has no account that could revoke the old key, so that
    key counts until the operator has registered the new one."""
    if name != "agent":
        raise ConfigurationError(
            "a GPU node has only an agent key: replace it with `rackstream key replace agent`"
        )
    say(
        "The old key can sign samples until the operator has registered the new one, and for up to"
        " two more hours. `serve` then switches keys, which counts as a minute of downtime."
    )
    if mode.dry_run:
        return
    if not mode.yes:
        click.confirm("Replace the key?", abort=True, err=True)
    _create_successor(config, name)
    # Unlike a key, a GPU names the node however often the key was replaced.
    say(node_steps(config.gpus.gpus[0].uuid))
    say("Make a new backup: `rackstream backup`.")


def _key_names(config: Config) -> set[str]:
    names = {"owner", *config.signers}
    if config.platform is None and "gateway" in names:
        names.add("session")
    return names


async def _switch(run: Run, config: Config, name: str, to: str | None) -> None:
    """Rescue what the key holds, and replace it together with the keys that depend on it."""
    if name == "gateway":
        lost = await _collect(run, config, _COLLECTING_SECONDS)
        if lost:
            run.warn(f"warning: {price(lost)} could not be collected")
    for key in (*_FOLLOWERS.get(name, ()), name):
        if key in _key_names(config) - {"owner"}:
            await _renew(run, config, key)
    if name == "owner":
        await _hand_over(run, config, to)


async def _require_usable_account(run: Run, config: Config, to: str) -> None:
    await _require_fit(run, config, find_signer(to).address)
    # Check the passphrase first: assets sent to a locked account would be lost.
    keystore = Path(to) if to.endswith(".json") else accounts.keystores().get(to)
    if keystore:
        accounts.unlock(to, keystore)


async def _require_fit(run: Run, config: Config, new: Address) -> None:
    """Check that the new owner can take over, before any key is replaced."""
    platform = run.platform
    refuse_well_known(new, config.chain_id)
    if new == run.address:
        raise ConfigurationError(f"{new} is the owner already")
    if config.listed is None:
        return
    cluster_id = config.gpus.cluster_id
    if config.own_cluster is None and not await platform.authority.is_operator(new, cluster_id):
        step = await appointment(platform, cluster_id, new)
        raise ConfigurationError(f"{new} must be the cluster's operator first. {step}")
    share = await platform.share(cluster_id)
    held = await share.balance_of(run.address)
    # On its own platform, the owner admits the new account during the handover.
    needs_admission = held > 0 and config.platform is not None
    if needs_admission and not await platform.identity.can_receive(new):
        raise ConfigurationError(
            f"{new} cannot receive your shares. Ask the platform's KYC provider to admit it, then"
            " run this again"
        )


async def _renew(run: Run, config: Config, name: str) -> None:
    """Revoke a key other than the owner's, rescue its ETH, and create its successor."""
    keys = config.keys
    old = newest_of(config.keys, name)
    if exists(old):
        await _revoke(run, config, name, key=address_in(old))
        if name == "admissions":
            await _renounce(run, str(old))
        # A thief may have taken the ETH already.
        with suppress(RackstreamError):
            await _sweep(run, str(old), run.address)
    if name == "session":
        (keys / API_KEY_FILE).unlink(missing_ok=True)
    if name == "admissions":
        programs.token_file(config).unlink(missing_ok=True)
    _create_successor(config, name)


def _create_successor(config: Config, name: str) -> None:
    new = create_successor(config.keys, name)
    if name == "agent":
        _reassign_gpus(config, new)


async def _revoke(run: Run, config: Config, name: str, *, key: Address) -> None:
    """Record on chain that a key is revoked. Only the API key has a gateway; for other keys, the
    key's own address takes that place."""
    payments = run.platform.get(InferencePayments)
    keystore = keystore_of(config.keys, "gateway")
    has_gateway = name == "session" and exists(keystore)
    gateway = address_in(keystore) if has_gateway else key
    await run.send(Plan.of(payments.step("revoke", key, gateway, text=f"Revoke the key {key}.")))


def _reassign_gpus(config: Config, new_agent: Address) -> None:
    """Give this machine's GPUs a new agent in the manifest."""
    old_agents = {gpu.agent for gpu in config.gpus}
    if len(old_agents) > 1:
        # The agents of other machines stay.
        old_agents = set(map(address_in, config.keys.rglob("agent*.json")))
    gpu_lists.save(config, gpu_lists.reassigned(config.gpus, old_agents, new_agent))


async def _renounce(run: Run, account: str) -> None:
    """Renounce a key's KYC provider role. If the key lacks ETH for gas, the owner sends some."""
    signer = find_signer(account)
    authority = run.platform.authority
    if await authority.has_role(roles.KYC_PROVIDER_ROLE, signer.address):
        fee = _TRANSFER_GAS * await gas.wei_per_gas(authority.client)
        if await authority.client.balance_of(signer.address) < fee:
            await run.send(Plan.of(Step(signer.address, b"", "Send the old key a fee.", wei=fee)))
        step = authority.step("renounceRole", roles.KYC_PROVIDER_ROLE, signer.address, text="")
        await signer.send(authority.client, step)


async def _sweep(run: Run, account: str, to: Address) -> None:
    """Send an account's ETH to `to`, except for the fee."""
    client = run.platform.client
    signer = find_signer(account)
    held = await client.balance_of(signer.address)
    fee = _TRANSFER_GAS * await gas.wei_per_gas(client)
    wei = held - fee
    if wei > 0:
        await signer.send(client, Step(to, b"", "", wei=wei))
        run.warn(f"Sent {coins(wei)} ETH from {signer.address} to {to}.")


async def _hand_over(run: Run, config: Config, to: str | None) -> None:
    """Transfer the owner's shares, dollars, roles and ETH to a new account. Safe to repeat."""
    new = find_signer(to).address if to else ensure_key(config.keys, f"owner{NEXT}")
    if config.platform is None and config.own_cluster is not None:
        await admit_owner(run, new)
    if config.listed is not None:
        await _withdraw_pay(run, config.gpus.cluster_id, new)
    await run.send(await _plan_handover(run, config, new))
    await _sweep(run, str(config.connection.account), new)
    if config.account != _OWN_KEY:
        remember_owner(config)
    text = read_text(config.path)
    account = line("account", to or _OWN_KEY)
    write_private(config.path, re.sub(r"(?m)^account *=.*", lambda _: account, text, count=1))
    if to is not None:
        retire(config.keys, f"owner{NEXT}")
        add_profile(read(config.path), run.warn, earlier=config)
    retire(config.keys, "owner")


async def _withdraw_pay(run: Run, cluster_id: int, new: Address) -> None:
    """Pay the old account's running costs to `new`. They would not move with the role."""
    platform = run.platform
    if platform.deployment.is_before_0_9:
        return
    if not await platform.authority.is_operator(run.address, cluster_id):
        return
    if distribution := await distribution_before_change(platform, cluster_id):
        await run.send(Plan.of(distribution))
    if (withdrawal := await plan_cost_withdrawal(platform, run.address, cluster_id, new)).steps:
        await run.send(withdrawal)
    account = (await read_operator_pay(platform, cluster_id)).sitting
    if (open_usd6 := account.due_usd6 - account.paid_usd6) >= CENT:
        run.warn(
            f"Up to {dollars(open_usd6)} of running costs are not final or not covered yet, and"
            " stay with the old account. The new one can withdraw them"
            f" {duration(KEPT_SECONDS)} after income has covered them."
        )


async def _plan_handover(run: Run, config: Config, new: Address) -> Plan:
    """Plan to move the shares, dollars and roles that the owner still has to `new`."""
    platform = run.platform
    old = run.address
    authority = platform.authority
    possible_roles = [roles.KYC_PROVIDER_ROLE, roles.REPLACEMENT_ROLE, *ROLES.values()]
    tokens: list[tuple[Stablecoin | ClusterShare, str]] = [(platform.stablecoin, "dollars")]
    if config.listed is not None:
        possible_roles.insert(0, roles.over(roles.OPERATOR, config.gpus.cluster_id))
        tokens.insert(0, (await platform.share(config.gpus.cluster_id), "shares"))
    grants = []
    renouncements = []
    for role in possible_roles:
        is_held, delay = await authority.read("hasRole", role, old)
        if is_held and not await authority.has_role(role, new):
            grants.append(authority.encode("grantRole", role, new, delay))
        if is_held:
            renouncements.append(authority.encode("renounceRole", role, old))
    steps = []
    for token, noun in tokens:
        if amount := await token.balance_of(old):
            steps.append(token.step("transfer", new, amount, text=f"Move your {noun} to {new}."))
    if config.platform is None and config.stablecoin is None:
        coin = platform.contract("TestUsd")
        if await coin.read("owner") == old:
            steps.append(coin.step("configureMinter", new, UINT256_MAX, text=f"Let {new} mint."))
    if renouncements:
        calls = grants + renouncements
        steps.append(authority.step("multicall", calls, text=f"Move your roles to {new}."))
    return Plan(steps)


async def _collect(run: Run, config: Config, seconds: int) -> int:
    """Run the gateway for up to `seconds` to collect its charges. Return the amount still due."""
    with programs.postgres_of(config).running() as postgres:
        url = programs.setting_of(config, "gateway", "database_url") or postgres.url("gateway")
        database = Database(url)
        gateway = programs.program_of(config, "gateway", url)
        hurried = {"port": free_ports(1)[0], "collect_s": 1, "collect_least_usd6": 1}
        changed = {variable_of("gateway", name): str(value) for name, value in hurried.items()}
        gateway.environment = {**gateway.environment, **changed}
        try:
            await database.migrate()
            store = CollectionStore(database)
            if seconds and await _can_collect(run, config, store):
                make_folder(gateway.log.parent)
                make_file(gateway.log)
                gateway.launch()
                for _ in range(seconds):
                    if not (gateway.is_alive() and await _can_collect(run, config, store)):
                        break
                    await asyncio.sleep(1)
            return await store.due_usd6()
        finally:
            gateway.stop()
            await database.close()


async def _can_collect(run: Run, config: Config, store: CollectionStore) -> bool:
    """Whether the gateway has a batch in progress, or charges that it can still collect."""
    if await store.open() is not None:
        return True
    payments = run.platform.get(InferencePayments)
    keystore = keystore_of(config.keys, "gateway")
    dues, _ = await store.due(_CHANNELS_CHECKED)
    if not exists(keystore):
        return False
    for payer, key in {(due.payer, due.key) for due in dues}:
        if await payments.collectable_usd6(payer, key, address_in(keystore)):
            return True
    return False
