"""The range of a request's cost, which its payment must cover."""

from __future__ import annotations

from typing import NamedTuple


class Cost(NamedTuple):
    """The range of a request's cost at one cluster, in 10⁻⁶ dollars.

    Attributes:
        least_usd6: The input and the shortest answer that is worth serving.
        most_usd6: The input and the longest answer.
        offer_usd6: The amount of an x402 offer.
        accepted_usd6: The least x402 payment that is accepted: a recent offer stays valid even if
            the price has risen since.
    """

    least_usd6: int
    most_usd6: int
    offer_usd6: int
    accepted_usd6: int

    def or_higher(self, other: Cost) -> Cost:
        """Combine two costs, taking the higher value of each field."""
        return Cost(
            max(self.least_usd6, other.least_usd6),
            max(self.most_usd6, other.most_usd6),
            max(self.offer_usd6, other.offer_usd6),
            max(self.accepted_usd6, other.accepted_usd6),
        )
