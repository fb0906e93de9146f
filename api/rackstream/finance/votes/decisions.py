"""Describes what each call of a proposal would do, in words and in dollars.

All words come from the calldata and the chain. None comes from the proposer's text.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from math import ceil
from typing import Final

from rackstream.chain.contracts.prepayments import read_prepaid
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, ClusterSpec, cluster_spec
from rackstream.domain.errors import ContractReverted
from rackstream.domain.formatting import UNIT, at_least, dollars, percent, utc
from rackstream.domain.revenue.debt_service import interest_up
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.terms import Risk, prefixed
from rackstream.domain.types import BPS, YEAR_SECONDS, Address, ClusterId
from rackstream.finance.loans.contract import Facility
from rackstream.finance.loans.messages.calls import describe_call
from rackstream.finance.loans.plans.calls import VehicleCall
from rackstream.finance.loans.plans.changed_terms import changed_terms
from rackstream.finance.loans.reader.vehicles import debts_of, divide_price, undoes_repair
from rackstream.finance.offerings.contract import Offering, Vehicle
from rackstream.finance.offerings.reader.outdated_requests import UNDOES_REPAIR
from rackstream.finance.offerings.reader.pending_calls import WITHOUT_HOLDERS
from rackstream.own.clusters.governance import CallKind, governance_of, keeps_promises
from rackstream.own.clusters.outlook import cost_terms
from rackstream.own.clusters.reader.operator_pay import read_operator_pay
from rackstream.sell.prepayments.messages import describe_prepaid

_NO_CHANGE: Final = "No payment changes."
_AUCTION: Final = "The price is the first bid in a 30-day auction, which any higher bid wins."

NO_OPERATOR_LEFT: Final = (
    "This leaves the cluster without an operator, which stops its income. A successor needs another"
    " vote, and at least 24 days. To avoid that, replace the operator in one proposal."
)

_ALONE: Final[Mapping[CallKind | None, str]] = {
    CallKind.REPLACE_SPONSOR: "This takes 14 days after the vote. Nobody else can block it.",
    CallKind.DISMISS_OPERATOR: (
        "This takes 14 days after the vote, unless the lenders’ agent objects. The cluster needs an"
        " operator to earn."
    ),
    CallKind.APPOINT_OPERATOR: (
        "This takes 14 days after the vote, unless the trustee or the lenders’ agent objects."
    ),
}
"""For each kind of call that holders decide alone in release 0.4.0, the text that explains it."""

_PASSED_IN_SILENCE: Final = frozenset(
    {CallKind.WIND_UP, CallKind.REFINANCE, CallKind.DECLARE_RELATED, CallKind.APPOINT_OPERATOR}
)
_NO_IS_SILENCE: Final = (
    "Voting against does not stop this: the parties can still do it 90 days after the trustee"
    " agreed. To stop it, propose to object, and vote for that."
)


@dataclass(frozen=True, slots=True)
class Decision:
    """Describes one call of a proposal. If the call consents or objects to a call of the Vehicle,
    `call` is that Vehicle call.

    `effect` states the change in dollars. `rule` says which other parties have a say. Both would go
    out of date, so they are empty once the proposal is over.
    """

    title: str
    facts: tuple[tuple[str, str], ...] = ()
    call: VehicleCall | None = None
    effect: str = ""
    rule: str = ""
    objects: bool = False
    risks: tuple[Risk, ...] = ()

    @property
    def details(self) -> tuple[tuple[str, str], ...]:
        """The risks and the facts, as the names and values that pages and JSON show."""
        return (*(("Warning", risk.text) for risk in self.risks), *self.facts)

    @property
    def appoints(self) -> Address | None:
        """The operator that it would appoint."""
        return self._operator("grantRole")

    @property
    def dismisses(self) -> Address | None:
        """The operator that it would dismiss."""
        return self._operator("revokeRole")

    def _operator(self, function: str) -> Address | None:
        if self.call is None or self.objects or self.call.changes_operator_of() is None:
            return None
        arguments = self.call.arguments("Authority", function)
        return Address(arguments[1]) if arguments else None

    def lines(self) -> list[str]:
        rest = [*self.risks, *(f"{name}: {value}" for name, value in self.facts)]
        rest += filter(None, (self.effect and f"In dollars: {self.effect}", self.rule))
        return [self.title, *(prefixed("  ", line) for line in rest)]


@dataclass(frozen=True, slots=True)
class DecisionReader:
    """Describes the calls of one cluster's proposals at a block."""

    platform: Platform
    cluster_id: ClusterId
    vehicle: Vehicle
    block: Block

    async def read(self, data: bytes, *, is_open: bool = True) -> Decision:
        """Describe one call of a proposal. The call either consents or objects to a call of the
        Vehicle, or asks for a new trustee."""
        outer = VehicleCall(self.vehicle.address, data)
        if request := outer.arguments("HolderGovernor", "requestTrustee"):
            trustee, document = request
            title = f"Ask the registrar to appoint {trustee} as trustee"
            details = (("document's hash or name", to_hex(document)),)
            if not is_open:
                return Decision(title, details)
            return Decision(title, details, effect=_NO_CHANGE, rule="The registrar decides.")
        consent = outer.arguments("Vehicle", "consent")
        if consent is None:
            return Decision("A call that cannot be decoded", (("Data", to_hex(data)),))
        target, inner, agrees = consent
        return await self.read_call(VehicleCall(target, inner), agrees=agrees, is_open=is_open)

    async def read_call(
        self, call: VehicleCall, *, agrees: bool = True, is_open: bool = True
    ) -> Decision:
        """Describe the holders' answer to a call of the Vehicle."""
        target = call.target
        inner = call.data
        debts = await debts_of(self.vehicle)
        words = describe_call(inner, target, debts)
        title = words.title if agrees else f"Object to this: {words.title}"
        decision = Decision(title, words.details, call, objects=not agrees)
        if not is_open:
            return decision
        if opening := call.arguments("Facility", "open"):
            changes = await changed_terms(self.platform, self.vehicle, *opening)
            decision = replace(decision, facts=(*decision.facts, *changes))
        if agrees and await undoes_repair(self.platform, self.vehicle, target, inner):
            decision = replace(decision, risks=(UNDOES_REPAIR,))
        governance = await governance_of(self.vehicle)
        try:
            kind = await governance.covenants.kind_of(target, inner) if governance else None
        except ContractReverted:
            refusal = (
                "The cluster’s issuing contract (Vehicle) refuses this call, so the proposal"
                " cannot be executed."
            )
            return replace(decision, rule=refusal)
        effect = await self._effect(call, kind, debts)
        if await keeps_promises(self.vehicle):
            rule = _rule_of(kind, agrees)
        elif agrees:
            rule = _ALONE.get(kind, "The trustee must agree too, and other parties have a say.")
            if kind in _PASSED_IN_SILENCE:
                rule += f" {_NO_IS_SILENCE}"
        else:
            effect = f"If the call is made anyway: {effect}"
            rule = "An objection counts for 120 days. Lenders in default can overrule some."
        return replace(decision, effect=effect, rule=rule)

    async def _effect(
        self, call: VehicleCall, kind: CallKind | None, debts: Mapping[Address, int]
    ) -> str:
        if spec := call.arguments("ClusterRegistry", "scheduleSpec"):
            return await self._spec_effect(cluster_spec(spec[2]))
        if sale := call.arguments("Vehicle", "windUp"):
            prepaid = await read_prepaid(self.platform, self.cluster_id, self.block)
            division = " ".join([await self._sale_effect(sale[1]), *describe_prepaid(prepaid)])
            if (governance := await governance_of(self.vehicle)) is None:
                return division
            floor = await governance.auction.floor_usd6(block=self.block.number)
            limit = f" Nothing is sold below {at_least(floor)} today." if floor else ""
            return f"{_AUCTION}{limit} {division}"
        if loan := call.arguments("Facility", "open"):
            principal, rate_bps, _, _, payee, _ = loan[0]
            return await self._loan_effect(principal, rate_bps, payee, debts)
        if delay := call.arguments("Offering", "postpone"):
            terms = await self._offering.terms_of(self.cluster_id, block=self.block.number)
            return (
                f"{await self._escrow()} in escrow can be refunded from {utc(delay[1])}, instead of"
                f" {utc(terms.deliver_by)}."
            )
        if call.arguments("Offering", "changePayee"):
            return f"{await self._escrow()} in escrow is paid to another supplier."
        if kind is CallKind.APPOINT_OPERATOR:
            return await self._appointment_effect()
        if kind is CallKind.DISMISS_OPERATOR:
            return await self._dismissal_effect()
        if draw := call.arguments("Waterfall", "drawReserve"):
            each = await self._per_share(draw[1])
            return f"Income refills the reserve before holders get it: {each}."
        if kind is CallKind.CANCEL_TRANSFERS:
            return f"{_NO_CHANGE} The shares stay with their owners, but can stay frozen."
        if call.arguments("RelatedParties", "declare"):
            return f"{_NO_CHANGE} The investor loses its vote."
        return _NO_CHANGE

    async def _spec_effect(self, new: ClusterSpec) -> str:
        old = await self._spec()
        before = _max_yearly_cost_up(old)
        after = _max_yearly_cost_up(new)
        text = f"The running cost stays at most {dollars(after)} a year."
        if after != before:
            per_share = await self._per_share(abs(after - before))
            direction = "more" if after > before else "less"
            text = (
                f"The running cost can reach {dollars(after)} a year, instead of {dollars(before)}."
                f" That is {per_share} {direction}, paid before holders."
            )
        new_reserve, old_reserve = [
            f"{percent(spec.reserve_share_bps, BPS)} up to {dollars(spec.reserve_target_usd6)}"
            for spec in (new, old)
        ]
        if new_reserve != old_reserve:
            text += f" The reserve takes {new_reserve}, instead of {old_reserve}."
        return text

    async def _sale_effect(self, price_usd6: int) -> str:
        parts = await divide_price(
            self.platform, self.vehicle, self.cluster_id, price_usd6, self.block.number
        )
        return (
            f"At this price, lenders get {dollars(parts.lenders_usd6)}, the operator"
            f" {dollars(parts.operator_usd6)}, and holders {dollars(parts.holders_usd6)}:"
            f" {await self._per_share(parts.holders_usd6)}. Their income then ends."
        )

    async def _loan_effect(
        self, principal_usd6: int, rate_bps: int, payee: Address, debts: Mapping[Address, int]
    ) -> str:
        if payee not in debts:
            interest = interest_up(principal_usd6, rate_bps, YEAR_SECONDS)
            return (
                f"Interest starts at up to {dollars(interest)} a year, paid before holders:"
                f" {await self._per_share(interest)}."
            )
        old = await Facility(self.platform.client, payee).loan(block=self.block.number)
        moved = min(principal_usd6, debts[payee])
        before = interest_up(moved, old.terms.rate_bps, YEAR_SECONDS)
        after = interest_up(moved, rate_bps, YEAR_SECONDS)
        per_share = await self._per_share(abs(after - before))
        direction = "more" if after > before else "less"
        return (
            f"{dollars(moved)} of debt moves to the new loan. Its interest is {dollars(after)} a"
            f" year, instead of {dollars(before)}: {per_share} {direction}."
        )

    async def _appointment_effect(self) -> str:
        cost = dollars(_max_yearly_cost_up(await self._spec()))
        text = f"The running cost stays at most {cost} a year."
        if self.platform.deployment.last_release is None:
            text += " An operator in office is replaced, and keeps the pay for its own hours."
        return text

    async def _dismissal_effect(self) -> str:
        pay = await read_operator_pay(self.platform, self.cluster_id, self.block.number)
        if not pay.passes_on:
            return "The operator keeps the pay for its own hours. The running cost stays the same."
        text = "The next operator gets all running costs that are still unpaid."
        if usd6 := pay.sitting.ready_usd6:
            text += f" This one has not withdrawn {dollars(usd6)} of its pay."
        return text

    @property
    def _offering(self) -> Offering:
        return self.platform.get(Offering)

    async def _escrow(self) -> str:
        totals = await self._offering.totals_of(self.cluster_id, block=self.block.number)
        return dollars(totals.escrow_usd6)

    async def _spec(self) -> ClusterSpec:
        epoch = epoch_at(self.block.time)
        registry = self.platform.registry
        return (await registry.spec_at(self.cluster_id, epoch, block=self.block.number))[0]

    async def _per_share(self, usd6: int) -> str:
        share = await self.platform.share(self.cluster_id)
        supply = await share.read("totalSupply", block=self.block.number)
        each = usd6 * UNIT // supply if supply else 0
        return f"{dollars(each, decimals=2 if each >= UNIT or not each else 4)} per share"


def _rule_of(kind: CallKind | None, agrees: bool) -> str:
    """Describe who else must agree to a kind of call, under the rules since release 0.5.0."""
    if not agrees:
        return "This withdraws an earlier approval, and has no other effect."
    if kind is CallKind.CANCEL_TRANSFERS:
        return "This takes effect right after the vote. Nobody else can block it."
    if kind in _ALONE or kind is CallKind.REPLACE_TRANSFER_AGENT:
        return _ALONE[CallKind.REPLACE_SPONSOR]
    if kind in WITHOUT_HOLDERS:
        return "Sponsor and trustee decide this, whatever the holders say."
    others = (
        "Sponsor, trustee and lenders" if kind is CallKind.CHANGE_DEAL else "Sponsor and trustee"
    )
    return f"{others} decide too. Without the holders’ approval, it cannot happen."


def _max_yearly_cost_up(spec: ClusterSpec) -> int:
    """Compute a year's running cost with all GPUs available at maximum power, rounded up."""
    return ceil(cost_terms(spec).max_cost(YEAR_SECONDS))
