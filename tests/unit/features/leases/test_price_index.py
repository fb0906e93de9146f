"""The index is the median of all GPU-hours, written out one by one."""

from __future__ import annotations

from dataclasses import replace
from random import Random
from statistics import median_low

from rackstream.features.leases.reader.price_index import MIN_RENT_USD6, IndexedLease, gpu_prices


def test_median__random_leases__is_that_of_the_unrelated_gpu_hours():
    """The index is published only with at least five leases by three lessees."""
    random = Random(1)
    published = 0
    for _ in range(500):
        leases = [
            IndexedLease(
                number, number, random.choice(["H100", "h100", "A100"]), random.choice("aab"),
                random.choice("uuuvwx"), random.randrange(5),
                random.randrange(1, 30) * MIN_RENT_USD6, random.random() < 0.2,
            )
            for number in range(random.randrange(40))
        ]  # fmt: skip
        counted = [
            lease
            for lease in leases
            if lease.gpu_model != "A100"
            and lease.region == "a"
            and lease.gpu_hours
            and not lease.is_related
        ]
        hours = [lease.price_usd6 for lease in counted for _ in range(lease.gpu_hours)]
        is_enough = len(counted) >= 5 and len({lease.lessee for lease in counted}) >= 3

        (found,) = gpu_prices(leases, "H100", "A")

        assert found.median_usd6 == (median_low(hours) if is_enough else None)
        published += is_enough
    assert 100 < published < 400


def test_median__many_hours_rented_for_a_dime__is_not_published():
    """Five lessees rent 100 GPU-hours each at $2. The cheap lease would set the median."""
    fair = [IndexedLease(1, 1, "H100", "a", lessee, 100, 2_000_000, False) for lessee in "uvwxy"]
    cheap = replace(fair[0], gpu_hours=1_000, price_usd6=100)

    assert gpu_prices(fair)[0].median_usd6 == 2_000_000
    assert gpu_prices([*fair, cheap])[0].median_usd6 is None


def test_gpu_prices__without_filters__joins_regions_but_not_models():
    lease = IndexedLease(1, 1, "H100", "a", "u", 8, 2, False)
    found = gpu_prices([lease, replace(lease, region="b"), replace(lease, gpu_model="A100")])
    assert [(index.gpu_model, index.gpu_hours) for index in found] == [("A100", 8), ("H100", 16)]
