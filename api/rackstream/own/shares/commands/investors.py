"""Defines `rackstream investor`, which admits wallets so that they can receive shares."""

from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from rackstream.base.tables.options import layout_option
from rackstream.domain.formatting import counted
from rackstream.domain.terms import grave_risk
from rackstream.domain.types import DAY_SECONDS
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import Country, InputFile, Wallet, option_group

if TYPE_CHECKING:
    from rackstream.base.tables.layout import Layout
    from rackstream.chain.plan import Plan
    from rackstream.chain.views import Attestation
    from rackstream.domain.types import Address
    from rackstream.kit.cli.run import Run
    from rackstream.own.shares.admission_list import Policy

investor = Noun("investor", "Admit wallets as investors, so that they can receive shares.")

CLASSES = ("retail", "professional", "institution")
DAYS = (1, 3_650)
DEFAULT_DAYS = 365

_NO_INVESTOR = "identify the investor with --investor-id, or with both --reference and --salt"


def attestation_options[Function: Callable[..., Any]](
    *, required: bool
) -> Callable[[Function], Function]:
    """Create the options that describe an investor. `required` applies to country and class."""
    return option_group(
        click.option(
            "--investor-id",
            metavar="HEX",
            help="The investor's id, 16 bytes. Or use --reference and --salt.",
        ),
        click.option(
            "--reference", help="The provider's reference for the investor; hashed with --salt."
        ),
        click.option(
            "--salt",
            help="The provider's secret. The same salt and reference give the same investor id.",
        ),
        click.option(
            "--country",
            type=Country(),
            required=required,
            help="ISO 3166-1 code or English name, such as 528, NL or Netherlands.",
        ),
        click.option(
            "--class",
            "investor_class",
            type=click.Choice(CLASSES),
            required=required,
            help="Class of investor. A share can have a lock-up for each.",
        ),
        click.option(
            "--days",
            type=click.IntRange(*DAYS),
            default=DEFAULT_DAYS,
            show_default=True,
            help="How long the attestation is valid.",
        ),
    )


def given_investor_id(
    investor_id: str | None, reference: str | None, salt: str | None
) -> bytes | None:
    """Return the investor id from `--investor-id`, or from `--reference` and `--salt`, or None."""
    from rackstream.domain.signing.codec import parse_hex
    from rackstream.own.shares.contract import investor_id_of

    if investor_id is not None:
        return parse_hex(investor_id, "investor id", 16)
    if reference is not None and not (reference and salt):
        raise click.UsageError(_NO_INVESTOR)
    return investor_id_of(reference, salt) if reference and salt else None


allow_contract_option = click.option(
    "--allow-contract",
    is_flag=True,
    help="Also admit a contract that is no wallet, such as a pool. It can lose its holders' money.",
)


@investor.reads("apply", has_account=True)
@click.option("--test-dollars", is_flag=True, help="Also ask the platform's faucet for dollars.")
@click.option("--renew", is_flag=True, help="Apply even if your admission has not ended yet.")
async def apply(run: Run, test_dollars: bool, renew: bool) -> None:
    """Apply for admission as an investor. You only sign a message, which costs nothing."""
    from rackstream.chain.networks import where_to_get_coins
    from rackstream.own.shares import applying

    page = await applying.find_page(run.platform, run.connection)
    if not renew and await run.platform.identity.can_receive(run.address):
        run.say(f"{run.address} is admitted.", state="done")
    elif page is None:
        raise click.ClickException(await applying.ask_provider(run.platform, run.address))
    else:
        application = await applying.apply(page, run.signer, "admission")
        state = application.get("state")
        code = application.get("code")
        check_url = application.get("checkUrl")
        text = f"The application {code} is {state}."
        if state == "done":
            text = f"{run.address} is admitted."
        elif state == "pending" and check_url:
            text += f" Have your identity checked at {check_url}"
        elif state == "pending":
            text += " Give the KYC provider its code."
        run.say(text.strip(), state=state, code=code)
    if test_dollars:
        if page is None:
            raise click.UsageError("no faucet is known: ask the platform for test dollars")
        application = await applying.apply(page, run.signer, "dollars")
        if application.get("state") != "done":
            run.say("Your test dollars are on their way.")
            return
        run.say("You got test dollars.")
        if not await run.platform.client.balance_of(run.address):
            run.warn(f"You have no ETH for gas. {where_to_get_coins(run.platform.chain_id)}")


@investor.idempotent("admit", signer="a KYC provider")
@click.option("--wallet", type=Wallet(), help="The investor's wallet. Needs --country and --class.")
@attestation_options(required=False)
@click.option("--renew", is_flag=True, help="Attest again even if the wallet is admitted.")
@allow_contract_option
@click.option(
    "--csv",
    "path",
    type=InputFile(),
    help="A list instead, CSV or .xlsx, with the columns wallet, reference, country and class.",
)
@layout_option("wallet=NAME,reference=NAME")
async def admit(
    run: Run,
    wallet: Address | None,
    investor_id: str | None,
    reference: str | None,
    salt: str | None,
    country: int | None,
    investor_class: str | None,
    days: int,
    renew: bool,
    allow_contract: bool,
    path: Path | None,
    layout: Layout,
) -> None:
    """Admit a wallet, or a list of them: confirm who owns it, so that it can receive shares.

    A list also renews expired admissions, or all of them with --renew. It skips revoked investors
    and wallets. For a renewal, the column wallet is enough.
    """
    from rackstream.own.shares.admission_list import Policy
    from rackstream.own.shares.contract import InvestorClass

    group = InvestorClass[investor_class.upper()] if investor_class else None
    policy = Policy(
        days=days,
        renew=renew,
        country=country,
        investor_class=group,
        allows_contracts=allow_contract,
    )
    if path is not None:
        if wallet or investor_id or reference:
            raise click.UsageError(
                "--csv cannot be used with --wallet, --investor-id or --reference"
            )
        await _admit_list(run, path, layout, salt=salt, policy=policy)
    elif wallet is None:
        raise click.UsageError("either --wallet or --csv is required")
    elif (person := given_investor_id(investor_id, reference, salt)) is None:
        raise click.UsageError(_NO_INVESTOR)
    else:
        await _admit_one(run, wallet, person, policy=policy)


async def _admit_one(run: Run, wallet: Address, person: bytes, *, policy: Policy) -> None:
    from rackstream.domain.signing.codec import to_hex
    from rackstream.own.shares import messages, reader
    from rackstream.own.shares.admissions import read_standings
    from rackstream.own.shares.contract_holders import NotAWallet, contract_risk

    if policy.country is None or policy.investor_class is None:
        raise click.UsageError("--wallet needs both --country and --class")
    days = policy.days
    attestation = await reader.new_attestation(
        run.platform, wallet, person, policy.country, policy.investor_class, days * DAY_SECONDS
    )
    if not policy.renew and await reader.is_admitted(run.platform, attestation):
        text = f"{wallet} is already admitted as investor {to_hex(person)}; --renew attests again"
        run.say(text, investorId=person)
        return
    standings = await read_standings(
        run.platform, {wallet: person}, await run.platform.client.block()
    )
    warnings: list[str] = []
    if risk := await contract_risk(run.platform.client, wallet):
        if not standings[wallet].known and not policy.allows_contracts:
            raise NotAWallet(wallet, risk)
        warnings.append(risk)
    if known := standings[wallet].known:
        warnings += messages.describe_change(known, attestation)
    if standings[wallet].is_revoked:
        warnings.append(
            grave_risk(
                f"compliance has revoked {wallet} or its investor. This admission overrides"
                " the revocation."
            )
        )
    terms = [*messages.attestation_terms(attestation), *warnings]
    await run.send(
        await _plan_admission(run, attestation, terms, f"Admit {wallet} as an investor.")
    )
    run.say(
        f"{wallet} is admitted as investor {to_hex(person)} for {counted(days, 'day')}",
        investorId=person,
        expiresAt=attestation.expires_at,
    )


async def _plan_admission(
    run: Run, attestation: Attestation, terms: Sequence[str], text: str
) -> Plan:
    """Check an attestation, have `terms` confirmed, and only then sign it."""
    from rackstream.chain.plan import Step
    from rackstream.own.shares import plans

    unsigned = Step(run.platform.identity.address, b"", text)
    return await plans.admit(
        run.platform,
        run.address,
        attestation,
        lambda message: run.sign(message, *terms),
        before_signing=partial(run.before_signing, unsigned, terms),
    )


async def _admit_list(
    run: Run, path: Path, layout: Layout, *, salt: str | None, policy: Policy
) -> None:
    from rackstream.base.tables.questions import Answers, TableUnclear
    from rackstream.chain.plan import Plan
    from rackstream.kit import multicall
    from rackstream.own.shares.admission_list import read_applicants, review_list
    from rackstream.own.shares.admissions import signed_calls
    from rackstream.own.shares.wallet_lists import BadRows

    platform = run.platform
    answers = Answers(layout, can_ask=run.can_ask)
    read = partial(read_applicants, path, salt=salt, find=run.connection.find_signer)
    while True:
        bad = BadRows()
        try:
            applicants, notes, list_terms = read(answers.layout, bad=bad)
            # Only the registry shows which columns a list needs, so questions wait for it.
            review = await review_list(platform, applicants, policy, bad)
            break
        except TableUnclear as unclear:
            answers.ask(unclear)
    answers.show_option()
    for note in notes:
        run.warn(note)
    for revoked in review.revoked:
        run.warn(f"Skipped row {revoked.row}: {revoked.wallet} or its investor was revoked.")
    run.report(unchanged=review.unchanged, revoked=[each.wallet for each in review.revoked])
    others = f"{len(review.unchanged):,} already admitted, {len(review.revoked):,} revoked"
    wanted = review.attestations
    if not wanted:
        run.say(f"nobody to admit: {others}", admitted=[])
        return
    # The first admission checks the provider and its signature, and asks for confirmation.
    terms = [*review.terms(), *list_terms]
    await _plan_admission(run, wanted[0], terms, f"Admit {counted(len(wanted), 'wallet')}.")
    calls = signed_calls(
        platform, run.signer, wanted, run.progress("Admissions signed", len(wanted))
    )
    steps = await multicall.bundled(platform, calls, "admission")
    sent = await multicall.send_all(run, Plan(steps, is_independent=True))
    admitted = {
        event.fields["wallet"] for event in sent.events(platform.identity, "WalletAttested")
    }
    days = counted(policy.days, "day")
    text = f"admitted {counted(len(admitted), 'wallet')} for {days}; skipped {others}"
    run.say(text, admitted=sorted(admitted))
    missing = [
        call for each, call in zip(wanted, calls, strict=True) if each.wallet not in admitted
    ]
    await multicall.require_done(run, missing, sent)


@investor.idempotent("revoke", signer="compliance")
@click.option("--wallet", type=Wallet(), required=True, help="A wallet of the investor.")
@click.option("--only-wallet", is_flag=True, help="Revoke this wallet, not the investor's others.")
async def revoke(run: Run, wallet: Address, only_wallet: bool) -> None:
    """Revoke the admission of all of an investor's wallets.

    The wallets can no longer receive shares, but keep the shares and income that they have. A KYC
    provider can admit them again.
    """
    from rackstream.domain.signing.codec import to_hex
    from rackstream.own.shares import plans, reader

    await run.send(await plans.revoke(run.platform, run.address, wallet, only_wallet=only_wallet))
    person, wallets = await reader.read_investor(run.platform, wallet)
    revoked = (wallet,) if only_wallet else wallets
    run.say("\n".join(revoked), wallets=revoked)
    run.say(f"revoked; they belong to investor {to_hex(person)}", investorId=person)
