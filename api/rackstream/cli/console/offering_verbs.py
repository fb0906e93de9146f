"""The console's verbs for offerings."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from rich.console import Console

from rackstream.features.clusters.offering_terms import BPS
from rackstream.formatting import percent, price, utc
from rackstream.kit.cli.tables import money, money_in_line, numbers, table_of
from rackstream.operations.command_line import open_record
from rackstream.operations.raising import offering_views
from rackstream.operations.raising.offering_refusals import STATE_WORDS


class OfferingVerbs:
    """See InvestorConsole, which guards them."""

    def __init__(self, directory: Path | str | None, output: Console) -> None:
        self._directory = directory
        self._output = output

    def verbs(self) -> Mapping[str, Callable[..., None]]:
        """The functions by their names in the console."""
        return {"offerings": self.offerings, "offering": self.offering}

    def usages(self) -> Sequence[tuple[str, Callable[..., None]]]:
        """For `help()`."""
        return ("offerings()", self.offerings), ("offering(1)", self.offering)

    def offerings(self) -> None:
        """All shares that are or were offered: price, progress, state."""
        table = table_of("Offerings", "cluster", "share", "state", "closes")
        numbers(table, "price", "subscribed", "of at most", "needed")
        for view in offering_views.read_offerings(open_record(self._directory)):
            table.add_row(
                str(view.cluster_id),
                view.name,
                STATE_WORDS[view.state],
                utc(view.terms.closes_at),
                price(view.terms.price_usd6),
                f"{view.subscribed:,}",
                f"{view.terms.hard_cap:,}",
                f"{view.terms.soft_cap:,}",
            )
        self._output.print(table)
        if not table.row_count:
            self._output.print("No shares are offered. `rackstream run offer` offers a cluster's.")

    def offering(self, cluster_id: int) -> None:
        """One offering: its terms, and where the investors' money is."""
        record = open_record(self._directory)
        view = offering_views.read_offering(record, cluster_id)
        prior_claims = offering_views.read_prior_claims(record, view)
        terms = view.terms
        facts = table_of(f"Offering of cluster {cluster_id}: {view.name}", "property", "value")
        for name, value in (
            ("state", STATE_WORDS[view.state]),
            ("price of a share", money_in_line(terms.price_usd6)),
            ("shares", f"{terms.soft_cap:,} to {terms.hard_cap:,}"),
            ("subscribed", f"{view.subscribed:,} by {view.subscribers:,} investors"),
            ("issued", f"{view.issued:,}"),
            ("subscriptions until", utc(terms.closes_at)),
            ("GPUs accepted by", utc(terms.deliver_by)),
            ("due on order", percent(terms.on_order_bps, BPS)),
            ("payee", terms.payee),
            ("ranks before the holders", "\n".join(prior_claims.describe())),
            ("GPUs accepted", f"{view.accepted_gpus:,} of {view.planned_gpus:,}"),
            ("prospectus (SHA-256)", terms.prospectus.hex()),
            ("Vehicle", view.vehicle),
        ):
            facts.add_row(name, value)
        self._output.print(facts)
        amounts = table_of("Investors' money", "place")
        numbers(amounts, "dollars")
        for name, amount in (
            ("paid in", view.subscribed * terms.price_usd6),
            ("paid to the payee", view.released_usd6),
            ("given back by the payee", view.returned_usd6),
            ("refunded to investors", view.refunded_usd6),
            ("held for the investors", view.escrow_usd6),
        ):
            amounts.add_row(name, money(amount))
        self._output.print(amounts)
