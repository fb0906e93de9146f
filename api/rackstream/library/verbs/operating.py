"""The library's orders that create a cluster, lease out its GPUs, and handle its income."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from functools import partial
from typing import Any, Literal

from rackstream.base.files.config import check_keys
from rackstream.chain.platform import InsufficientFunds
from rackstream.chain.views import IncomeKind
from rackstream.domain.errors import Duplicated, InvalidInput, Malformed, Oversized
from rackstream.domain.types import Address
from rackstream.finance.loans.commands import consents, loans
from rackstream.invest.holders import commands as holder_commands
from rackstream.kit.cli.nouns import Verb
from rackstream.kit.cli.options import LOAN_RANKS
from rackstream.kit.cli.run import Run
from rackstream.library import values
from rackstream.library.creation import direct, financed, owned
from rackstream.library.creation.deal_input import deal_terms, forecast_section
from rackstream.library.creation.draft import MAX_NUMBERED_GPUS, ClusterDraft
from rackstream.library.creation.file_deal import file_deal
from rackstream.library.running.orders import Order
from rackstream.library.running.runner import Runner
from rackstream.library.shortcuts.accounts import find_minter
from rackstream.library.values import (
    AccountName,
    Amount,
    ClusterName,
    Count,
    File,
    LeaseName,
    Time,
    each,
    keywords,
    optional,
)
from rackstream.own.clusters.cluster_file import KEYS
from rackstream.own.income import commands as income
from rackstream.own.income.plans.waterfall import plan_payment
from rackstream.own.income.purpose import Purpose
from rackstream.own.platform.plans import mint
from rackstream.own.shares.wallet_lists import MAX_ROWS
from rackstream.sell.leases import commands as leases


class OperatingVerbs:
    """A part of `PlatformClient`."""

    _runner: Runner

    @keywords()
    def create_cluster(
        self,
        name: str | None = None,
        symbol: str | None = None,
        *,
        gpus: int | Sequence[str] | None = None,
        model: str | None = None,
        holders: Mapping[Any, Amount] | None = None,
        file: File | None = None,
        spec: Mapping[str, Amount] | None = None,
        issuer: AccountName | None = None,
        operator: AccountName | None = None,
        agent: AccountName | None = None,
        reporter: str | None = None,
        share_price: Amount | None = None,
        loans: Sequence[Mapping[str, Any]] | None = None,
        forecast: Amount | Mapping[str, Amount] | None = None,
        lenders: AccountName | Sequence[AccountName] | None = None,
    ) -> Order:
        """Register a cluster, issue its shares to `holders`, and take it live.

        The call is safe to repeat. It raises OtherPartyNeeded if the registrar or a KYC provider
        must act first.

        Args:
            gpus: The GPUs' names, or their number. Numbered GPUs are named `SYMBOL-0`, `SYMBOL-1`…
            model: Such as "H100". It chooses the default power, costs and price.
            holders: Each account's number of shares. Default: the issuer gets all.
            file: A cluster's file. The other arguments override it. On a local chain, its offering
                and loans are carried out, and test accounts play the parties that you leave out.
                With the section `[owned]`, it finances GPUs that you already run, on any chain.
            spec: Keys of a cluster's file, such as `{"tariff": "$0.08/kWh"}`.
            issuer: Default: your account.
            operator: It is paid the running costs. Default: the issuer.
            agent: It signs the GPUs' samples. Default on a local chain: that of `report_hour`.
            reporter: The URL of a reporter, which gets the list of GPUs. Default: the local one.
            share_price: On a local chain, sell the shares to `holders` at this price, through an
                offering. The hardware then costs what shares and loans have raised.
            loans: Up to four, the most senior first. Each has a `lender`, `dollars`, an annual
                `rate` such as "11%", and its term in `months` of 30 days. With `"repayment":
                "equal"`, it repays equal parts of the principal.
            forecast: For the offering to publish, such as `{"rent": 2.40, "utilisation": 0.9}`.
            lenders: The accounts that lend the loans of a file, the most senior first.
        """
        looks_like_file = str(name).endswith((".toml", ".json"))
        if looks_like_file and symbol is None and file is None:
            file = name
            name = None
        allocations = _allocations(holders)
        deal = None
        if share_price is not None:
            deal = deal_terms(allocations, share_price, () if loans is None else loans)
        draft = ClusterDraft(
            file=optional(values.file, "file", file),
            name=optional(values.text, "name", name),
            symbol=optional(values.text, "symbol", symbol),
            gpus=_gpus(gpus),
            model=optional(values.text, "model", model),
            spec=_spec(spec),
            holders=allocations,
            agent=optional(values.address, "agent", agent),
            deal=deal,
            forecast=optional(forecast_section, "forecast", forecast),
        )
        if deal is None and draft.file is not None:
            named = values.each(values.address, "lenders", lenders)
            content = draft.read()
            if content.cluster.owned:
                if holders or operator:
                    raise InvalidInput(
                        "the file has the section [owned], so its issuer gets all shares and"
                        " operates the GPUs: leave out holders and operator"
                    )
                return self._runner.creation_order(
                    owned.create,
                    draft,
                    issuer=optional(values.address, "issuer", issuer),
                    lenders=named,
                    reporter=optional(values.text, "reporter", reporter),
                )
            draft = replace(draft, deal=file_deal(content, allocations, named))
        elif lenders is not None:
            raise InvalidInput("the argument lenders is for the loans of a file: leave it out")
        if (deal is None and loans is not None) or (draft.deal is None and forecast is not None):
            raise InvalidInput(
                "the arguments loans and forecast need an offering: add share_price, such as 100"
            )
        return self._runner.creation_order(
            financed.create if draft.deal else direct.create,
            draft,
            issuer=optional(values.address, "issuer", issuer),
            operator=optional(values.address, "operator", operator),
            reporter=optional(values.text, "reporter", reporter),
        )

    @keywords()
    def propose_loan(
        self,
        cluster_id: ClusterName,
        principal: Amount,
        *,
        rate_bps: Count,
        periods: Count,
        lend_until: Time,
        loan: Count | None = None,
        repayment: Literal["level", "equal", "end"] = "level",
        grace_days: Count = loans.GRACE_DAYS[0],
        without_refinancing: bool = False,
        beyond_income: bool = False,
    ) -> Order:
        """Propose a loan's terms, as `rackstream loan propose` does. The supplier gets the money.

        Sponsor and trustee must both agree: pass the outcome's `callId` to `approve_change`.
        """
        return self._runner.order(
            loans.propose,
            cluster_id=self._runner.cluster_id(cluster_id),
            rank=optional(values.count, "loan", loan, LOAN_RANKS),
            principal=values.dollars("principal", principal),
            rate_bps=values.count("rate_bps", rate_bps, loans.RATES_BPS),
            periods=values.count("periods", periods, loans.PERIODS),
            repayment=values.choice("repayment", repayment, loans.REPAYMENTS),
            lend_until=values.time("lend_until", lend_until),
            grace_days=values.count("grace_days", grace_days, loans.GRACE_DAYS),
            payee=None,
            before_acceptance=False,
            outside_agent=False,
            without_refinancing=values.switch("without_refinancing", without_refinancing),
            beyond_income=values.switch("beyond_income", beyond_income),
        )

    @keywords()
    def repay_loan(
        self,
        cluster_id: ClusterName,
        dollars: Amount | None = None,
        *,
        total: Amount | None = None,
        loan: Count | None = None,
        again: bool = False,
    ) -> Order:
        """Repay a cluster's loan early, with your own money or an insurer's.

        The loan takes no more than is owed. If the cluster has several, pass its rank as `loan`.
        `total` instead of `dollars` includes what you repaid before, so the call is safe to repeat.
        """
        return self._runner.order(
            loans.repay,
            cluster_id=self._runner.cluster_id(cluster_id),
            rank=optional(values.count, "loan", loan, LOAN_RANKS),
            amount=optional(values.dollars, "dollars", dollars),
            total=optional(values.dollars, "total", total),
            again=values.switch("again", again),
        )

    @keywords()
    def approve_change(self, cluster_id: ClusterName, call_id: str) -> Order:
        """Agree to a pending change, such as a loan, as its sponsor, trustee or lenders' agent."""
        call = values.identifier("call_id", call_id)
        return self._runner.order(consents.approve, self._runner.cluster_id(cluster_id), call)

    @keywords()
    def execute_change(self, cluster_id: ClusterName, call_id: str) -> Order:
        """Execute a pending change, once everybody who must agree has agreed."""
        call = values.identifier("call_id", call_id)
        return self._runner.order(consents.execute, self._runner.cluster_id(cluster_id), call)

    @keywords()
    def pay(
        self,
        cluster_id: ClusterName,
        dollars: Amount,
        *,
        ref: str = "",
        kind: Literal["inference", "lease", "forward", "other"] = "other",
        first_day: Time | None = None,
        last_day: Time | None = None,
        model: str | None = None,
        input_tokens: Count | None = None,
        output_tokens: Count | None = None,
        requests: Count | None = None,
        one_off: bool = False,
        again: bool = False,
    ) -> Order:
        """Pay income to a cluster, as a customer.

        The holders' part streams for the days that the payment is for. Without days, it streams for
        the cluster's age, at most 31 days. A payment for one day waits for `distribute`.

        With `ref`, such as an invoice's number, your account pays only once, however often you call
        this. The reference becomes public. On a local chain, missing test dollars are minted.

        Args:
            first_day: The first day that the payment is for, in UTC.
            last_day: The last such day. One date alone means that day.
            model: For inference sold by invoice. It becomes public, with the tokens and requests.
                `sales` shows them if your account has a role in the cluster, such as operator.
            one_off: Mark it as income that will not recur, such as insurance. Estimates leave it
                out. If the cluster has debt, use `repay_loan` first.
            again: Repeat the amount of a recent payment. Not needed with local test dollars.
        """
        purpose = Purpose(
            first_day=optional(values.time, "first_day", first_day),
            last_day=optional(values.time, "last_day", last_day),
            model=optional(values.text, "model", model),
            input_tokens=optional(values.count, "input_tokens", input_tokens),
            output_tokens=optional(values.count, "output_tokens", output_tokens),
            requests=optional(values.count, "requests", requests),
            one_off=values.switch("one_off", one_off),
        )
        return self._runner.order(
            _pay,
            cluster_id=self._runner.cluster_id(cluster_id),
            usd6=values.dollars("dollars", dollars),
            kind=values.choice("kind", kind, [known.name.lower() for known in IncomeKind]),
            reference=values.reference("ref", ref),
            purpose=purpose,
            again=values.switch("again", again),
        )

    @keywords()
    def offer_gpus(
        self,
        cluster_id: ClusterName,
        gpus: Count,
        hours: Count,
        price: Amount,
        *,
        start: Time | None = None,
        min_hours: Count = 1,
        end_fee: float | str = 0,
        lessee: AccountName | None = None,
        terms: File | None = None,
        expires: Time | None = None,
        again: bool = False,
    ) -> Order:
        """Offer GPUs for rent, at `price` dollars per GPU-hour.

        Leaving early costs `end_fee` of the remaining rent: 0.1 or "10%". The offer `expires` in a
        day by default.
        """
        return self._runner.order(
            leases.offer,
            cluster_id=self._runner.cluster_id(cluster_id),
            gpus=values.count("gpus", gpus, leases.GPU_COUNTS),
            price=values.dollars("price", price),
            hours=values.count("hours", hours, leases.LEASE_HOURS),
            start=optional(values.time, "start", start),
            min_hours=values.count("min_hours", min_hours, leases.LEASE_HOURS),
            end_fee=values.bps("end_fee", end_fee) * leases.MILLIONTHS_A_BPS,
            lessee=optional(values.address, "lessee", lessee),
            terms=optional(values.file, "terms", terms),
            expires=optional(values.time, "expires", expires),
            again=values.switch("again", again),
        )

    @keywords()
    def assign_gpus(
        self,
        lease: LeaseName,
        host: str | None = None,
        *,
        uuids: str | Sequence[str] = (),
        manifest: File | None = None,
        reporter: str | Sequence[str] = (),
    ) -> Order:
        """Assign GPUs to a lease: by default free, healthy ones.

        The lessee logs in at `host`, which a renewal keeps. Except on a local platform, this needs
        a `reporter` or a `manifest`.
        """
        return self._runner.order(
            leases.assign,
            lease_id=values.lease_id(lease),
            uuids=",".join(values.each(values.text, "uuids", uuids)) or None,
            host=optional(values.text, "host", host),
            manifest=optional(values.file, "manifest", manifest),
            reporter=tuple(values.each(values.text, "reporter", reporter)),
        )

    @keywords()
    def distribute(self, cluster_id: ClusterName) -> Order:
        """Split a cluster's income between operator, lenders, reserve and holders.

        Prepaid revenue that is due is released first. The holders' part then streams to them by the
        second, for about a day.
        """
        return self._runner.order(income.distribute, self._runner.caught_up(cluster_id))

    @keywords()
    def withdraw_costs(self, cluster_id: ClusterName, *, payee: AccountName | None = None) -> Order:
        """As the operator, withdraw the running costs that the cluster's income has covered.

        Only final hours are paid. The money goes to you, unless you name a `payee`.
        """
        receiver = optional(values.address, "payee", payee)
        return self._runner.order(
            income.withdraw_costs, self._runner.caught_up(cluster_id), payee=receiver
        )

    @keywords()
    def pay_holders(self, cluster_id: ClusterName, *, min_dollars: Amount = 1) -> Order:
        """Send all holders their unclaimed income and sale proceeds. You pay only the gas.

        It skips amounts below `min_dollars`, and wallets that are unsafe to pay. The outcome's
        `details` list the `payments` and the `skipped` wallets. The call is safe to repeat.
        """
        return self._runner.order(
            holder_commands.pay_holders,
            self._runner.cluster_id(cluster_id),
            min_usd6=values.dollars("min_dollars", min_dollars),
        )


async def _mint_and_pay(
    run: Run, cluster_id: int, usd6: int, kind: str, reference: bytes, purpose: Purpose, again: bool
) -> None:
    """Run `income pay`. If the payer lacks test dollars, mint them, and run it again."""
    platform = run.platform
    minter = await find_minter(platform)
    # A simulation often pays the same test dollars day after day.
    again = again or minter is not None
    pay = partial(
        income.pay.action, run, cluster_id, usd6, kind, reference, again, **asdict(purpose)
    )
    try:
        await pay()
        return
    except InsufficientFunds:
        missing = usd6 - await platform.stablecoin.balance_of(run.address)
        if minter is None or missing <= 0:
            raise
    # The order shows the payment's terms before anything is minted.
    payment = await plan_payment(
        platform,
        run.address,
        cluster_id,
        usd6=usd6,
        reference=reference,
        kind=IncomeKind[kind.upper()],
        days=purpose.days(),
        note=purpose.note(),
        is_one_off=purpose.one_off,
        with_approvals=False,
    )
    minting = await mint(platform, minter=minter.address, wallet=run.address, usd6=missing)
    later = [step.text for step in payment.steps]
    await run.send(replace(minting, terms=payment.terms, later=later), signer=minter)
    await pay()


_pay = Verb("pay", _mint_and_pay, income.pay.needs)


def _entries(name: str, given: Any, example: str) -> list[tuple[Any, Any]]:
    """List the entries of a dictionary or of a pandas Series. None has no entries."""
    if given is None:
        return []
    if not hasattr(given, "items"):
        raise Malformed(name, given, f"a dictionary such as {example}")
    return list(given.items())


def _spec(spec: object) -> dict[str, str]:
    entries = dict(_entries("spec", spec, "{'tariff': '$0.08/kWh'}"))
    check_keys(map(str, entries), KEYS, "spec")
    return {key: values.number(key, value) for key, value in entries.items()}


def _gpus(gpus: object) -> int | list[str] | None:
    if isinstance(gpus, list | tuple):
        return each(values.text, "gpus", gpus)
    try:
        return optional(values.count, "gpus", gpus, (1, MAX_NUMBERED_GPUS))
    except InvalidInput as error:
        if isinstance(error.value, int) and error.value > MAX_NUMBERED_GPUS:
            error.reword(f"{error.message}. To model a larger cluster, use `rackstream scenario`")
        raise


def _allocations(holders: object) -> dict[Address, int]:
    entries = _entries("holders", holders, "{'TEST::1': 600, 'TEST::2': 400}, in shares")
    if len(entries) > MAX_ROWS:
        raise Oversized("holders", len(entries), MAX_ROWS)
    allocations: dict[Address, int] = {}
    for holder, amount in entries:
        wallet = values.address("holder", holder)
        if wallet in allocations:
            raise Duplicated("the holder", wallet)
        allocations[wallet] = values.shares("shares", amount)
        if not allocations[wallet]:
            raise InvalidInput(f"the holder {wallet} gets 0 shares: leave it out", value=wallet)
    return allocations
