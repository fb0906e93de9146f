"""Reads a cluster's file for a backtest, which needs its loans but none of an offering's papers."""

from __future__ import annotations

from pathlib import Path

from rackstream.config_files import Problems, read_table
from rackstream.errors import InvalidInput
from rackstream.features.clusters import cluster_file, offering_terms
from rackstream.features.clusters.cluster_file import ClusterFile
from rackstream.features.clusters.outlook import Outlook, offered_outlook
from rackstream.formatting import UNIT, dollars


def read_financed(path: Path) -> tuple[ClusterFile, Outlook]:
    """Return the cluster, and its shares and debts. Loans pay for as much of the hardware as they
    can, and shares for the rest. Raises InvalidInput."""
    document = read_table(path)
    offering = document.pop("offering", None)
    loan_tables = document.pop("loans", [])
    cluster = cluster_file.read_document(document, path, (), needs_gpus=False)
    spec = cluster.typed_spec
    unfinanced = cluster.outlook()
    price_usd6 = unfinanced.assumed.price_usd6
    sold = (1, cluster.authorised_shares // UNIT)

    problems = Problems()
    loans = offering_terms.parse_loans(loan_tables, problems) or ()
    if offering is not None:
        size = offering_terms.parse_size(
            offering, spec.price_paid_usd6, cluster.authorised_shares, problems
        )
        if size is not None:
            price_usd6 = size.price_usd6
            sold = (size.soft_cap, size.hard_cap)
    problems.raise_any(str(path))
    if not price_usd6:
        raise InvalidInput(
            "a share would cost nothing: set the hardware's price, pricePaid, in the cluster's file"
        )
    if offering is None and not loans:
        return cluster, unfinanced
    borrowed_usd6 = sum(loan.principal_usd6 for loan in loans if not loan.is_spare)
    if offering is None and borrowed_usd6 >= spec.price_paid_usd6:
        raise InvalidInput(
            f"the loans of {dollars(borrowed_usd6)} cover the hardware's whole price, so shares"
            f" would cost nothing: the loans must be"
            f" below pricePaid, {dollars(spec.price_paid_usd6)}",
            value=borrowed_usd6,
            limit=spec.price_paid_usd6,
        )
    return cluster, offered_outlook(spec, price_usd6, sold, loans, cluster.forecast)
