"""A program that makes random library calls, and closes neither connections nor orders.

Its arguments are a node's URL, the record's folder, a holder, an admitted receiver, a stranger, and
"script" or "notebook". It fails if a call hangs, or if threads or descriptors pile up.
"""

import asyncio
import faulthandler
import gc
import random
import sys
import threading
from concurrent.futures import thread as executors

import psutil
import pytest

import rackstream
from rackstream.errors import RackstreamError

CALLS = 60
WATCHDOG_SECONDS = 60


def misuse(platform, holder, receiver, stranger):
    def plan(to=receiver):
        return platform.as_account(holder).transfer(1, to, 1, again=True)

    def be_refused():
        with pytest.raises(RackstreamError, match="not admitted"):
            plan(stranger)

    def fail_to_send():
        stale = plan()
        plan().send()
        with pytest.raises(rackstream.OutOfDate):
            stale.send()

    def drop_in_a_cycle():
        cycle = [plan()]
        cycle.append(cycle)

    def collect_under_a_lock():
        # Every `ThreadPoolExecutor.submit` holds this lock, and can trigger a collection.
        with executors._global_shutdown_lock:
            gc.collect()

    def resources():
        gc.collect()
        platform.balance()
        for thread in threading.enumerate():
            if thread.name.startswith("asyncio"):
                thread.join()
        return threading.active_count(), psutil.Process().num_fds()

    plan().send()
    gc.freeze()
    before = resources()
    chance = random.Random(1)
    actions = [plan, be_refused, fail_to_send, drop_in_a_cycle, collect_under_a_lock]
    for action in chance.choices(actions, k=CALLS):
        faulthandler.dump_traceback_later(WATCHDOG_SECONDS, exit=True)
        gc.set_threshold(chance.choice([0, 20, 200]), 2, 2)
        action()
    assert resources() == before
    return plan()


async def in_a_notebook(*arguments):
    return misuse(*arguments)


if __name__ == "__main__":
    url, folder, *accounts, kind = sys.argv[1:]
    arguments = [rackstream.connect(url, deployments=folder), *accounts]
    # This order is still open when the interpreter exits.
    unsent = asyncio.run(in_a_notebook(*arguments)) if kind == "notebook" else misuse(*arguments)
