"""Add sales of shares to each account's payments, including sales that are already indexed."""

from alembic import op

revision = "0017"
down_revision = "0016"

# The data of `Traded` is: seller, buyer, shares, price, amount, shares left.
_EARLIER_SALES = r"""
insert into income_payments
    (block_number, log_index, cluster_id, kind, account, paid_to, amount_usd6)
select block_number, log_index, e.cluster_id, 'sale', substr(data, 13, 20), substr(data, 13, 20),
    ('x' || encode(substr(data, 153, 8), 'hex'))::bit(64)::bigint
from chain_events e join chain_contracts c on c.address = e.contract
where c.name = 'ShareMarket' and substr(topics, 1, 32) =
    '\xb2614a57a67ea400b94d918274180b504efc5ffd3e475e6e99a77c34bbdab5a2'::bytea
"""


def _allow(kinds: str) -> None:
    op.drop_constraint(op.f("ck_income_payments_kind"), "income_payments")
    op.create_check_constraint(
        op.f("ck_income_payments_kind"), "income_payments", f"kind in {kinds}"
    )


def upgrade() -> None:
    _allow("('income', 'assigned', 'capital', 'sale')")
    op.execute(_EARLIER_SALES)
