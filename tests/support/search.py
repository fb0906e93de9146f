"""What hypothesis tries: the same examples on every run and machine.

HYPOTHESIS_PROFILE=deep tries many random ones instead.
"""

import os

from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers
from hypothesis.internal.constants_ast import Constants

DEEP = os.environ.get("HYPOTHESIS_PROFILE") == "deep"
DEEP_FACTOR = 10


def configure_search() -> None:
    """Set the defaults of all searches. Call it before tests are imported."""
    settings.register_profile(
        "rackstream",
        # Hypothesis has other defaults where the variable CI is set.
        parent=settings.get_profile("default"),
        derandomize=not DEEP,
        database=None,
        deadline=None,
        print_blob=True,
        # Fixtures are of the module: each example undoes what it did to the chain. Invalid requests
        # are rare where almost any text is valid, such as a model's name.
        suppress_health_check=[
            HealthCheck.function_scoped_fixture,
            HealthCheck.too_slow,
            HealthCheck.filter_too_much,
        ],
    )
    settings.load_profile("rackstream")
    if not DEEP:
        # Hypothesis also draws the literals of all local modules that are imported by then. These
        # depend on which tests ran before in the process, and no setting turns that off.
        providers._get_local_constants = Constants


def searched(examples: int) -> settings:
    """A decorator: `examples` examples, or DEEP_FACTOR times as many in the deep profile."""
    return settings(max_examples=examples * (DEEP_FACTOR if DEEP else 1))


def seeds(count: int, *, deep: int) -> range:
    """The seeds of a search without hypothesis: `count`, or `deep` in the deep profile."""
    return range(deep if DEEP else count)
