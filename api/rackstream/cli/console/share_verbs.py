"""The console's verbs for shares: pledges, freezes, orders, and reasons for refused transfers.

Users write amounts in shares, as a number or as text: 250, 2.5, "2.5".
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path

from rich.console import Console

from rackstream.cli.console.views import read_portfolio
from rackstream.cli.console.wallets import account_of, address_of
from rackstream.domain.amounts import parse_amount
from rackstream.domain.signing.codec import reference_of
from rackstream.errors import InvalidInput
from rackstream.formatting import parse_utc, shares, utc
from rackstream.kit.cli.tables import numbers, table_of
from rackstream.operations import encumbrances, orders
from rackstream.operations.clusters import require_cluster, share_of
from rackstream.operations.command_line import open_record


class ShareVerbs:
    """The verbs. They use the deployment records in one folder and print to one rich console."""

    def __init__(self, directory: Path | str | None, output: Console) -> None:
        self._directory = directory
        self._output = output

    def verbs(self) -> Mapping[str, Callable[..., None]]:
        """The functions by their names in the console."""
        return {
            "pledges": self.pledges,
            "encumber": self.encumber,
            "release": self.release,
            "why_not": self.why_not,
            "freeze": self.freeze,
            "recover": self.recover,
            "orders": self.orders,
            "confirm": self.confirm,
            "execute": self.execute,
        }

    def usages(self) -> list[tuple[str, Callable[..., None]]]:
        """An example of each verb, for `help()`."""
        return [
            ("pledges('0x…')", self.pledges),
            ("encumber(1, '0x…', 250, who='alias')", self.encumber),
            ("release(1, '0x…', who='alias')", self.release),
            ("why_not(1, '0x…', '0x…', 250)", self.why_not),
            ("freeze(1, '0x…', 'case 7', who='alias')", self.freeze),
            ("recover(1, '0x…', '0x…', 'case 7', who='alias')", self.recover),
            ("orders()", self.orders),
            ("confirm(1, who='alias')", self.confirm),
            ("execute(1, who='alias')", self.execute),
        ]

    def pledges(self, who: object = None) -> None:
        """An account's pledged shares: to whom, until when, and who gets their income."""
        owner = address_of(who)
        record = open_record(self._directory)
        table = table_of(f"Pledges of {owner}", "cluster", "to", "until", "income to")
        numbers(table, "shares", "income of")
        for holding in read_portfolio(record, owner):
            share = share_of(record.system(), holding.cluster_id)
            for pledge in encumbrances.pledges_of(share, owner):
                lasting = pledge.expires_at == encumbrances.NEVER
                table.add_row(
                    str(holding.cluster_id),
                    pledge.taker,
                    "released" if lasting else utc(pledge.expires_at),
                    pledge.payee or "the owner",
                    shares(pledge.amount),
                    shares(pledge.assigned),
                )
        if table.row_count:
            self._output.print(table)
        else:
            self._output.print(f"{owner} has pledged no shares.")

    def encumber(
        self,
        cluster_id: int,
        taker: object,
        amount: object,
        who: object = None,
        until: str | None = None,
    ) -> None:
        """Pledge shares of `who` to a module, until a date in UTC (`until`) or its release."""
        owner = account_of(who)
        share = share_of(open_record(self._directory).system(), cluster_id)
        ends = None if until is None else _moment(until)
        pledge = encumbrances.encumber(
            share, address_of(taker), parse_amount(amount, "amount"), ends, owner
        )
        self._output.print(
            f"{shares(pledge.amount)} shares of {owner.address} are pledged to {pledge.taker}."
        )

    def release(
        self, cluster_id: int, owner: object, amount: object = None, who: object = None
    ) -> None:
        """As the taker `who`, release shares that an owner pledged (default: all)."""
        share = share_of(open_record(self._directory).system(), cluster_id)
        wanted = None if amount is None else parse_amount(amount, "amount")
        released = encumbrances.release(share, address_of(owner), wanted, account_of(who))
        self._output.print(f"{shares(released)} shares of {address_of(owner)} released.")

    def why_not(self, cluster_id: int, sender: object, receiver: object, amount: object) -> None:
        """Why shares cannot be transferred from one wallet to another now."""
        system = open_record(self._directory).system()
        require_cluster(system, cluster_id)
        reason = system.desk.whyNot(
            cluster_id, address_of(sender), address_of(receiver), parse_amount(amount, "amount")
        )
        self._output.print(str(reason) or "The transfer is possible.", markup=False)

    def freeze(
        self,
        cluster_id: int,
        holder: object,
        reference: str,
        amount: object = None,
        who: object = None,
    ) -> None:
        """As transfer agent `who`, freeze a holder's shares: `amount`, or all and their income."""
        system = open_record(self._directory).system()
        frozen = orders.WHOLE if amount is None else parse_amount(amount, "amount")
        account = address_of(holder)
        until = orders.freeze(
            system, cluster_id, account, frozen, _reference(reference), account_of(who)
        )
        what = "All shares and income" if amount is None else f"{shares(frozen)} shares"
        self._output.print(
            f"{what} of {account} are frozen until {utc(until)}, or until lifted if the trustee"
            " confirms the freeze."
        )

    def recover(
        self,
        cluster_id: int,
        lost: object,
        replacement: object,
        reference: str,
        who: object = None,
    ) -> None:
        """As transfer agent `who`, propose to move everything from a lost wallet to a new one."""
        order = orders.propose_recovery(
            open_record(self._directory).system(),
            cluster_id,
            address_of(lost),
            address_of(replacement),
            _reference(reference),
            account_of(who),
        )
        self._output.print(orders.describe(order), markup=False)

    def orders(self) -> None:
        """All proposed forced transfers and recoveries, with their state."""
        lines = [
            orders.describe(order)
            for order in orders.read_orders(open_record(self._directory).system())
        ]
        self._output.print("\n".join(lines) or "There are no orders.", markup=False)

    def confirm(self, order_id: int, who: object = None) -> None:
        """As trustee `who`, confirm an order."""
        system = open_record(self._directory).system()
        system.enforcement.confirmOrder(order_id, sender=account_of(who))
        self._output.print(orders.describe(orders.read_order(system, order_id)), markup=False)

    def execute(self, order_id: int, who: object = None) -> None:
        """Execute a confirmed order after its waiting time. Anybody can do this."""
        system = open_record(self._directory).system()
        system.enforcement.executeOrder(order_id, sender=account_of(who))
        self._output.print(orders.describe(orders.read_order(system, order_id)), markup=False)


def _moment(text: str) -> int:
    try:
        return parse_utc(text)
    except ValueError as error:
        raise InvalidInput(
            f"{text!r} is not a date in UTC such as '2030-01-31' or '2030-01-31 12:00': {error}",
            value=text,
        ) from error


def _reference(text: str) -> bytes:
    try:
        return reference_of(text)
    except ValueError as error:
        raise InvalidInput(str(error), value=text) from error
