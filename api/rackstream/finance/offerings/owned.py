"""Leads a cluster of GPUs that their owner already runs through a token issue.

1. The registrar registers the cluster, and appoints its trustee.
2. The owner fixes the terms.
3. The registrar opens the offering, and at once pays for the owner's shares if it has the dollar.
4. After subscriptions close, anybody issues the shares, and the trustee takes the cluster live.
5. Anybody records that the GPUs have passed their test. The owner can then borrow and sell.

`apply`, `offering create` and the library all call `OwnedCluster.advance`. It reads the chain,
takes every step that its account may take, and names the next party.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final

from rackstream.chain import roles
from rackstream.chain.plan import NEXT_BLOCK, Plan
from rackstream.chain.platform import Platform
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import Conflict, InvalidInput, PeerUnavailable
from rackstream.domain.formatting import price, utc
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.terms import risks_in
from rackstream.domain.types import Address, ClusterId, Epoch
from rackstream.finance.offerings import creation, plans
from rackstream.finance.offerings.contract import Offering, OfferingState
from rackstream.finance.offerings.creation import Offered
from rackstream.finance.offerings.owner_risks import read_owner_risks
from rackstream.finance.offerings.reader.terms import read_offering
from rackstream.own.clusters import gpu_manifests, shared_gpus
from rackstream.own.clusters import plans as clusters
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.own.clusters.reader.registry import find_vehicle
from rackstream.own.clusters.token_issue import read_outsiders
from rackstream.own.platform.reader import members_of

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run

REGISTRAR: Final = "registrar"
KYC_PROVIDER: Final = "KYC provider"
OWNER: Final = "owner"
TRUSTEE: Final = "trustee"


class OutsiderSubscribed(Conflict):
    """Somebody other than the owner has subscribed to a token issue."""

    code = "outsider-subscribed"


@dataclass(frozen=True)
class NextStep:
    """What happens next. `party` is None if only time must pass."""

    party: str | None
    text: str


async def find(platform: Platform, cluster: ClusterFile, owner: Address) -> Offered | None:
    """Find the file's cluster. If the file or the owner's key has changed since it was registered,
    the id in its GPU manifest still finds it."""
    if found := await creation.find_offered(platform, cluster, owner):
        return found
    if cluster.gpus is None or cluster.gpus.cluster_id > await platform.registry.cluster_count():
        return None
    cluster_id = cluster.gpus.cluster_id
    if (vehicle := await find_vehicle(platform, cluster_id)) is None:
        return None
    is_sponsor = await vehicle.read("sponsor") == owner
    if not (is_sponsor or await platform.authority.is_operator(owner, cluster_id)):
        return None
    return await creation.unless_failed(platform, cluster_id, vehicle, cluster)


async def with_offering(
    platform: Platform, cluster: ClusterFile, owner: Address, offered: Offered | None
) -> ClusterFile:
    """Give the file its offering, with the dates that are on chain or else with new ones. Leave out
    the manifest, whose cluster id may be another one. Raises Conflict."""
    assert cluster.owned is not None
    if offered and offered.is_final:
        closes_at = (await platform.get(Offering).terms_of(offered.cluster_id)).closes_at
    else:
        if cluster.owned.transfer_agent is None:
            await _require_second_officer(platform, owner)
        closes_at = await platform.now() + cluster.owned.open_seconds
    return replace(cluster, gpus=None, offering=cluster.owned.offering(owner, closes_at))


async def _require_second_officer(platform: Platform, owner: Address) -> None:
    """The owner is the default transfer agent, unless it would then control both offices."""
    if platform.deployment.is_test_money:
        return
    for role in (roles.ADMIN_ROLE, roles.REGISTRAR_ROLE):
        if await platform.authority.has_role(role, owner):
            raise Conflict(
                f"the owner {owner} is the platform's {roles.name_of(role)}, so it appoints the"
                " trustee. As transfer agent too, it could freeze and take any holder's shares."
                " Name another party as transferAgent in the section [owned]",
                value=owner,
            )


async def require_no_outsider(platform: Platform, offered: Offered) -> None:
    """Raise OutsiderSubscribed while the offering can still be cancelled."""
    cluster_id = offered.cluster_id
    if not offered.is_final or (await platform.cluster(cluster_id)).first_epoch:
        return
    if risk := await read_outsiders(platform, cluster_id, offered.vehicle):
        raise OutsiderSubscribed(risk.text.removesuffix("."), value=cluster_id)


@dataclass(kw_only=True)
class OwnedCluster:
    """A cluster file with the section `owned`, and the account of `run` as one of its parties.

    Attributes:
        file_name: The file's name in the commands of the other parties.
        reporters: They get the list of GPUs. Default: the platform's.
        offered: The registered cluster, once `advance` has found or made it.
    """

    run: Run
    cluster: ClusterFile
    owner: Address
    file_name: str
    trustee: Address | None = None
    reporters: Sequence[str] = ()
    moves_from: ClusterId | None = None
    beyond_income: bool = False
    offered: Offered | None = None
    _later_terms: Sequence[str] = field(default=(), init=False)
    _first_terms: Sequence[str] | None = field(default=None, init=False)
    """The terms of the first plan, which include those of all later steps."""

    @property
    def _platform(self) -> Platform:
        return self.run.platform

    @property
    def cluster_id(self) -> ClusterId:
        assert self.offered is not None
        return ClusterId(self.offered.cluster_id)

    async def advance(self) -> list[NextStep]:
        """Take the account's steps. The result is empty once the GPUs have passed their test.
        Raises OutsiderSubscribed."""
        platform = self._platform
        self.offered = await find(platform, self.cluster, self.owner)
        if self.offered:
            await require_no_outsider(platform, self.offered)
        self._later_terms = await self._terms_of_later_steps()
        if waiting := await self._open():
            await self._submit_gpus()
            return waiting
        step = await self._subscribe()
        await self._submit_gpus()
        step = step or await self._go_live() or await self._test()
        return [step] if step else []

    async def _terms_of_later_steps(self) -> list[str]:
        platform = self._platform
        account = self.run.address
        status = await self._status()
        if status >= ClusterStatus.LIVE:
            return ["Once the GPUs have passed their test, you release the owner’s payment."]
        terms = [
            "You also send each later step that is due and open to you: fixing the terms, opening"
            " the offering, subscribing, issuing the shares and going live."
        ]
        if account == self.owner:
            terms += await read_owner_risks(
                platform,
                self.cluster,
                self.owner,
                reporters=self.reporters,
                moves_from=self.moves_from,
            )
        if self.offered and self.offered.is_final and await self._is_trustee():
            terms.append("As trustee, you certify that the listed GPUs are installed.")
            terms += clusters.GO_LIVE_TERMS
            terms += await shared_gpus.read_risks(platform, self.cluster_id, self.reporters)
        if status is ClusterStatus.PROPOSED and await self._can_pay():
            terms.append(
                f"On opening, you pay {price(self._token_sum_usd6)} for the owner’s shares."
            )
        return terms

    async def _open(self) -> list[NextStep]:
        platform = self._platform
        account = self.run.address
        if await self._status() is not ClusterStatus.PROPOSED:
            return []
        # The dates are chosen once, so that the terms stay the same from step to step.
        cluster = await with_offering(platform, self.cluster, self.owner, self.offered)
        is_registrar = await platform.authority.has_role(roles.REGISTRAR_ROLE, account)

        async def register_or_open() -> Plan:
            assert cluster.owned is not None
            return await creation.create(
                platform,
                account,
                cluster,
                self.owner,
                self.trustee or cluster.owned.trustee,
                deployer=self.run.deployer,
                beyond_income=self.beyond_income,
            )

        def fix_terms() -> Awaitable[Plan]:
            deployer = self.run.deployer
            return creation.finalize(platform, account, self.cluster_id, cluster, deployer=deployer)

        if is_registrar and not (self.offered and self.offered.is_final):
            await self._send(register_or_open)
            self.offered = await find(platform, cluster, self.owner)
        create = f"`rackstream offering create --file {self.file_name}`"
        waiting = await self._admission()
        if self.offered is None or not await self._trustees():
            return [NextStep(REGISTRAR, f"The registrar registers the cluster: {create}"), *waiting]
        if not self.offered.is_final:
            if waiting or account != self.owner:
                text = f"The owner, {self.owner}, repeats its own step, which fixes the terms."
                return waiting or [NextStep(OWNER, text)]
            await self._send(fix_terms)
            self.offered = replace(self.offered, is_final=True)
        if not is_registrar:
            closing = utc((await platform.get(Offering).terms_of(self.cluster_id)).closes_at)
            text = f"The registrar opens the offering before {closing}: {create}"
            return [NextStep(REGISTRAR, text)]
        await self._send(register_or_open)
        return []

    async def _admission(self) -> list[NextStep]:
        """The terms start a clock, so the owner must be able to subscribe before they are fixed."""
        if await self._platform.identity.can_receive(self.owner):
            return []
        text = (
            f"A KYC provider admits the owner: `rackstream investor admit --wallet {self.owner}"
            " --reference REFERENCE --salt SALT --country COUNTRY --class CLASS`. If the platform"
            " takes applications, the owner runs `rackstream investor apply` instead."
        )
        return [NextStep(KYC_PROVIDER, text)]

    async def _subscribe(self) -> NextStep | None:
        platform = self._platform
        assert self.offered is not None
        await require_no_outsider(platform, self.offered)
        offering = await read_offering(platform, self.cluster_id)
        if offering.state is not OfferingState.OPEN:
            return None
        shares = offering.terms.hard_cap_shares
        closing = utc(offering.terms.closes_at)
        cost = price(self._token_sum_usd6)
        if offering.totals.subscribed_shares < shares:
            if not await self._can_pay():
                text = (
                    f"The owner needs {cost} for its shares, and then repeats its own step. Anybody"
                    f" who is admitted can take them first, and the offering fails on {closing}."
                )
                return NextStep(OWNER, text)

            async def subscription() -> Plan:
                plan = await plans.subscribe(
                    platform, self.run.address, self.cluster_id, shares, self.owner, in_all=True
                )
                return Plan(plan.steps)

            await self._send(subscription)
        text = f"The owner has subscribed to all shares. They are issued after {closing}."
        return NextStep(None, f"{text} The trustee then takes the cluster live.")

    async def _go_live(self) -> NextStep | None:
        platform = self._platform
        as_account = platform, self.run.address, self.cluster_id
        if await self._status() >= ClusterStatus.LIVE:
            return None
        state = await platform.get(Offering).state_of(self.cluster_id, block=NEXT_BLOCK)
        if state is OfferingState.ALLOTTING:
            await self._send(lambda: plans.allot(*as_account))
        if not await self._is_trustee():
            command = f"rackstream cluster go-live {self.cluster_id} --certificate DOCUMENT"
            trustees = " or ".join(await self._trustees())
            text = f"Once the GPUs are measured, the trustee, {trustees}, runs `{command}`."
            return NextStep(TRUSTEE, text)
        certificate = self.cluster.typed_spec.gpu_set_root
        await self._send(lambda: clusters.go_live(*as_account, certificate))
        return None

    async def _test(self) -> NextStep | None:
        as_account = self._platform, self.run.address, self.cluster_id

        async def evaluation() -> Plan:
            return replace(await plans.evaluate_test(*as_account), later=())

        if (await read_offering(self._platform, self.cluster_id)).awaits_gpus:
            await self._send(evaluation)
        offering = await read_offering(self._platform, self.cluster_id)
        if offering.releasable_usd6:
            await self._send(lambda: plans.pay_supplier(*as_account, was_due=True))
        if not offering.awaits_gpus:
            return None
        ends = utc(epoch_end(Epoch(offering.test_ends_with)))
        return NextStep(
            None,
            f"The GPUs are tested until {ends}. A keeper records the result once those hours are"
            " final. The owner can then borrow and sell shares.",
        )

    async def _submit_gpus(self) -> None:
        """Give the reporters the list, so that they can compare and measure the GPUs."""
        gpus = self.cluster.gpus
        if self.offered is None or gpus is None or self.run.mode.dry_run:
            return
        urls = self.reporters or await self._platform.reporters.find_urls()
        if not urls or await self._status() >= ClusterStatus.LIVE:
            return
        try:
            gpu_manifests.submit_to_any(urls, GpuSet(self.cluster_id, gpus))
        except (InvalidInput, PeerUnavailable) as error:
            self.run.warn(f"warning: the GPU manifest was not submitted: {error.message}")

    async def _send(self, planner: Callable[[], Awaitable[Plan]]) -> None:
        """Send a planner's steps. One confirmation covers all steps, unless a new risk appears."""

        async def with_terms() -> Plan:
            plan = await planner()
            if self._first_terms and self.run.has_accepted(self._first_terms):
                return replace(plan, terms=risks_in(plan.terms))
            terms = [*plan.terms, *self._later_terms]
            if plan.steps:
                self._first_terms = terms
            return replace(plan, terms=terms)

        await self.run.send(with_terms)

    @property
    def _token_sum_usd6(self) -> int:
        assert self.cluster.owned is not None
        return self.cluster.owned.token_sum_usd6

    async def _can_pay(self) -> bool:
        return await self._platform.stablecoin.balance_of(self.run.address) >= self._token_sum_usd6

    async def _status(self) -> ClusterStatus:
        if self.offered is None:
            return ClusterStatus.PROPOSED
        return (await self._platform.cluster(self.cluster_id)).status

    async def _trustees(self) -> Sequence[Address]:
        return await members_of(self._platform, roles.over(roles.TRUSTEE, self.cluster_id))

    async def _is_trustee(self) -> bool:
        return self.run.address in await self._trustees()
