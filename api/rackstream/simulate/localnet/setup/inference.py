"""Funds the customers, and signs the operator's prices for the gateway."""

from dataclasses import replace

from rackstream.domain.payments.prices import Price, Quote, SignedQuote
from rackstream.domain.types import YEAR_SECONDS, Address, ClusterId
from rackstream.sell.fleet import fleet_file
from rackstream.sell.payments import plans as payments
from rackstream.sell.payments.reader import find_model
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import (
    CUSTOMER_FUNDS_USD6,
    INFERENCE_FUNDS_USD6,
    MODEL,
    ROYALTY_BPS,
    SLOTS,
)
from rackstream.simulate.localnet.dev_accounts import Account
from rackstream.simulate.localnet.services import GatewayOptions
from rackstream.simulate.localnet.setup.actors import Actors

_OPERATOR = dev_accounts.account(dev_accounts.OPERATOR)
_VALID_SECONDS = 10 * YEAR_SECONDS


async def fund_customers(actors: Actors) -> None:
    """Give customers dollars for leases. Voucher users also get a deposit and a session key."""
    coin = actors.platform.stablecoin
    waterfall = actors.platform.waterfall
    for customer in dev_accounts.CUSTOMERS:
        await actors.fund(customer, CUSTOMER_FUNDS_USD6)
        await actors.chain.call(
            customer.signer, coin, "approve", waterfall.address, CUSTOMER_FUNDS_USD6
        )
    sessions = dev_accounts.session_keys(len(dev_accounts.DEPOSITORS))
    for customer, session in zip(dev_accounts.DEPOSITORS, sessions, strict=True):
        await actors.run(customer, payments.deposit, INFERENCE_FUNDS_USD6)
        await authorise(actors, customer, session, INFERENCE_FUNDS_USD6)


async def authorise(actors: Actors, payer: Account, key: Account, limit_usd6: int) -> None:
    """Authorise a session key of the payer at the gateway, with a limit."""
    until = await actors.chain.now() + _VALID_SECONDS
    gateway = dev_accounts.GATEWAY.address
    await actors.run(payer, payments.authorise, key.address, gateway, limit_usd6, until)


async def sell_toy_model(
    actors: Actors,
    cluster_id: ClusterId,
    price: Price,
    gateway: GatewayOptions,
    operator: Account = _OPERATOR,
) -> None:
    """Register the n-gram model with its royalty, and add it to the gateway's fleet file."""
    owner = dev_accounts.MODEL_OWNER
    if await find_model(actors.platform, owner.address, MODEL) is None:
        await actors.run(owner, payments.register_model, MODEL, ROYALTY_BPS)
    signed = await sign_quote(actors, operator, cluster_id, MODEL, price, owner.address)
    server = fleet_file.Server(cluster_id, gateway.upstream_url, SLOTS, {MODEL: MODEL}, MODEL)
    fleet_file.put_quote(gateway.fleet, signed, server)


async def sign_quote(
    actors: Actors,
    operator: Account,
    cluster_id: ClusterId,
    model: str,
    price: Price,
    owner: Address | None = None,
) -> SignedQuote:
    """Sign a quote whose price does not vary with load, so that each request's cost is known."""
    now = await actors.chain.now()
    quote = Quote(
        cluster_id=cluster_id,
        model=model,
        floor=price,
        ceiling=price,
        valid_from=now,
        valid_until=now + _VALID_SECONDS,
        model_owner=owner,
    )
    return await sign_anew(actors, operator, quote)


async def sign_anew(actors: Actors, operator: Account, quote: Quote) -> SignedQuote:
    """Sign a quote's terms, with dates that make it apply at once."""
    start = await payments.quote_start(actors.platform)
    quote = replace(quote, valid_from=start, valid_until=await actors.chain.now() + _VALID_SECONDS)
    message = await payments.quote_message(actors.platform, operator.address, quote)
    return SignedQuote(quote, operator.address, operator.signer.sign(message.digest))
