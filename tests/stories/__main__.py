"""`make verify KIND=stories`: plays random stories, and checks rules that hold whatever happens.

1. Five investors do random things in an offered, a direct and a planned cluster (`acts.py`).
2. Every few steps, the rules are checked (`rules/`). A story goes on after a fault.
3. At the end, everything is sold and claimed, and each gain must be cash.

A refused order is no fault. The rules compare readers with each other and with the chain's
transfers, so they miss a figure that is wrong everywhere, and a notice that is missing. A rule may
only have an exception that the manual states.
"""

import argparse
import contextlib
import logging
import random
import secrets
import sys
import tempfile
import time

import rackstream
from tests.stories import acts
from tests.stories.opening import open_clusters
from tests.stories.rules.advice import check_advice, check_offers
from tests.stories.rules.money import check_money
from tests.stories.rules.surfaces import check_surfaces
from tests.stories.story import DIRECT, INVESTORS, OFFERED, RandomStory

NEW_SEEDS = 20


def draw(seed, count):
    """Draw a story's steps. Each is an act and the seed of its details, so that deleting one step
    does not change the others. Each story favours other acts, so that rare combinations come up."""
    dice = random.Random(seed)
    weights = [
        weight * (1 if act is acts.pass_days else dice.choice([0, 1, 1, 3]))
        for act, weight in acts.WEIGHTS.items()
    ]
    drawn = dice.choices(list(acts.WEIGHTS), weights, k=count)
    return [(act, dice.getrandbits(32)) for act in [*drawn, acts.wind_up]]


def play(platform, seed, steps, steps_per_check):
    with platform.branch(), contextlib.closing(RandomStory(platform)) as story:
        open_clusters(story, random.Random(seed))
        for number, (act, details) in enumerate(steps, start=1):
            dice = random.Random(details)
            cluster = dice.choice([OFFERED, OFFERED, DIRECT])
            turn = acts.Turn(dice, cluster, actor=dice.choice(list(INVESTORS)))
            story.findings.attempt(f"act {act.__name__}", act, story, turn)

            checks = []
            if number == len(steps) or number % (2 * steps_per_check) == 0:
                checks = [check_money, check_advice, check_offers, check_surfaces]
            elif number % steps_per_check == 0:
                checks = [check_money, check_advice, check_offers]
            for check in checks:
                story.findings.attempt(check.__name__, check, story, may_refuse=False)
    return story.findings


def seeds_in(text):
    first, _, last = text.partition("-")
    return range(int(first), int(last or first) + 1)


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.stories", description=__doc__)
    parser.add_argument("seeds", nargs="?", type=seeds_in, help="such as 7 or 1-20; default: new")
    parser.add_argument("--steps", type=int, default=26)
    parser.add_argument("--every", type=int, default=9, help="steps between two checks")
    parser.add_argument("--log", action="store_true", help="also print the orders of a clean story")
    given = parser.parse_args()
    first = secrets.randbelow(1_000_000)
    seeds = given.seeds or range(first, first + NEW_SEEDS)

    logging.disable(logging.WARNING)
    failed = []
    with (
        tempfile.TemporaryDirectory() as folder,
        contextlib.chdir(folder),
        rackstream.local(quiet=True, long_run=True) as platform,
    ):
        for seed in seeds:
            began = time.monotonic()
            findings = play(platform, seed, draw(seed, given.steps), given.every)
            seconds = time.monotonic() - began
            result = f"{len(findings.broken)} broken rules" if findings.broken else "clean"
            print(f"seed {seed}: {result}, {findings.done.total()} acts, {seconds:.0f} s")
            if findings.broken or given.log:
                print(*(f"  {line}" for line in findings.log), sep="\n")
            sys.stdout.flush()
            if findings.broken:
                failed.append(seed)
    if failed:
        sys.exit(
            f"stories: seeds {failed} failed; again: make verify KIND=stories SEED={failed[0]}"
        )


if __name__ == "__main__":
    main()
