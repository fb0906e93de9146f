"""Defines a request's lowest and highest cost, against which its payment is checked."""

from typing import NamedTuple


class Cost(NamedTuple):
    """The range of a request's cost at one cluster, in 10⁻⁶ dollars.

    Attributes:
        least_usd6: The cost of the input plus the shortest answer that is worth serving.
        most_usd6: The cost of the input plus the longest answer.
        offer_usd6: The amount that the gateway asks for in an x402 offer.
        accepted_usd6: The smallest x402 payment that is accepted. It can be below `offer_usd6`, so
            that a recent offer stays valid after a price rise.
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
