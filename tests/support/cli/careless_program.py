"""A program that makes random library calls, interrupts some, and closes no connection or order.

Its arguments are a node's URL, the record's folder, a holder, an admitted receiver, a stranger, and
"script" or "notebook". It fails if a call hangs, or if threads or descriptors pile up.
"""

import asyncio
import faulthandler
import gc
import os
import random
import signal
import sys
import threading
import time
from concurrent.futures import thread as executors

import psutil
import pytest

import rackstream
from rackstream.domain.errors import RackstreamError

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

    def be_interrupted():
        ctrl_c = threading.Timer(chance.uniform(0, 0.1), os.kill, [os.getpid(), signal.SIGINT])
        deadline = time.monotonic() + WATCHDOG_SECONDS
        # Python ignores an exception in a finalizer, so none may run meanwhile.
        gc.disable()
        orders = []
        with pytest.raises(KeyboardInterrupt):
            ctrl_c.start()
            while time.monotonic() < deadline:
                orders.append(plan())
                orders[-1].send()
        ctrl_c.join()
        gc.enable()

    def resources():
        gc.collect()
        platform.balance()
        for thread in threading.enumerate():
            if thread.name.startswith("asyncio"):
                thread.join()
        return threading.active_count(), psutil.Process().num_fds()

    # A background job starts with Ctrl-C ignored. A notebook's kernel also uses this handler.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    plan().send()
    gc.freeze()
    before = resources()
    chance = random.Random(1)
    actions = [
        plan,
        be_refused,
        fail_to_send,
        drop_in_a_cycle,
        collect_under_a_lock,
        be_interrupted,
    ]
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
