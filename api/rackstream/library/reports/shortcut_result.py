"""The base of the results of shortcuts, which act at once."""

from typing import NoReturn

from rackstream.base.schemas import Row
from rackstream.library.results import Printed


class ShortcutResult(Printed, Row):
    """A result that prints as its `printout`."""

    @property
    def send(self) -> NoReturn:
        raise AttributeError(
            "this action has already happened, and its result is not an order: leave out .send()"
        )
