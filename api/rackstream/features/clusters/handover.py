"""Describes the pay that is at stake when a cluster's operator changes.

The Waterfall owes running costs to the operator's role, not to the account that earned them.
"""

from __future__ import annotations

from rackstream.chain.views import WaterfallState
from rackstream.formatting import dollars


def unwithdrawn_usd6(state: WaterfallState) -> int:
    return state.operator_earned - state.operator_paid


def describe_operator_pay(cluster_id: int, state: WaterfallState) -> list[str]:
    sentences = []
    if usd6 := unwithdrawn_usd6(state):
        sentences.append(
            f"The operator has not withdrawn {dollars(usd6)} of its pay, which a new operator could"
            f" take. It should run `rackstream income withdraw-costs {cluster_id}` first."
        )
    if state.operator_shortfall:
        sentences.append(
            f"Income has not yet covered {dollars(state.operator_shortfall)} of running costs. That"
            " amount goes to whoever is the operator when it is paid."
        )
    return sentences
