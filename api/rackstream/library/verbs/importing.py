"""The library's order that imports a cluster's income from a file."""

from collections.abc import Sequence

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import InvalidInput
from rackstream.library import values
from rackstream.library.running.orders import Order
from rackstream.library.running.runner import Runner
from rackstream.library.values import (
    Amount,
    ClusterName,
    Count,
    File,
    each,
    keywords,
    optional,
)
from rackstream.own.income import commands as income_commands


class ImportingVerbs:
    """A part of `PlatformClient`."""

    _runner: Runner

    @keywords()
    def import_income(
        self,
        cluster_id: ClusterName,
        file: File | Sequence[File],
        *,
        expect: Amount | None = None,
        days: Count = 1,
        where: str | Sequence[str] = (),
        income: str | Sequence[str] = (),
        not_income: str | Sequence[str] = (),
        new: str | Sequence[str] = (),
        instalments: bool = False,
        source: str = "",
        separate_income: bool = False,
        other_account: bool = False,
        machine: Count | Sequence[Count] = (),
        sales: bool = False,
        model: str | Sequence[str] = (),
        layout: str = "",
    ) -> Order:
        """Pay a cluster the income in a list of invoices, or in a bank's or a service's export.

        Lines that were paid before are skipped, so the call is safe to repeat. The keywords are the
        flags of `rackstream income import`: for `--sales`, pass `sales=True`.

        Args:
            expect: Send nothing unless these dollars are due. It also confirms a doubtful sum.
            days: The days that a row covers, up to its date, if it states no period.
            where: Keep only the rows with "COLUMN=VALUE", or leave out those with "COLUMN!=VALUE".
            income: Rows of this payer, kind or status are income.
            not_income: Leave out rows that have a cell with this text, or answer no.
            new: Answer yes to the questions about these rows.
            instalments: Add up rows that have the same reference.
            source: The account or book that the file is from. Default: its format or columns.
            separate_income: The file is other money than all other sources list.
            other_account: Import as another account than the cluster's first operator.
            machine: For Vast.ai: the ids of this cluster's machines.
            sales: Read LiteLLM's files, and publish each day's tokens of `model`, or of all.
        """
        paths = each(values.file, "file", file)
        if not paths:
            raise InvalidInput("file needs a value", value=file)
        return self._runner.order(
            income_commands.import_statement,
            cluster_id=self._runner.cluster_id(cluster_id),
            paths=tuple(paths),
            machines=tuple(each(values.count, "machine", machine)),
            days=values.count("days", days, income_commands.ROW_DAYS),
            counted=tuple(each(values.text, "income", income)),
            skipped=tuple(each(values.text, "not_income", not_income)),
            conditions=tuple(each(values.text, "where", where)),
            expect=optional(values.dollars, "expect", expect),
            instalments=values.switch("instalments", instalments),
            new=tuple(each(values.text, "new", new)),
            source=values.text("source", source),
            other_account=values.switch("other_account", other_account),
            sales=values.switch("sales", sales),
            models=tuple(each(values.text, "model", model)),
            separate_income=values.switch("separate_income", separate_income),
            layout=Layout.parse(values.text("layout", layout), "layout"),
        )
