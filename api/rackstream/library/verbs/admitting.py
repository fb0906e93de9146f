"""The library's order that admits investors."""

from typing import Literal

from rackstream.base.tables.layout import Layout
from rackstream.library import values
from rackstream.library.running.orders import Order
from rackstream.library.running.runner import Runner
from rackstream.library.values import (
    AccountName,
    Count,
    File,
    keywords,
    optional,
)
from rackstream.own.shares.commands import investors


class AdmittingVerbs:
    """A part of `PlatformClient`."""

    _runner: Runner

    @keywords()
    def admit(
        self,
        file: File | None = None,
        *,
        wallet: AccountName | None = None,
        salt: str | None = None,
        reference: str | None = None,
        investor_id: str | None = None,
        country: str | int | None = None,
        investor_class: Literal["retail", "professional", "institution"] | None = None,
        days: Count = investors.DEFAULT_DAYS,
        renew: bool = False,
        allow_contract: bool = False,
        layout: str = "",
    ) -> Order:
        """As a KYC provider, admit a list of investors or one `wallet`, so they can hold shares.

        The call is safe to repeat. It renews expired admissions, and skips revoked investors.
        Nothing is signed before `send`, so the order's one transaction has no data yet.

        Args:
            file: CSV or .xlsx, with the columns wallet, reference, country and class.
            salt: Your secret. The same salt and reference give the same investor id.
            reference: With `wallet`: your own number for the investor. Or give `investor_id`.
            country: An ISO 3166-1 code or an English name, unless the list has it.
            days: How long the admissions are valid.
            renew: Attest again even if a wallet is admitted.
            allow_contract: Also admit a contract that is no wallet. It can lose its holders' money.
        """
        return self._runner.order(
            investors.admit,
            wallet=optional(values.address, "wallet", wallet),
            investor_id=optional(values.text, "investor_id", investor_id),
            reference=optional(values.text, "reference", reference),
            salt=optional(values.text, "salt", salt),
            country=optional(values.country, "country", country),
            investor_class=optional(
                values.choice, "investor_class", investor_class, investors.CLASSES
            ),
            days=values.count("days", days, investors.DAYS),
            renew=values.switch("renew", renew),
            allow_contract=values.switch("allow_contract", allow_contract),
            path=optional(values.file, "file", file),
            layout=Layout.parse(values.text("layout", layout), "layout"),
        )
