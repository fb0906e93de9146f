"""Tells reporters of disputes and penalties, and the oracle admin what the next set needs."""

from collections.abc import Iterable, Iterator

from rackstream.chain.client import HistoryMissing
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import NotFound
from rackstream.domain.formatting import counted, price, utc
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.types import Address, Digest
from rackstream.invest.duties.messages import action_in
from rackstream.invest.notices.notice import ALERT, INFO, WARNING, Action, Kind, Notice
from rackstream.kit.caches import cached
from rackstream.oracle.reporters import posted_reports
from rackstream.oracle.reporters.bonds import (
    MINIMUM_BOND_USD6,
    PENALTY_USD6,
    BondReader,
    Bonds,
)
from rackstream.oracle.reporters.messages import describe_short_bonds
from rackstream.oracle.reporters.reader import OpenDispute, OpenDisputeReader


class ReporterDuties:
    """Reads what threatens a reporter's bond, or has reduced it."""

    def __init__(self, platform: Platform, bonds: BondReader, disputes: OpenDisputeReader) -> None:
        self._platform = platform
        self._bonds = bonds
        self._disputes = disputes

    async def read(self, block: Block, operator: Address) -> list[Notice]:
        bonds = await self._bonds.at(block)
        if operator not in bonds.usd6:
            return []
        notices = []
        for dispute in await self._disputes.at(block.number):
            signers = await self._signers(dispute)
            if operator in (bonds.members if signers is None else signers):
                notices.append(_disputed(dispute))
        if bonds.lacking_usd6(operator) and operator not in bonds.leaving:
            notices.append(_short_bond(operator, bonds))
        elif penalty := await self._bonds.last_penalty(block, operator):
            notice = _penalised(*penalty, left_usd6=bonds.usd6[operator])
            if notice.is_news(block.time):
                notices.append(notice)
        return notices

    @cached()
    async def _signers(self, dispute: OpenDispute) -> set[Address] | None:
        """Return the operators whose keys signed the metrics; None if that cannot be read."""
        platform = self._platform
        found = await platform.contract("Disputes").read(
            "dispute", dispute.cluster_id, dispute.epoch
        )
        root = Digest(found.root)
        try:
            transaction = await posted_reports.posting_transaction(platform, root)
        except NotFound, HistoryMissing:
            return None
        call = posted_reports.decode_call(transaction, root, platform.oracle.address)
        if call is None:
            return None
        registry = platform.contract("ReporterRegistry")
        keys = await posted_reports.signers(platform, call)
        return {await registry.read("operatorOf", key) for key in keys}


def _disputed(dispute: OpenDispute) -> Notice:
    cluster_id = dispute.cluster_id
    loss = f"each reporter that signed them loses {price(PENALTY_USD6)} of its bond"
    outcome = f"are disputed. If the arbiter blames the reporters, {loss}"
    if dispute.is_refuted:
        outcome = f"were proven wrong, so {loss}"
    text = f"The metrics of the hour from {utc(epoch_start(dispute.epoch))} {outcome}."
    command = f"dispute view {cluster_id} --epoch {dispute.epoch}"
    return Notice(
        Kind.DISPUTED_REPORT,
        ALERT if dispute.is_refuted else WARNING,
        cluster_id,
        text,
        action_in("See the dispute", cluster_id, "#machine", command),
        deadline=dispute.deadline_at,
        key=dispute.epoch,
    )


def _short_bond(operator: Address, bonds: Bonds) -> Notice:
    lacking = bonds.lacking_usd6(operator)
    text = (
        f"A penalty has cut your reporter’s bond to {price(bonds.usd6[operator])}. No new set of"
        f" reporters can include you until it is {price(MINIMUM_BOND_USD6)} again."
    )
    amount = price(lacking).removeprefix("$").replace(",", "").removesuffix(".00")
    action = Action("Top it up", "/", f"rackstream reporter bond add {amount}")
    return Notice(Kind.BOND_DUE, ALERT, None, text, action, key=lacking)


def _penalised(usd6: int, at: int, *, left_usd6: int) -> Notice:
    text = f"A penalty of {price(usd6)} has cut your reporter’s bond to {price(left_usd6)}."
    action = Action("See your bond", "/", "rackstream reporter view")
    return Notice(Kind.PENALTY, WARNING, None, text, action, since=at, key=f"{at}-{left_usd6}")


def reporter_set(bonds: Bonds) -> Iterator[Notice]:
    """Yield the oracle admin's duties."""

    def schedule(operators: Iterable[Address]) -> Action:
        named = " ".join(each for each in operators if not bonds.lacking_usd6(each)) or "OPERATORS"
        return Action("Schedule a set", "/", f"rackstream reporter set schedule {named}")

    def short(operators: Iterable[Address]) -> str:
        return describe_short_bonds({operator: bonds.usd6[operator] for operator in operators})

    if blocking := short(bonds.scheduled):
        text = f"The scheduled set cannot start. {blocking}"
        action = Action("Or cancel the set", "/", "rackstream reporter set cancel")
        yield Notice(Kind.REPORTERS_DUE, WARNING, None, text, action, key="stuck")
    if bonds.scheduled:
        return
    for member in bonds.unbonded:
        text = (
            f"The reporter {member} has lost its bond. Until you replace it, it counts for the"
            " quorum, and can sign false metrics at no cost."
        )
        yield Notice(Kind.REPORTERS_DUE, ALERT, None, text, schedule(bonds.members), key=member)
    if blocking := short(filter(bonds.is_bonded, bonds.members)):
        text = f"A new set cannot keep all members. {blocking}"
        action = Action("See the bonds", "/", "rackstream reporter list")
        yield Notice(Kind.SHORT_BOND, INFO, None, text, action)
    if applicants := bonds.applicants:
        text = (
            f"Registered, but in no set: {counted(len(applicants), 'reporter')}. Anybody can"
            " register, so check who they are. They report nothing until you add them."
        )
        if blocking:
            text += " This command drops the members whose bond is too small."
        action = schedule([*bonds.members, *applicants])
        severity = INFO if bonds.members else WARNING
        yield Notice(Kind.REPORTERS_DUE, severity, None, text, action, key=f"new-{applicants[-1]}")
