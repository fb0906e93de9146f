"""The rhythm of the loads. A constant load would hide errors in the agent's averages."""

import random
import time


def run_in_bursts(step):
    """Repeat `step` for some seconds, then pause, until the process is stopped.

    The agent reads once a second, so it misplaces each change by up to a second. With many more
    changes, these errors could add up to two points of a three-minute run.
    """
    lengths = random.Random(0)
    while True:
        until = time.monotonic() + lengths.uniform(10, 30)
        while time.monotonic() < until:
            step()
        time.sleep(lengths.uniform(3, 10))
