"""Plans the registration, keys and bonds of reporters, and changes of the reporter set."""

from collections.abc import Sequence

from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.chain.sending.repeats import Logged, once
from rackstream.domain.formatting import counted, duration, price
from rackstream.domain.types import Address
from rackstream.oracle.reporters.reader import read_operator, read_set


async def register(
    platform: Platform,
    operator: Address,
    key: Address,
    possession: bytes,
    bond_usd6: int | None = None,
) -> Plan:
    """Plan to register a reporter's operator and key. The default bond is the minimum."""
    registry = platform.contract("ReporterRegistry")
    usd6 = await registry.read("MINIMUM_BOND_USD6") if bond_usd6 is None else bond_usd6
    text = f"Register the reporter key {key} with a bond of {price(usd6)}."
    return Plan.of(
        await platform.approval(operator, registry, usd6),
        registry.step("register", key, possession, usd6, text=text),
        terms=await _bond_terms(platform),
    )


async def change_key(
    platform: Platform, operator: Address, key: Address, possession: bytes
) -> Plan:
    """Plan to replace a reporter's key. For a member of a reporter set, the change is delayed."""
    registry = platform.contract("ReporterRegistry")
    entry = await read_operator(platform, operator)
    if key == (entry.next_key or entry.key):
        return Plan(note=f"The key {key} is already registered.")
    delay = duration(await registry.read("CHANGE_DELAY_SECONDS"))
    text = f"Replace the reporter key {entry.key} with {key}."
    return Plan.of(
        registry.step("scheduleSigner", key, possession, text=text),
        terms=[f"If you are in a set, the new key must be activated, after {delay}."],
    )


async def add_bond(platform: Platform, operator: Address, usd6: int) -> Plan:
    history = Logged(
        f"added {price(usd6)} to your bond",
        platform.contract("ReporterRegistry"),
        "BondAdded",
        {"operator": operator, "amountUsd6": usd6},
        ended_by=["ReporterRegistered", "Penalised", "EquivocationProved"],
    )
    return await once(platform, _add_bond(platform, operator, usd6), history)


async def _add_bond(platform: Platform, operator: Address, usd6: int) -> Plan:
    registry = platform.contract("ReporterRegistry")
    return Plan.of(
        await platform.approval(operator, registry, usd6),
        registry.step("addBond", usd6, text=f"Add {price(usd6)} to your bond."),
        terms=await _bond_terms(platform),
    )


async def leave(platform: Platform, operator: Address) -> Plan:
    """Plan an operator's request to withdraw its bond. Members of a reporter set cannot do so."""
    registry = platform.contract("ReporterRegistry")
    wait = duration(await registry.read("EXIT_SECONDS"))
    return Plan.of(
        registry.step("requestExit", text="Request your bond back."),
        terms=[f"You can withdraw it after {wait}. Until then you can lose it, and join no set."],
    )


async def withdraw_bond(platform: Platform, operator: Address) -> Plan:
    text = f"Withdraw your bond of {price((await read_operator(platform, operator)).bond_usd6)}."
    return Plan.of(platform.contract("ReporterRegistry").step("withdrawBond", text=text))


async def schedule_set(platform: Platform, admin: Address, operators: Sequence[Address]) -> Plan:
    """Plan to schedule the next reporter set. Reporters take turns in the order of `operators`."""
    current = await read_set(platform)
    if current.scheduled and [member.address for member in current.scheduled] == list(operators):
        return Plan(note="Nothing sent: this set is already scheduled.")
    active = [member.address for member in current.members]
    terms = [
        f"{address} is in the active set, and not in the new one."
        for address in active
        if address not in operators
    ]
    if active == list(operators):
        terms.append("This set is already active. While it waits a day, no other can be scheduled.")
    text = f"Schedule a set of {counted(len(operators), 'reporter')}: {', '.join(operators)}."
    return Plan.of(
        platform.contract("ReporterRegistry").step("scheduleSet", list(operators), text=text),
        terms=terms,
    )


async def activate_set(platform: Platform, sender: Address) -> Plan:
    text = "Activate the scheduled set and the new keys that are due."
    return Plan.of(platform.contract("ReporterRegistry").step("activate", text=text))


async def cancel_set(platform: Platform, admin: Address) -> Plan:
    text = "Cancel the scheduled set."
    return Plan.of(platform.contract("ReporterRegistry").step("withdrawSet", text=text))


async def _bond_terms(platform: Platform) -> list[str]:
    penalty = await platform.contract("Disputes").read("PENALTY_USD6")
    wait = await platform.contract("ReporterRegistry").read("EXIT_SECONDS")
    return [
        "You lose the whole bond if your key signs two different reports of one round, and"
        f" {price(penalty)} each time it is at fault for wrong metrics.",
        f"To get the bond back, you must be in no set, request it, and wait {duration(wait)}."
        " Only the oracle admin can take you out of a set, and the last reporter cannot leave.",
    ]
