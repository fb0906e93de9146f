"""Runs a preset scenario or a scenario file on a new chain, and charts the result."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Final

from rich.console import Console

from rackstream.domain.errors import Malformed
from rackstream.domain.types import DAY_SECONDS
from rackstream.kit.deployment.anvil_installation import ensure_anvil
from rackstream.simulate.demo.progress import ProgressDisplay, long_command
from rackstream.simulate.localnet.workspace import Workspace, claimed, clear
from rackstream.simulate.scenario.failed_order import fail_order
from rackstream.simulate.scenario.life import Life
from rackstream.simulate.scenario.life_chart import draw_outcome
from rackstream.simulate.scenario.offered_cluster import offer, sell_shares
from rackstream.simulate.scenario.outcome import LifeOutcome
from rackstream.simulate.scenario.payment_reserve import reserve_results
from rackstream.simulate.scenario.plan import MONTH_SECONDS, TEST_DAYS, LifeEnding, LifePlan
from rackstream.simulate.scenario.presets import PRESETS
from rackstream.simulate.scenario.quiet_chain import quiet_chain
from rackstream.simulate.scenario.scenario_file import read_plan
from rackstream.simulate.scenario.summary import as_json, print_summary

GENESIS_TIME: Final = 1_798_761_600
"""The chain's start, 2027-01-01. It is fixed so that every run gives the same figures."""


def plan_of(name: str, months: int | None) -> tuple[str, LifePlan]:
    """Load a preset or a TOML file. Return (output folder name, plan). Raises InvalidInput."""
    if name in PRESETS:
        plan = PRESETS[name]
    elif name.lower().endswith(".toml"):
        plan = read_plan(Path(name).expanduser())
    else:
        raise Malformed("scenario", name, f"one of {', '.join(PRESETS)}, or a .toml file")
    return Path(name).stem, replace(plan, months=months) if months is not None else plan


def run_scenario(name: str, months: int | None, output: Path) -> None:
    console = Console()
    with long_command():
        label, plan = plan_of(name, months)
        workspace = Workspace(output.resolve() / label)
        outcome = live(plan, workspace, console)
        reserves = reserve_results(plan) if _has_comparable_reserves(outcome) else ()
        chart = workspace.output / "chart.png"
        figures = workspace.output / "figures.json"
        text = json.dumps(as_json(outcome, reserves), indent=2, ensure_ascii=False)
        figures.write_text(text + "\n")
        draw_outcome(outcome, chart)
    print_summary(outcome, reserves, {"chart": chart, "figures": figures}, console)


def _has_comparable_reserves(outcome: LifeOutcome) -> bool:
    """Whether to show how a payment reserve would have changed the outcome. Such a reserve matters
    only if rent is paid in advance. The comparison is also left out if the scenario has a sale, a
    cash sweep, an outage or a vote, because it cannot model these."""
    is_plain = outcome.ending is LifeEnding.RUNNING and not any(
        month.is_swept or outcome.plan.is_down(month.number) for month in outcome.months
    )
    return outcome.plan.months_in_advance > 0 and is_plain and not outcome.votes


def live(plan: LifePlan, workspace: Workspace, console: Console) -> LifeOutcome:
    """Run a scenario on a chain of its own."""
    display = ProgressDisplay(console)
    with claimed(workspace), display.progress:
        clear(workspace.logs)
        ensure_anvil(display.say)
        task = display.task("starting a chain", 3)
        with quiet_chain(workspace.logs, GENESIS_TIME) as chain:
            display.step(task, "deploying the contracts")
            offered = offer(chain, plan, GENESIS_TIME)
            display.step(task, "selling the shares")
            sell_shares(offered)
            display.step(task, "shares sold")
            if plan.returned_bps is not None:
                return fail_order(offered)
            task = display.task("months", TEST_DAYS + plan.months * MONTH_SECONDS // DAY_SECONDS)

            def on_day(month: int) -> None:
                note = f"month {month} of {plan.months}" if month else "testing the GPUs"
                display.step(task, note)

            return Life(offered, on_day).run()
