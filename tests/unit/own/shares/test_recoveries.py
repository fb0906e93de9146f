"""Which wallets are one investor's. A replacement is (cluster, lost wallet, new wallet)."""

from rackstream.own.shares.recoveries import Recoveries, Replacement


def recoveries(*replacements):
    return Recoveries(Replacement(*replacement) for replacement in replacements)


def test_current__two_losses_in_a_row__follows_both_in_that_cluster_only():
    found = recoveries((1, "a", "b"), (1, "b", "c"))

    assert found.current(1, "a") == "c"
    assert found.current(2, "a") == "a"
    assert found.wallets_of(1, "c") == {"a", "b", "c"}
    assert found.wallets_of(1, "b") == set()
    assert found.replaced_by("c") == [(1, "a"), (1, "b")]


def test_taxed__a_cluster_without_a_recovery__follows_the_first_one_elsewhere():
    found = recoveries((1, "a", "b"), (2, "b", "c"))

    assert [found.taxed(cluster_id, "a") for cluster_id in (1, 2, 3)] == ["c", "c", "c"]
    assert found.lost_by("c") == {"a", "b"}


def test_taxed__a_cluster_gave_the_wallet_to_somebody_else__counts_it_once():
    found = recoveries((1, "a", "b"), (2, "a", "c"))

    assert [found.taxed_with(cluster_id, "b") for cluster_id in (1, 2, 3)] == [
        {"a", "b"},
        {"b"},
        {"a", "b"},
    ]
    assert found.taxed_with(2, "c") == {"a", "c"}


def test_taxed__two_wallets_replaced_each_other__goes_by_each_clusters_own_recovery():
    found = recoveries((1, "a", "b"), (2, "b", "a"))

    assert {found.taxed(1, wallet) for wallet in "ab"} == {"b"}
    assert {found.taxed(2, wallet) for wallet in "ab"} == {"a"}
    assert [found.taxed(3, wallet) for wallet in "ab"] == ["a", "b"]
