"""`rackstream scenario` (in a checkout `make scenario NAME=…`): years of a cluster's life.

It runs the real contracts on a chain of its own, month by month, and compares them with an exact
model. It prints one screen, and writes a chart and all figures to the folder `--out`.
"""

from pathlib import Path

import click

from rackstream.simulate.scenario.presets import PRESETS

DEFAULT_OUTPUT = Path("out/scenario")


def _names() -> str:
    width = max(map(len, PRESETS))
    return "\n".join(f"{name:{width}}  {plan.name}" for name, plan in PRESETS.items())


@click.command(
    help="Simulate years of rent, loans and defaults, and show what each party earns."
    f"\n\n\b\n{_names()}\n\nA file with your own numbers can take the place of NAME: a path that"
    " ends in .toml (docs/scenario.md)."
)
@click.argument("name")
@click.option("--months", type=click.IntRange(min=1), help="End after this many months.")
@click.option(
    "--out",
    "output",
    type=click.Path(file_okay=False, path_type=Path),
    default=DEFAULT_OUTPUT,
    show_default=True,
    help="Folder for chart, figures and logs, in a subfolder with the scenario's name.",
)
def cli(name: str, months: int | None, output: Path) -> None:
    from rackstream.simulate.scenario.run_scenario import run_scenario

    run_scenario(name, months, output)


if __name__ == "__main__":
    cli()
