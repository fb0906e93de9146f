"""`rackstream statement`: writes what a holder earned in a period, and where it came from.

The exit status is 0 on success, and 2 for invalid settings or arguments. It is 1 if the chain
cannot be read or the holder is unknown.
"""

import asyncio
import sys
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from rackstream.base.logs import redact_libraries
from rackstream.base.settings import StatementSettings
from rackstream.base.tables.layout import Layout
from rackstream.chain import deployments
from rackstream.chain.batches import BatchingClient
from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.chain.scanning.restart import with_restart
from rackstream.domain.errors import ConfigurationError, InvalidInput, RackstreamError
from rackstream.domain.formatting import cents_down, counted, dollars, mid_sentence
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import Address
from rackstream.invest.portfolios.rate_file import find_rates
from rackstream.invest.statement.all_holders import SUMMARY, Export
from rackstream.invest.statement.files import KINDS, kind_of, write, write_json
from rackstream.invest.statement.income_statement import (
    Amounts,
    IncomeStatement,
    parse_period,
    total_in_cents,
)
from rackstream.invest.statement.reader import StatementReader
from rackstream.kit.cli.accounts import UnknownAccount, find_signer
from rackstream.kit.service.command import load_settings, service_parser
from rackstream.own.shares.names import read_names


def main() -> int:
    redact_libraries()
    parser = service_parser("statement", StatementSettings)
    whose = parser.add_mutually_exclusive_group(required=True)
    whose.add_argument("--holder", help="the account's address or alias")
    whose.add_argument(
        "--all-holders", action="store_true", help="write all statements into the folder --out"
    )
    parser.add_argument(
        "--in-cluster", type=int, metavar="CLUSTER", help="limit --all-holders to this cluster id"
    )
    parser.add_argument(
        "--names", type=Path, metavar="FILE", help="a list with the columns wallet and name"
    )
    parser.add_argument(
        "--names-layout",
        default="",
        metavar="LAYOUT",
        help="how to read --names; see docs/files.md",
    )
    parser.add_argument("--year", type=int, help="calendar year")
    parser.add_argument("--from", dest="first", metavar="DATE", help="first day, instead of --year")
    parser.add_argument("--to", dest="last", metavar="DATE", help="last day, such as 2028-04-05")
    parser.add_argument("--zone", default="UTC", help="time zone of its days, e.g. Europe/Berlin")
    parser.add_argument("--format", choices=KINDS, help="default: xlsx, or the extension of --out")
    parser.add_argument(
        "--out", type=Path, help="file to write (default: in this folder; JSON: standard output)"
    )
    parser.add_argument("--currency", help="also show each amount in EUR, BTC or another currency")
    parser.add_argument(
        "--rates", type=Path, action="append", help="daily rates of the ECB or an exchange"
    )
    parser.add_argument("--layout", default="", help="how to read --rates; see docs/files.md")
    arguments = parser.parse_args()
    if arguments.in_cluster is not None and not arguments.all_holders:
        parser.error("--in-cluster needs --all-holders")
    settings = load_settings(parser, StatementSettings)
    try:
        period = parse_period(arguments.year, arguments.first, arguments.last, arguments.zone)
        out: Path | None = arguments.out
        rates = find_rates(arguments.currency, arguments.rates or (), arguments.layout)
        say = partial(print, file=sys.stderr)
        names = None
        if arguments.names:
            layout = Layout.parse(arguments.names_layout, "--names-layout")
            names = read_names(arguments.names, layout, find=find_signer, say=say)
        if arguments.all_holders:
            export = Export(
                period=period,
                cluster_id=arguments.in_cluster,
                folder=out or Path(f"statements-{period.name.replace(' ', '-')}"),
                kind=arguments.format or "xlsx",
                rates=rates,
                names=names,
                say=say,
            )
            count = asyncio.run(_connected(settings, BatchingClient, export.write))
            print(f"{counted(count, 'statement')} and {SUMMARY} written to {export.folder}")
        else:
            holder = _address_of(arguments.holder)
            kind = arguments.format or ("xlsx" if out is None else kind_of(out))
            reading = _connected(
                settings,
                ChainClient,
                lambda platform: StatementReader(platform).read(holder, period),
            )
            _write(replace(asyncio.run(reading), rates=rates).named(names or {}), kind, out)
    except (RackstreamError, OSError) as error:
        is_usage = isinstance(error, ConfigurationError | InvalidInput)
        print(f"{parser.prog}: {error}", file=sys.stderr)
        return 2 if is_usage else 1
    return 0


def _address_of(holder: str) -> Address:
    if not holder.lower().startswith("0x"):
        with suppress(UnknownAccount):
            return find_signer(holder).address
    return parse_address(holder, "holder")


async def _connected[Result](
    settings: StatementSettings,
    new_client: type[ChainClient],
    work: Callable[[Platform], Awaitable[Result]],
) -> Result:
    deployment = deployments.load(settings.deployments_dir, settings.chain_id)
    say = partial(print, file=sys.stderr)
    client = new_client.for_deployment(deployment, *settings.rpc_urls, say=say)
    try:
        await client.connect()
        return await with_restart(client, partial(work, Platform(client, deployment)))
    finally:
        await client.close()


def _write(statement: IncomeStatement, kind: str, path: Path | None) -> None:
    if kind == "json" and path is None:
        write_json(statement, sys.stdout)
        return
    name = statement.period.file_name(statement.holder, kind)
    files = write(statement, kind, path or Path(name))
    period = statement.period
    days = f"{period.first} to {period.last}"
    if statement.until == statement.block_at:
        days = f"{period.name} until {statement.until:%Y-%m-%d %H:%M %Z}"
    to_stream = f"{cents_down(statement.to_stream_usd6)} still to stream"
    print(f"{days}: {_totals(statement.income, _in_dollars)}, {to_stream}")
    if capital := statement.capital:
        print(f"Not income: {_totals(capital, _in_dollars)}")
    print(f"written to {' and '.join(map(str, files))}")
    if rates := statement.rates:
        converted = _totals(statement.income, lambda _, rows: rates.format(rates.total_down(rows)))
        print(f"In {rates.currency}: {converted}. {statement.rate_note}")


def _totals(totals: Mapping[str, Amounts], show: Callable[[str, Amounts], str]) -> str:
    return ", ".join(f"{show(label, rows)} {mid_sentence(label)}" for label, rows in totals.items())


def _in_dollars(label: str, amounts: Amounts) -> str:
    return dollars(total_in_cents(label, amounts))


if __name__ == "__main__":
    sys.exit(main())
