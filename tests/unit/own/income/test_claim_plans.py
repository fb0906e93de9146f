"""Which clusters a claim may name, and which address may receive it."""

import pytest

from rackstream.domain.errors import OutOfRange, TransactionRefused, UnknownCluster
from rackstream.own.income.plans.claims import MAX_CLUSTERS, plan_payee, shares_of
from tests.support.features.share_loans import recover_wallet


@pytest.fixture
def change_payee(marketplace):
    owner = marketplace.holder.address
    return lambda payee: marketplace.record.read(
        lambda platform: plan_payee(platform, owner, 1, payee.address)
    )


def test_plan_payee__another_address__says_what_it_gets(marketplace, change_payee):
    assert "gets all your money" in change_payee(marketplace.newcomer).terms[0]
    assert not change_payee(marketplace.holder).terms


def test_plan_payee__address_that_cannot_be_paid__is_refused(marketplace, change_payee):
    """The share is missing from the deployment record, so only the contract can refuse it."""
    marketplace.stablecoin.blacklist(marketplace.customer, sender=marketplace.scenario.deployer)

    for payee, reason in (
        (marketplace.customer, "has blocked the address"),
        (marketplace.stablecoin, "would be lost"),
        (marketplace.market, "would be lost"),
        (marketplace.share, "own contract cannot be paid"),
    ):
        with pytest.raises(TransactionRefused, match=reason):
            change_payee(payee)


def test_plan_payee__wallet_was_replaced__names_the_new_one(marketplace, change_payee, relayer):
    recover_wallet(marketplace.scenario, marketplace.holder, new_wallet=relayer)

    with pytest.raises(TransactionRefused, match=f"is now at {relayer}"):
        change_payee(marketplace.newcomer)


@pytest.mark.parametrize(
    ("cluster_ids", "error"),
    [
        pytest.param([], OutOfRange, id="none"),
        pytest.param([1] * (MAX_CLUSTERS + 1), OutOfRange, id="too many"),
        pytest.param([1, 2], UnknownCluster, id="without shares"),
        pytest.param([1, 3], UnknownCluster, id="not registered"),
    ],
)
def test_shares_of__bad_list__is_refused(marketplace, cluster_ids, error):
    marketplace.scenario.register_cluster()

    with pytest.raises(error):
        marketplace.record.read(lambda platform: shares_of(platform, cluster_ids))
