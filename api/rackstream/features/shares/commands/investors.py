"""Defines `rackstream investor`, which admits wallets so that they can receive shares."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from rackstream.formatting import SECONDS_A_DAY
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import Wallet, option_group

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run
    from rackstream.types import Address

investor = Noun("investor", "Admit wallets as investors, so that they can receive shares.")

_NO_INVESTOR = "--investor-id is required, or --reference and --salt"

attestation_options = option_group(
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
        type=click.IntRange(1, 999),
        required=True,
        help="ISO 3166-1 number, such as 528.",
    ),
    click.option(
        "--class",
        "investor_class",
        type=click.Choice(["retail", "professional", "institution"]),
        required=True,
        help="Class of investor. A share can have a lock-up for each.",
    ),
    click.option(
        "--days",
        type=click.IntRange(1, 3_650),
        default=365,
        show_default=True,
        help="How long the attestation is valid.",
    ),
)


def given_investor_id(
    investor_id: str | None, reference: str | None, salt: str | None
) -> bytes | None:
    """Return the investor id from `--investor-id`, or from `--reference` and `--salt`, or None."""
    from rackstream.domain.signing.codec import parse_hex
    from rackstream.features.shares.contract import investor_id_of

    if investor_id is not None:
        return parse_hex(investor_id, "investor id", 16)
    if reference is not None and not (reference and salt):
        raise click.UsageError(_NO_INVESTOR)
    return investor_id_of(reference, salt) if reference and salt else None


@investor.reads("apply", has_account=True)
@click.option("--test-dollars", is_flag=True, help="Also ask the platform's faucet for dollars.")
async def apply(run: Run, test_dollars: bool) -> None:
    """Apply for admission as an investor. You only sign a message, which costs nothing."""
    from rackstream.chain.networks import where_to_get_coins
    from rackstream.features.shares import applying

    if (page := run.connection.apply_url) is None:
        raise click.UsageError("no page for applying is known: `rackstream profile add --platform`")
    if await run.platform.identity.can_receive(run.address):
        run.say(f"{run.address} is admitted.", state="done")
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
        application = await applying.apply(page, run.signer, "dollars")
        if application.get("state") != "done":
            run.say("Your test dollars are on their way.")
            return
        run.say("You got test dollars.")
        if not await run.platform.client.balance_of(run.address):
            run.warn(f"You have no ETH for gas. {where_to_get_coins(run.platform.chain_id)}")


@investor.sends("admit", signer="a KYC provider")
@click.option("--wallet", type=Wallet(), required=True, help="The investor's wallet.")
@attestation_options
@click.option("--renew", is_flag=True, help="Attest again even if the wallet is admitted.")
async def admit(
    run: Run,
    wallet: Address,
    investor_id: str | None,
    reference: str | None,
    salt: str | None,
    country: int,
    investor_class: str,
    days: int,
    renew: bool,
) -> None:
    """Admit a wallet: confirm which investor owns it, so that it can receive shares."""
    from rackstream.domain.signing.codec import to_hex
    from rackstream.features.shares import contract, messages, plans, reader
    from rackstream.features.shares.contract_holders import admission_warnings

    person = given_investor_id(investor_id, reference, salt)
    if person is None:
        raise click.UsageError(_NO_INVESTOR)
    group = contract.InvestorClass[investor_class.upper()]
    attestation = await reader.new_attestation(
        run.platform, wallet, person, country, group, days * SECONDS_A_DAY
    )
    if not renew and await reader.is_admitted(run.platform, attestation):
        text = f"{wallet} is already admitted as investor {to_hex(person)}; --renew attests again"
        run.say(text, investorId=person)
        return
    warnings = await admission_warnings(run.platform.client, wallet)
    terms = [*messages.attestation_terms(attestation), *warnings]
    await run.send(
        await plans.admit(
            run.platform, run.address, attestation, lambda message: run.sign(message, *terms)
        )
    )
    run.say(
        f"{wallet} is admitted as investor {to_hex(person)} for {days} days",
        investorId=person,
        expiresAt=attestation.expires_at,
    )


@investor.sends("revoke", signer="compliance")
@click.option("--wallet", type=Wallet(), required=True, help="A wallet of the investor.")
@click.option("--only-wallet", is_flag=True, help="Revoke this wallet, not the investor's others.")
async def revoke(run: Run, wallet: Address, only_wallet: bool) -> None:
    """Revoke the admission of all of an investor's wallets.

    The wallets can no longer receive shares, but keep the shares and income that they have. A KYC
    provider can admit them again.
    """
    from rackstream.domain.signing.codec import to_hex
    from rackstream.features.shares import plans, reader

    await run.send(await plans.revoke(run.platform, run.address, wallet, only_wallet=only_wallet))
    person, wallets = await reader.read_investor(run.platform, wallet)
    revoked = (wallet,) if only_wallet else wallets
    run.say("\n".join(revoked), wallets=revoked)
    run.say(f"revoked; they belong to investor {to_hex(person)}", investorId=person)
