"""Defines the command `rackstream model`, which registers models and manages their royalties."""

import json
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click

from rackstream.domain.errors import InvalidInput
from rackstream.domain.formatting import price, utc
from rackstream.domain.types import Address, ClusterId
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import (
    InputFile,
    Reference,
    SixDecimals,
    UtcTime,
    Wallet,
    cluster_argument,
)
from rackstream.sell.payments.commands.payments import total

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run

_OWNER: Final = "the model's owner"
_THROUGHPUT = click.IntRange(0, 10**9)
_THROUGHPUT_HELP = "Tokens per busy GPU-second, to compare the prices with the running cost."
_FLEET: Final = click.Path(dir_okay=False, path_type=Path)


class _Royalty(click.IntRange):
    """Basis points, or a percentage with its sign."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        from rackstream.kit.units import PERCENT

        try:
            bps = PERCENT.parse(value, "royalty") if str(value).endswith("%") else value
        except InvalidInput as error:
            self.fail(error.message, param, ctx)
        return super().convert(bps, param, ctx)


model = Noun("model", "Register models, collect their royalties, and sign prices.")

owner_option = click.option("--owner", type=Wallet(), help="The model's owner. Default: you.")
royalty_option = click.option(
    "--royalty",
    type=_Royalty(0, 1_000),
    metavar="BPS",
    help="Part of customers' payments: 3%, or 300 basis points.",
)
pay_to_option = click.option(
    "--pay-to", type=Wallet(), help="The account that receives royalties. Initially the owner."
)
weights_option = click.option(
    "--weights", type=Reference(), default=bytes(32), help="Hash of the model's weights."
)
fleet_option = click.option(
    "--fleet", type=_FLEET, help="A gateway's fleet file, for the statement. Default: print it."
)


@model.reads("view", has_account=True)
@click.argument("name")
@owner_option
async def view(run: Run, name: str, owner: Address | None) -> None:
    """Show a registered model, its royalty and its earnings."""
    from rackstream.sell.payments import messages, reader

    found = await reader.read_model(run.platform, owner or run.address, name)
    royalties = await reader.read_royalties(run.platform, found)
    run.show({"model": found, "royalties": royalties}, *messages.describe_model(found, royalties))


@model.idempotent("register", signer=_OWNER)
@click.argument("name")
@royalty_option
@pay_to_option
@weights_option
async def register(
    run: Run, name: str, royalty: int | None, pay_to: Address | None, weights: bytes
) -> None:
    """Register a model under the name that customers use.

    A cluster pays you the royalty only if its operator names you in `model quote --model-owner`.
    """
    from rackstream.domain.payments.work import model_id_of
    from rackstream.sell.payments.plans import register_model

    await run.send(
        await register_model(run.platform, run.address, name, royalty or 0, pay_to, weights)
    )
    run.say(
        f"model {name} registered; operators name it with --model-owner {run.address}",
        modelId=model_id_of(run.address, name),
    )


@model.idempotent("set-royalty", signer=_OWNER)
@click.argument("name")
@royalty_option
@pay_to_option
async def set_royalty(run: Run, name: str, royalty: int | None, pay_to: Address | None) -> None:
    """Change a model's royalty or its payee.

    A lower royalty takes effect at once, a higher one after seven days.
    """
    from rackstream.sell.payments import messages, plans, reader

    if royalty is None and pay_to is None:
        raise click.UsageError("give --royalty, --pay-to or both")
    await run.send(await plans.set_royalty(run.platform, run.address, name, royalty, pay_to))
    changed = await reader.read_model(run.platform, run.address, name)
    run.say(f"{messages.describe_royalty(changed)}; paid to {changed.pay_to}", model=changed)


@model.idempotent("sign-statement", signer=_OWNER)
@click.argument("name")
@click.argument("statement", metavar="FILE", type=InputFile())
@fleet_option
async def sign_statement(run: Run, name: str, statement: Path, fleet: Path | None) -> None:
    """Sign a statement about a model's licence, training data and evaluations. FILE is JSON."""
    from rackstream.base.files.config import read_json
    from rackstream.domain.payments.model_statement import SignedModelStatement
    from rackstream.sell.fleet import fleet_file
    from rackstream.sell.payments import plans, reader

    content = read_json(statement)
    draft = await plans.draft_statement(run.platform, run.address, name, content)
    domain = reader.statement_domain(run.platform)
    term = f"As the owner of {name!r}, you state: {json.dumps(content, ensure_ascii=False)}"
    signed = SignedModelStatement(draft, run.sign(draft.message(domain).typed_data(), term))
    signed.verify(domain, run.address, draft.weights_hash)
    run.show(signed.to_json())
    if fleet is not None:
        fleet_file.put_statement(fleet, signed)
        run.say(f"statement of {utc(draft.stated_at)} written to {fleet}")
    elif not run.mode.is_json:
        # Bypass `say`, which may alter the text and so break the signature.
        click.echo(json.dumps(signed.to_json(), indent=2, ensure_ascii=False))


@model.idempotent("payout", signer="anybody")
@click.argument("name")
@owner_option
async def payout(run: Run, name: str, owner: Address | None) -> None:
    """Pay a model's payee all royalties that it is owed."""
    from rackstream.sell.payments import plans, reader

    payee = (await reader.read_model(run.platform, owner or run.address, name)).pay_to
    sent = await run.send(await plans.pay_royalties(run.platform, run.address, payee))
    paid = total(run, sent, "RoyaltyPaid")
    run.say(f"{price(paid)} paid to {payee}", amountUsd6=paid, payTo=payee)


@model.idempotent("quote", signer="the cluster's operator")
@cluster_argument
@click.option("--model", "name", required=True, help="The model's name for customers.")
@click.option(
    "--input", "input_", type=SixDecimals(), required=True, help="Dollars per million input tokens."
)
@click.option(
    "--output", type=SixDecimals(), required=True, help="Dollars per million output tokens."
)
@click.option(
    "--input-ceiling", type=SixDecimals(), help="Input price at full load. Default: --input."
)
@click.option(
    "--output-ceiling", type=SixDecimals(), help="Output price at full load. Default: --output."
)
@click.option(
    "--cached-input",
    type=SixDecimals(),
    help="Dollars per million input tokens from the server's cache. Default: as other input.",
)
@click.option(
    "--model-owner",
    type=Wallet(),
    help="Owner of the registered model, who gets its royalty. Default: as in the earlier quote.",
)
@click.option("--no-royalty", is_flag=True, help="Stop paying the earlier quote's model owner.")
@click.option("--input-throughput", type=_THROUGHPUT, help=_THROUGHPUT_HELP)
@click.option("--output-throughput", type=_THROUGHPUT, help=_THROUGHPUT_HELP)
@click.option("--until", type=UtcTime(), required=True, help="Expiry of the quote, in UTC.")
@click.option("--upstream", help="URL of an inference server with the model, to add to the file.")
@click.option(
    "--upstream-model",
    help="The server's own name for the model. Default: its name in the file, or else --model.",
)
@click.option(
    "--slots",
    type=click.IntRange(1, 100_000),
    help="Limit the requests that the server gets at once. Default: its number in the file, or else"
    " the capacity that the gateway finds.",
)
@click.option(
    "--tokenizer",
    help="Tokenizer to verify the server's token counts. Only rackstream-ngram is known.",
)
@click.option(
    "--template-tokens",
    type=click.IntRange(0, 100_000),
    default=0,
    help="Tokens that the server adds to each prompt, such as its own system prompt."
    " `rackstream gateway check` measures them.",
)
@click.option(
    "--uuids",
    help="The server's GPUs, separated by commas or white space. It gets no requests while one of"
    " them is leased.",
)
@click.option(
    "--fleet",
    type=_FLEET,
    required=True,
    help="The gateway's fleet file. Created if it is missing.",
)
async def quote(
    run: Run,
    cluster_id: int,
    name: str,
    input_: int,
    output: int,
    input_ceiling: int | None,
    output_ceiling: int | None,
    cached_input: int | None,
    model_owner: Address | None,
    no_royalty: bool,
    input_throughput: int | None,
    output_throughput: int | None,
    until: int,
    upstream: str | None,
    upstream_model: str | None,
    slots: int | None,
    tokenizer: str | None,
    template_tokens: int,
    uuids: str | None,
    fleet: Path,
) -> None:
    """Sign a cluster's prices for a model and write them to a gateway's fleet file.

    The new prices replace the cluster's earlier prices for this model. --input and --output set the
    base prices. As the load grows, each price rises from its base to its ceiling.
    """
    from rackstream.domain.payments.prices import Price, Quote, SignedQuote
    from rackstream.sell.fleet import fleet_file
    from rackstream.sell.payments import messages, plans, token_costs
    from rackstream.sell.payments.reader import find_model

    gpus = tuple((uuids or "").replace(",", " ").split())
    if gpus and upstream is None:
        raise click.UsageError("--uuids needs --upstream")
    if model_owner and no_royalty:
        raise click.UsageError("give either --model-owner or --no-royalty")
    if model_owner is None and not no_royalty:
        earlier_owner = fleet_file.find_model_owner(fleet, cluster_id, name)
        # The earlier quote may be for another deployment.
        if earlier_owner and await find_model(run.platform, earlier_owner, name):
            model_owner = earlier_owner
    if input_ceiling is None:
        input_ceiling = input_
    if output_ceiling is None:
        output_ceiling = output
    ceiling = Price(input_ceiling, output_ceiling)
    floor = Price(input_, output)
    prices = Quote(
        cluster_id=ClusterId(cluster_id),
        model=name,
        floor=floor,
        ceiling=ceiling,
        valid_from=await plans.quote_start(run.platform),
        valid_until=until,
        model_owner=model_owner,
        cached_input=cached_input,
    )
    message = await plans.quote_message(run.platform, run.address, prices)
    text = messages.describe_quote(prices)
    warnings = await token_costs.cost_warnings(
        run.platform, prices, inputs=input_throughput, outputs=output_throughput
    )
    signature = run.sign(message.typed_data(), f"Sell on {text}.", *warnings)
    signed = SignedQuote(prices, run.address, signature)
    signed.require_signed(message.domain)
    server = None
    if upstream is not None:
        if known := fleet_file.find_server(fleet, upstream):
            upstream_model = upstream_model or known.models.get(name)
        server = fleet_file.Server(
            cluster_id=cluster_id,
            url=upstream,
            slots=slots,
            models={name: upstream_model or name},
            tokenizer=tokenizer,
            gpus=gpus,
            template_tokens=template_tokens,
        )
    fleet_file.put_quote(fleet, signed, server)
    run.show(signed.to_json())
    run.say(text)


@model.command("remove-server")
@click.argument("url")
@click.option("--model", "name", help="Remove only this model from the server.")
@click.option("--fleet", type=_FLEET, required=True, help="The gateway's fleet file.")
def remove_server(url: str, name: str | None, fleet: Path) -> None:
    """Remove a model server from a gateway's fleet file.

    A running gateway sends it no new requests. Answers in progress are finished.
    """
    from rackstream.sell.fleet import fleet_file

    removed = fleet_file.remove_server(fleet, url, name)
    click.echo(f"The server no longer gets requests for {', '.join(removed)}.")
