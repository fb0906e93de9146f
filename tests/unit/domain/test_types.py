"""Constants that exist in both Python and Solidity are equal."""

from pathlib import Path

import pytest

from rackstream.domain import types

CONTRACTS = Path(__file__).parents[3] / "contracts"


@pytest.mark.parametrize(
    ("value", "seconds", "declaration"),
    [
        (types.EPOCH_SECONDS, 3_600, "EPOCH_SECONDS = 1 hours"),
        (types.GRACE_SECONDS, 86_400, "GRACE_SECONDS = 1 days"),
    ],
)
def test_durations__in_python_and_solidity__are_the_same(value, seconds, declaration):
    assert value == seconds
    assert declaration in (CONTRACTS / "libraries/Epochs.sol").read_text(encoding="utf-8")


def test_max_reporters__in_the_oracles_interface__is_the_same():
    interface = (CONTRACTS / "oracle/interfaces/IMetricsOracle.sol").read_text(encoding="utf-8")
    assert f"1 to {types.MAX_REPORTERS} distinct" in interface


def test_energy_source__label__is_the_name_in_json():
    assert [source.label for source in types.EnergySource] == ["metered", "modelled"]
