"""`rackstream client`: commands for customers of a gateway. Settings: RACKSTREAM_CLIENT_…

    chat --gateway URL --limit DOLLARS PROMPT    ask a question and pay by voucher, up to the limit
    session --limit DOLLARS --days N             create a session key and print it as an API key
    deposit DOLLARS [--again]                    add to the balance for inference
    balance [--gateway URL]                      show the balance, or the API key's at a gateway
    spending --gateway URL [--days N]            show the spending by day and model
    statement --gateway URL --month YYYY-MM      print a month's spending as CSV
    receipts --gateway URL                       list the receipts, newest first

Exit status: 0 success, 1 rejected or unreachable, 2 invalid settings or arguments.
"""

import argparse
import asyncio
import secrets
import sys
from collections.abc import Iterable
from decimal import Decimal
from itertools import islice
from typing import Final

from rackstream.base.http.body_limit import BULK_MAX_BYTES
from rackstream.base.http.limited import LimitedClient
from rackstream.base.keys import refuse_well_known
from rackstream.base.logs import redact_libraries
from rackstream.base.settings import ClientSettings, PayerSettings
from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import InferencePayments
from rackstream.chain.record.journal import TransactionJournal
from rackstream.chain.sending.deposits import locked_channels, same_deposit
from rackstream.chain.sending.repeats import SPENDING_SECONDS
from rackstream.chain.signer import use_up_nonces, wait_until_idle
from rackstream.client.chat import Answered, ask
from rackstream.client.client import Balance, Client, offered_terms
from rackstream.client.receipts import OwnReceipt, receipts, spending, statement
from rackstream.client.transport import PayingTransport
from rackstream.client.voucher_channel import Terms, VoucherChannel
from rackstream.client.wallet import Wallet
from rackstream.domain.amounts import parse_amount
from rackstream.domain.errors import (
    ChainStuck,
    ConfigurationError,
    Conflict,
    Malformed,
    RackstreamError,
)
from rackstream.domain.formatting import counted, exact_dollars, short, utc
from rackstream.domain.payments.api_key import ApiKey
from rackstream.domain.payments.spending import DEFAULT_DAYS, Spending
from rackstream.domain.payments.urls import root_url
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import DAY_SECONDS, Address
from rackstream.kit.service.command import load_settings, service_parser

_MAX_USD6: Final = 10**16 - 1


def main(profile_key: bytes | None = None) -> int:
    """Run a command. If the profile's account pays, `profile_key` is its unlocked key."""
    redact_libraries()
    parser = _parser()
    arguments = parser.parse_args()
    known = load_settings(parser, ClientSettings)
    try:
        url = arguments.gateway = arguments.gateway and root_url(arguments.gateway)
        given = {}
        has_own_key = known.api_key is None and (profile_key or known.key or known.keystore)
        is_own_balance = arguments.command == "balance" and has_own_key
        if url and (is_own_balance or arguments.command in ("deposit", "session")):
            given = {"gateway": _account_of(url, known)}
            url = None
        if url and (known.has_only_api_key or arguments.command == "balance"):
            return _run_by_key(arguments, known)
        if url and profile_key and known.gateway is None:
            given = {"gateway": _account_of(url, known)}
        settings = load_settings(parser, PayerSettings, **given)
        terms = Terms.from_record(
            settings.deployments_dir, chain_id=settings.chain_id, gateway=settings.gateway
        )
        if arguments.command == "chat":
            return _chat(arguments, settings, terms)
        if url:
            return _list(arguments, settings, terms, profile_key)
        signer = Signer(profile_key) if profile_key else settings.signer(settings.chain_id)
        refuse_well_known(signer.address, settings.chain_id)
        return asyncio.run(_run_on_chain(arguments, settings, terms, signer))
    except RackstreamError as error:
        print(f"{error.code}: {error.message}", file=sys.stderr)
        return 2 if isinstance(error, ConfigurationError) else 1


def _account_of(gateway_url: str, settings: ClientSettings) -> Address:
    with LimitedClient(
        max_bytes=BULK_MAX_BYTES, base_url=gateway_url, timeout=settings.timeout_s
    ) as http:
        return offered_terms(http).gateway


def _parser() -> argparse.ArgumentParser:
    parser = service_parser("client", ClientSettings)
    commands = parser.add_subparsers(dest="command", required=True)
    chat = commands.add_parser("chat", help="ask a question and pay by voucher, up to a limit")
    chat.add_argument("--gateway", required=True, help="the gateway's URL; found if it is local")
    chat.add_argument("--limit", type=_usd6, required=True, help="spending limit, in dollars")
    chat.add_argument("--model", help="default: the first chat model that the gateway lists")
    chat.add_argument("--max-tokens", type=int, default=256, help="longest answer; default: 256")
    chat.add_argument("prompt", help="the question")
    session = commands.add_parser("session", help="create a session key and print it as an API key")
    session.add_argument(
        "--limit", type=_usd6, required=True, help="the key's spending limit, in dollars"
    )
    session.add_argument("--days", type=int, default=30, help="days until it expires")
    deposit = commands.add_parser("deposit", help="add to the balance for inference")
    deposit.add_argument("amount", type=_usd6, help="dollars")
    deposit.add_argument(
        "--again", action="store_true", help="repeat a deposit that you made in the last five days"
    )
    for command in (session, deposit):
        command.add_argument("--gateway", help="a gateway's URL, to look up its account")
    balance = commands.add_parser("balance", help="show the balance")
    balance.add_argument(
        "--gateway", help="a gateway's URL: also show the API key's limit and expiry"
    )
    sums = commands.add_parser("spending", help="show the spending by day and model")
    sums.add_argument("--gateway", required=True, help="the gateway's URL; found if it is local")
    sums.add_argument("--days", type=int, default=DEFAULT_DAYS, help="days (UTC), including today")
    monthly = commands.add_parser("statement", help="print a month's spending as CSV")
    monthly.add_argument("--gateway", required=True, help="the gateway's URL; found if it is local")
    monthly.add_argument("--month", required=True, metavar="YYYY-MM", help="in UTC")
    own = commands.add_parser("receipts", help="list the receipts, newest first")
    own.add_argument("--gateway", required=True, help="the gateway's URL; found if it is local")
    own.add_argument("--limit", type=int, default=20, help="maximum number of receipts")
    return parser


def _usd6(text: str) -> int:
    try:
        amount = parse_amount(text, "amount")
    except Malformed as error:
        raise argparse.ArgumentTypeError(error.message) from None
    if not 0 < amount <= _MAX_USD6:
        raise argparse.ArgumentTypeError(
            f"amount is {text!r}; it must be from $0.000001 to {exact_dollars(_MAX_USD6)}"
        )
    return amount


def _run_by_key(arguments: argparse.Namespace, settings: ClientSettings) -> int:
    """Run a command with only an API key. The gateway supplies the payment terms."""
    if settings.api_key is None:
        raise ConfigurationError(
            "`balance --gateway` needs an API key: set the environment variable"
            " RACKSTREAM_CLIENT_API_KEY"
        )
    # Only `chat` spends.
    limit_usd6 = arguments.limit if arguments.command == "chat" else 1
    with Client(
        arguments.gateway,
        settings.api_key.get_secret_value(),
        limit_usd=Decimal(limit_usd6).scaleb(-6),
        timeout_s=settings.timeout_s,
    ) as client:
        if arguments.command == "balance":
            return _print_balance(client.balance())
        if arguments.command == "spending":
            return _print_spending(client.spending(arguments.days))
        if arguments.command == "statement":
            print(client.statement(arguments.month), end="")
            return 0
        if arguments.command == "receipts":
            return _print_receipts(islice(client.receipts(), arguments.limit))
        return _print(
            client.ask(arguments.prompt, model=arguments.model, max_tokens=arguments.max_tokens)
        )


def _chat(arguments: argparse.Namespace, settings: PayerSettings, terms: Terms) -> int:
    signer, payer = settings.channel()
    channel = VoucherChannel(terms, signer, payer, limit_usd6=arguments.limit)
    transport = PayingTransport(arguments.gateway, channel)
    with LimitedClient(
        max_bytes=BULK_MAX_BYTES,
        transport=transport,
        base_url=arguments.gateway,
        timeout=settings.timeout_s,
    ) as http:
        return _print(
            ask(http, arguments.prompt, model=arguments.model, max_tokens=arguments.max_tokens)
        )


def _print(answered: Answered) -> int:
    print(answered.text)
    charge = "unknown" if answered.charge_usd6 is None else exact_dollars(answered.charge_usd6)
    print(f"charge {charge}, receipt {answered.receipt_id or 'unknown'}", file=sys.stderr)
    return 0


def _list(
    arguments: argparse.Namespace, settings: PayerSettings, terms: Terms, profile_key: bytes | None
) -> int:
    """List the receipts or the spending of the payer, or of a session key."""
    if profile_key:
        signer = Signer(profile_key)
        payer = signer.address
    else:
        signer, payer = settings.channel()
    with LimitedClient(
        max_bytes=BULK_MAX_BYTES, base_url=arguments.gateway, timeout=settings.timeout_s
    ) as http:
        if arguments.command == "spending":
            return _print_spending(spending(http, terms, signer, payer, arguments.days))
        if arguments.command == "statement":
            print(statement(http, terms, signer, payer, arguments.month), end="")
            return 0
        return _print_receipts(islice(receipts(http, terms, signer, payer), arguments.limit))


def _print_receipts(found: Iterable[OwnReceipt]) -> int:
    total_usd6 = 0
    for own in found:
        receipt = own.receipt
        total_usd6 += receipt.charge_usd6
        print(
            f"{receipt.id.hex()}  {utc(receipt.served_at)}  {exact_dollars(receipt.charge_usd6)}"
            f"  {receipt.input_tokens}+{receipt.output_tokens} tokens  {receipt.model}"
            f"  {'not collected' if own.batch_id is None else f'batch {own.batch_id}'}"
            f"  key {short(receipt.key)}"
        )
    print(f"total {exact_dollars(total_usd6)}", file=sys.stderr)
    return 0


def _print_spending(found: list[Spending]) -> int:
    for row in found:
        print(
            f"{row.day}  {exact_dollars(row.charge_usd6)}  {counted(row.requests, 'request')}"
            f"  {row.input_tokens}+{row.output_tokens} tokens  {row.model}  key {short(row.key)}"
        )
    print(f"total {exact_dollars(sum(row.charge_usd6 for row in found))}", file=sys.stderr)
    return 0


def _print_balance(balance: Balance) -> int:
    print(f"The balance is {exact_dollars(balance.payer_usd6)}.")
    if balance.expires_at:
        print(
            f"The key has spent {exact_dollars(balance.key_spent_usd6)} of its limit of"
            f" {exact_dollars(balance.key_limit_usd6)}, and expires at {utc(balance.expires_at)}."
        )
    if balance.lock_note:
        print(balance.lock_note)
    cause = f": {balance.refusal}" if balance.refusal else ""
    print(f"The key can pay {exact_dollars(balance.available_usd6)} now{cause}.")
    return 0


async def _run_on_chain(
    arguments: argparse.Namespace, settings: PayerSettings, terms: Terms, signer: Signer
) -> int:
    """Run a command that needs the chain and the payer's own key."""
    client = ChainClient(settings.rpc_url, chain_id=settings.chain_id)
    if client.is_public:
        # Not `for_deployment`: its cache would first read the platform's whole history.
        deployment = deployments.load(settings.deployments_dir, settings.chain_id)
        client.journal = TransactionJournal.of(deployment, _warn)
    try:
        await client.connect()
        wallet = Wallet(client, signer, terms)
        if arguments.command == "session":
            await _make_session(arguments, wallet)
            return 0
        payments = InferencePayments(client, terms.payments)
        if arguments.command == "deposit":
            await _deposit(arguments, wallet, payments)
        await _show(wallet, payments)
    finally:
        await client.close()
    return 0


async def _make_session(arguments: argparse.Namespace, wallet: Wallet) -> None:
    """Create, authorise and print a session key. The key is not saved anywhere."""
    secret = secrets.token_bytes(32)
    expires_at = await wallet.now() + arguments.days * DAY_SECONDS
    await wallet.authorise(Signer(secret).address, arguments.limit, expires_at)
    print(ApiKey(wallet.address, secret).text())


async def _deposit(
    arguments: argparse.Namespace, wallet: Wallet, payments: InferencePayments
) -> None:
    """Deposit dollars. Raises Conflict for a repeated deposit, unless `--again` is given."""
    own = wallet.address
    usd6 = arguments.amount
    client = payments.client
    try:
        await client.catch_up()
    except ChainStuck as stuck:
        _warn(f"warning: {stuck.message}")
    await wait_until_idle(client, own, _warn)
    if doubtful := client.journal.doubtful_nonces(own, await client.nonce_of(own)):
        _warn("Earlier transactions may still be mined. Empty ones use up their nonces first.")
        await use_up_nonces(client, wallet.sender, doubtful)
        await wait_until_idle(client, own, _warn)
    nonce = None
    if not arguments.again:
        # Read before the check, so that only one of two runs at once can deposit.
        nonce = await client.nonce_of(own)
        history = same_deposit(payments, own, own, usd6)
        if same := await history(await wallet.now() - SPENDING_SECONDS):
            raise Conflict(f"{same} Add --again to do it once more.")
        client.journal.require_no_repeat(own, [payments.step("depositFor", own, usd6, text="")])
    await wallet.deposit(usd6, nonce=nonce)


def _warn(text: str) -> None:
    print(text, file=sys.stderr)


async def _show(wallet: Wallet, payments: InferencePayments) -> None:
    account = await wallet.account()
    print(f"{wallet.address} has {exact_dollars(account.balance_usd6)} for inference")
    if account.requested_usd6:
        print(f"  {exact_dollars(account.requested_usd6)} of it is about to be withdrawn")
    for channel in await locked_channels(payments, wallet.address, await wallet.now()):
        locked = exact_dollars(channel.locked_usd6)
        print(f"  and {locked} that a gateway has locked until {utc(channel.locked_until)}")
    print(f"  and {exact_dollars(await wallet.dollars())} in its wallet")


if __name__ == "__main__":
    sys.exit(main())
