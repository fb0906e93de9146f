"""The index is the median of all GPU-hours, written out one by one."""

from dataclasses import replace
from random import Random
from statistics import median_low

from rackstream.sell.leases.reader.price_index import (
    MIN_RENT_USD6,
    IndexedLease,
    full_model_name,
    gpu_prices,
)


def indexed_lease(*, gpu_hours, gpu_model="H100", region="a", lessee="u", price_usd6=2):
    return IndexedLease(1, 1, gpu_model, region, lessee, gpu_hours, price_usd6, is_related=False)


def random_lease(random, number):
    return IndexedLease(
        lease_id=number,
        block=number,
        gpu_model=random.choice(["H100", "h100", "A100"]),
        region=random.choice("aab"),
        lessee=random.choice("uuuvwx"),
        gpu_hours=random.randrange(5),
        price_usd6=random.randrange(1, 30) * MIN_RENT_USD6,
        is_related=random.random() < 0.2,
    )


def test_median__random_leases__is_that_of_the_unrelated_gpu_hours():
    """The index is published only with at least five leases by three lessees."""
    random = Random(1)
    published = 0
    for _ in range(500):
        leases = [random_lease(random, number) for number in range(random.randrange(40))]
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

        (found,) = gpu_prices(leases, model="H100", region="A")

        assert found.median_usd6 == (median_low(hours) if is_enough else None)
        published += is_enough
    assert 100 < published < 400, "both outcomes must be common"


def test_median__many_hours_rented_for_a_dime__is_not_published():
    """Five lessees rent 100 GPU-hours each at $2. The cheap lease would set the median."""
    fair = [indexed_lease(lessee=lessee, gpu_hours=100, price_usd6=2_000_000) for lessee in "uvwxy"]
    cheap = replace(fair[0], gpu_hours=1_000, price_usd6=100)

    assert gpu_prices(fair)[0].median_usd6 == 2_000_000
    assert gpu_prices([*fair, cheap])[0].median_usd6 is None


def test_gpu_prices__without_filters__joins_regions_but_not_models():
    lease = indexed_lease(gpu_model="H100", region="a", gpu_hours=8)
    found = gpu_prices([lease, replace(lease, region="b"), replace(lease, gpu_model="A100")])
    assert [(index.gpu_model, index.gpu_hours) for index in found] == [("A100", 8), ("H100", 16)]


def test_gpu_prices__short_names__find_the_full_ones_but_no_other_model():
    lease = IndexedLease(1, 1, "H100-SXM5-80GB", "eu-north-1", "0x", 1, 1, is_related=False)
    leases = [lease, replace(lease, region="europe"), replace(lease, gpu_model="H100-NVL")]
    assert gpu_prices(leases, full_model_name(leases, "h100"), "EU")[0].leases == (lease,)
    assert full_model_name(leases, "H100-94GB") == "H100-94GB"
