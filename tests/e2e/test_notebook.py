"""The library in a real Jupyter kernel."""

import json

import pytest
from jupyter_client.manager import start_new_kernel

FUTURES = 8
PATIENCE_SECONDS = 300

SET_UP = f"""
import pandas, rackstream

platform = rackstream.local(quiet=True)
platform.create_cluster("Rack", "RACK", gpus=8, model="H100").send()

def sweep(results):
    while len(results) < {FUTURES}:
        print("begin", len(results), flush=True)
        with platform.branch():
            print("simulate", len(results), flush=True)
            result = platform.simulate("RACK", days=2, rent=1 + len(results) / 10)
        results.append(result)

def table(results):
    return pandas.DataFrame(results).filter(regex="usd6$|seconds$|wh$").to_json()

plain, stopped = [], []
"""


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    """Run a cell, and press the stop button once it prints `stop_at`. Returns output and error."""
    folder = tmp_path_factory.mktemp("notebook")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("IPYTHONDIR", str(folder))
        manager, kernel = start_new_kernel(PATIENCE_SECONDS, cwd=folder)

    def run(cell, stop_at=None):
        printed = []

        def on_output(message):
            if message["content"].get("name") == "stdout":
                printed.append(message["content"]["text"])
                if stop_at in printed[-1].splitlines():
                    manager.interrupt_kernel()

        reply = kernel.execute_interactive(
            cell, output_hook=on_output, timeout=PATIENCE_SECONDS, stop_on_error=False
        )
        return "".join(printed), reply["content"]

    try:
        assert run(SET_UP)[1]["status"] == "ok"
        yield run
        run("platform.close()")
    finally:
        kernel.stop_channels()
        manager.shutdown_kernel()


def test_sweep__stopped_twice__gives_the_same_table(run):
    run("sweep(plain)")

    for moment in ("begin 3", "simulate 5"):
        _, reply = run("sweep(stopped)", stop_at=moment)
        assert reply["ename"] == "KeyboardInterrupt"
    run("sweep(stopped)")

    plain, stopped = (json.loads(run(f"print(table({name}))")[0]) for name in ("plain", "stopped"))
    assert len(set(plain["income_usd6"].values())) == FUTURES
    assert stopped == plain


def test_refusal__in_a_cell__shows_the_call_and_the_message(run):
    _, reply = run("platform.cluster('NONE')")

    call, message = reply["traceback"]
    assert "platform.cluster('NONE')" in call
    assert message == f"{reply['ename']}: {reply['evalue']}"
