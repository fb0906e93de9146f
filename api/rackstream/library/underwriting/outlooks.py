"""Defines `rackstream.outlook` and `rackstream.sensitivity`."""

from collections.abc import Iterable
from pathlib import Path

from rackstream.domain.errors import ConfigurationError
from rackstream.invest.outlooks.schemas import outlook_answer
from rackstream.invest.outlooks.sensitivity import Grid, SensitivityRow
from rackstream.invest.outlooks.tables import outlook_parts
from rackstream.library import results, values
from rackstream.library.results import Printout, Rows
from rackstream.library.underwriting.assumptions import as_typed, listed
from rackstream.library.values import Amount, File
from rackstream.own.clusters.deal import file as deal_file


def outlook(
    file: File, *, rent: Amount | Iterable[Amount] | None = None, **assumed: Amount | None
) -> results.Outlook:
    """Compute the expected return of the deal in a cluster file. It needs no chain.

    The keywords and the result are those of `platform.outlook`. A forecast's `fees` also apply to
    your own `rent`. Raises InvalidInput.
    """
    found = deal_file.read(values.file("file", file)).outlook()
    found = found.assuming(**as_typed(rent=rent, **assumed))
    return results.Outlook.read(Printout(outlook_answer(found), outlook_parts(found)))


class Sensitivity(Rows[SensitivityRow]):
    """One row for each pair of a rent and a utilisation. `pandas.DataFrame(rows)` works."""

    def __init__(self, name: str, grid: Grid) -> None:
        super().__init__(SensitivityRow, Printout(grid.rows(), grid.parts()))
        self._name = name
        self._grid = grid

    def plot(self, path: str | Path | None = None) -> None:
        """Draw the holders' return as a heat map, and mark defaults and lenders' losses.

        It is saved as `path`, and shown in a notebook. It needs the extra `plot`.
        """
        try:
            from rackstream.library.underwriting.heat_map import draw
        except ImportError:
            raise ConfigurationError(results.NEEDS_MATPLOTLIB) from None
        draw(self._name, self._grid, path)


def sensitivity(
    file: File,
    *,
    rent: Amount | Iterable[Amount] | None = None,
    utilisation: Amount | Iterable[Amount] | None = None,
    **assumed: Amount | None,
) -> Sensitivity:
    """Compute the deal in a cluster file for each pair of a `rent` and a `utilisation`.

    Rents fall by 10 % a year, unless you give `rent_change`. `price` and `resale` are as in
    `outlook`. The default rents are 60 to 140 % of the forecast. Raises InvalidInput.
    """
    deal = deal_file.read(values.file("file", file))
    if utilisation is None:
        utilisation = assumed.pop("utilization", None)
    grid = Grid.of(
        deal.outlook().assuming(**as_typed(**assumed)),
        [values.number("rent", value) for value in listed(rent)],
        [as_typed(utilisation=value)["utilisation"] for value in listed(utilisation)],
    )
    return Sensitivity(deal.cluster.name, grid)
