"""Default values for a cluster's definition file, by GPU model.

`max_watts` is the manufacturer's rated power. The other figures are rough estimates, which an
issuer should replace with real ones.

The rents are more than defaults: `usual_rent_usd6` caps the revenue estimate of running clusters.
A new row, or another rent, changes the returns that their investors see.
"""

import re
from dataclasses import dataclass
from typing import Final

from rackstream.domain.formatting import CENT


@dataclass(frozen=True)
class GpuModel:
    """A GPU model's defaults. `dollars` is the purchase price of one GPU, including its share of
    the server. `rent_cents` is the rent for one GPU-hour. A gaming card (`is_desktop`) usually runs
    in a workstation, not in a data centre."""

    name: str
    max_watts: int
    idle_watts: int
    dollars: int
    rent_cents: int
    is_desktop: bool = False


_MODELS: Final = {
    "GB300": GpuModel("GB300", 1_400, 190, 65_000, 550),
    "GB200": GpuModel("GB200", 1_200, 170, 55_000, 450),
    "B300": GpuModel("B300", 1_100, 160, 60_000, 500),
    "GH200": GpuModel("GH200", 900, 100, 40_000, 220),
    "GB10": GpuModel("GB10", 140, 10, 4_000, 40),
    "PRO 6000 MAX Q": GpuModel("RTX-PRO-6000-Max-Q", 300, 20, 11_000, 110),
    "PRO 6000": GpuModel("RTX-PRO-6000", 600, 35, 12_000, 130),
    "B200": GpuModel("B200", 1_000, 140, 55_000, 400),
    "H200 NVL": GpuModel("H200-NVL", 600, 75, 35_000, 230),
    "H200": GpuModel("H200-SXM5", 700, 90, 40_000, 250),
    "H100 PCIE": GpuModel("H100-PCIe-80GB", 350, 50, 28_000, 170),
    "H100 NVL": GpuModel("H100-NVL", 400, 60, 30_000, 180),
    "H100": GpuModel("H100-SXM5-80GB", 700, 90, 35_000, 200),
    "A100 PCIE": GpuModel("A100-PCIe", 300, 45, 12_000, 100),
    "A100": GpuModel("A100-SXM4", 400, 60, 15_000, 120),
    "L40S": GpuModel("L40S", 350, 35, 10_000, 80),
    "L4": GpuModel("L4", 72, 16, 3_000, 35),
    "T4": GpuModel("T4", 70, 10, 1_200, 15),
    "5090": GpuModel("RTX-5090", 575, 30, 3_500, 55, is_desktop=True),
    "4090": GpuModel("RTX-4090", 450, 20, 2_500, 35, is_desktop=True),
    "3090": GpuModel("RTX-3090", 350, 25, 1_200, 20, is_desktop=True),
    "MI300X": GpuModel("MI300X", 750, 130, 25_000, 200),
}
"""Maps a keyword in a GPU's name to its model. The first keyword that matches wins."""

_PRICE_IN_RENTED_HOURS: Final = 12_500
"""The median of price ÷ rent among the data centre GPUs above."""

KNOWN_NAMES: Final = tuple(model.name for model in _MODELS.values())


def find_gpu_model(name: str) -> GpuModel | None:
    """Find a GPU model by a free-form name, such as "NVIDIA H100 80GB HBM3". None if unknown."""
    words = set(re.split(r"[^A-Z0-9]+", name.upper().replace("RTX", " ")))
    return next((model for key, model in _MODELS.items() if words >= set(key.split())), None)


def gpu_model_or_guess(name: str) -> GpuModel:
    """Look up a GPU model. An unknown one gets the figures of a mid-range GPU."""
    printable = re.sub(r"[^ -~]", "", name).strip()[:31]
    return find_gpu_model(name) or GpuModel(printable or "GPU", 300, 30, 5_000, 50)


def usual_rent_usd6(name: str, price_usd6: int = 0) -> int:
    """Return a rough rent for one hour of a GPU model.

    An unknown model's rent follows from the price of one GPU. The issuer states that price, so the
    rent stays between a mid-range GPU's and the highest known one.
    """
    listed_usd6 = CENT * gpu_model_or_guess(name).rent_cents
    if find_gpu_model(name):
        return listed_usd6
    highest_usd6 = CENT * max(model.rent_cents for model in _MODELS.values())
    return min(max(price_usd6 // _PRICE_IN_RENTED_HOURS, listed_usd6), highest_usd6)
