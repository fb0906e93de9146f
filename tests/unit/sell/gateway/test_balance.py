"""How partitions are divided between processes."""

import pytest

from rackstream.sell.gateway.group.balance import HALF_LIFE_SECONDS, Balance, RecentRequests

ALL = frozenset(range(64))
HALVES = {1: set(range(32)), 2: set(range(32, 64))}


def rebalanced(partitions, requests=(), movable=ALL):
    """The partitions by process, once no more of them move."""
    partitions = {process: set(numbers) for process, numbers in partitions.items()}
    for _ in range(10):
        free = ALL.difference(*partitions.values())
        balance = Balance(partitions, free, [requests])
        after = {
            process: (numbers - balance.to_release(process, (numbers & movable).copy))
            | balance.to_claim(process)
            for process, numbers in partitions.items()
        }
        assert sum(map(len, after.values())) == len(set().union(*after.values()))
        if after == partitions:
            assert not free
            return partitions
        partitions = after
    pytest.fail("the partitions keep moving")


@pytest.mark.parametrize(
    ("partitions", "counts"),
    [
        ({1: ()}, [64]),
        ({1: ALL, 2: ()}, [32, 32]),
        ({**HALVES, 3: ()}, [20, 22, 22]),
        ({1: range(20), 2: range(20, 42)}, [32, 32]),
    ],
    ids=["first", "second joins", "third joins", "third has ended"],
)
def test_balance__no_requests__spreads_the_64_partitions_evenly(partitions, counts):
    assert sorted(map(len, rebalanced(partitions).values())) == counts


@pytest.mark.parametrize("processes", [2, 3, 4])
def test_balance__uneven_requests__busiest_process_is_within_5_percent_of_the_mean(processes):
    requests = [number * 10 for number in range(64)]
    before = dict.fromkeys(range(1, processes + 1), ()) | HALVES

    work = [sum(requests[n] for n in numbers) for numbers in rebalanced(before, requests).values()]

    assert max(work) <= 1.05 * sum(requests) / processes


@pytest.mark.parametrize(
    "requests",
    [[30] * 32 + [0] * 32, [1_030] * 32 + [970] * 32, [10**6] + [0] * 63],
    ids=["few requests", "small difference", "one payer"],
)
def test_balance__nothing_to_gain__nothing_moves(requests):
    assert rebalanced(HALVES, requests) == HALVES


def test_balance__partitions_in_use__stay():
    """Process 1 has all the load, but only two of its partitions are free to move."""
    after = rebalanced(HALVES, requests=[100] * 32 + [0] * 32, movable={3, 4})

    assert after[1] == HALVES[1] - {3, 4}


def test_report__time_passes__request_counts_halve_every_half_life():
    recent = RecentRequests()
    partition = 5
    recent.counts[partition] += 100
    start = 7

    assert recent.report(start)[partition] == 100
    assert recent.report(start + HALF_LIFE_SECONDS)[partition] == 50
    assert recent.report(start + 2 * HALF_LIFE_SECONDS)[partition] == 25
