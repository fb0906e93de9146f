"""The package's floors and their rooms. A module imports only what comes before it."""

import os
import re
from graphlib import TopologicalSorter
from pathlib import Path

import pytest

from tests.architecture.tree import PACKAGE, ROOT, files, module_name, package_imports

ORDER = {
    "": "version domain base chain kit client access oracle own sell finance invest host"
    " library cli console simulate testing __main__",
    "domain": "types redaction formatting errors amounts terms"
    " signing telemetry attestation payments leases revenue",
    "base": "clock concurrency countries deadline logs option_names programs schemas"
    " files http keys settings store tables",
    "oracle": "recordings archive audit agent reporters server app __main__",
    "oracle/server": "errors onchain peers proofs monitoring samples quorum queries reporter"
    " assembly http preflight relay worker",
    "own": "platform instalments clusters shares income",
    "sell": "fleet gateway ngram prepayments payments sales leases power",
    "sell/gateway": "core_use ticks errors billing metrics refused_payers inference vouchers x402"
    " payment_methods preflight body_budget rejections group gateway answering routes"
    " receipt_routes sales_routes app __main__",
    "finance": "offerings loans votes auctions",
    "invest": "notices duties trades outlooks history parties share_loans portfolios holders"
    " statement",
    "host": "keeper admissions notify web machine",
    "library": "shortcuts values bridges results running reports underwriting creation simulating"
    " verbs platform_client connecting",
    "simulate": "localnet readings local up demo scenario backtesting",
}
"""The entries of each ordered folder, from the ground up."""

CORE_SERVICES = ("oracle/agent", "oracle/server", "oracle/app", "sell/gateway")

TESTS_OUTSIDE_THE_PACKAGE = {"contracts", "symbolic", "toolchain"}


def _imports() -> dict[str, set[str]]:
    # The package's own `__init__` only names its public classes, which it imports on first use.
    paths = (path for path in files("api/rackstream", ".py") if path != PACKAGE / "__init__.py")
    return {module_name(path): package_imports(path) for path in paths}


def _entries(folder: Path) -> set[str]:
    names = {path.relative_to(folder).parts[0] for path in files(str(folder), ".py")}
    return {name.removesuffix(".py") for name in names} - {"__init__"}


def _runs_upward(importer: str, imported: str) -> bool:
    folder = os.path.commonpath([importer, imported])
    if folder not in ORDER or folder in (importer, imported):
        return False
    depth = len(Path(folder).parts)
    place = ORDER[folder].split().index
    return place(imported.split("/")[depth]) > place(importer.split("/")[depth])


@pytest.mark.parametrize("folder", ORDER)
def test_order__of_a_folder__lists_each_of_its_entries(folder):
    assert sorted(ORDER[folder].split()) == sorted(_entries(PACKAGE / folder))


def test_imports__in_an_ordered_folder__never_run_upward():
    upward = [
        f"{importer} imports {imported}"
        for importer, imports in _imports().items()
        for imported in sorted(imports)
        if _runs_upward(importer, imported)
    ]
    assert not upward


def test_imports__within_chain__form_no_circle():
    imports = {
        name: imported - {"chain"}
        for name, imported in _imports().items()
        if name.startswith("chain/")
    }
    assert set(TopologicalSorter(imports).static_order()) >= imports.keys()


def test_core_services__through_any_module__load_no_feature():
    """`chain/explain` loads the features' messages by name, so they must not reach it either."""
    imports = _imports()
    reached = {name for name in imports if name.startswith(CORE_SERVICES)}
    while further := {module for name in reached for module in imports.get(name, ())} - reached:
        reached |= further

    assert "chain/node" in reached
    rooms = {path.parent for path in PACKAGE.glob("*/*/plans*")}
    features = tuple(module_name(room) for room in rooms)
    assert "own/income" in features
    assert not [name for name in reached if name.startswith((*features, "chain/explain"))]


def test_readmes__of_the_package_and_each_floor__show_the_same_order():
    floors = [name for name in ORDER[""].split() if (PACKAGE / name).is_dir()]
    overview = (ROOT / "api" / "README.md").read_text()
    assert re.findall(r"(?m)^\| \[(\w+)\]", overview) == floors
    for floor in floors:
        rooms = re.findall(r"(?m)^\| `(\w+)/` \|", (PACKAGE / floor / "README.md").read_text())
        if floor in ORDER:
            assert rooms == [
                name for name in ORDER[floor].split() if (PACKAGE / floor / name).is_dir()
            ]


def test_unit_tests__folders__mirror_the_package():
    unit = ROOT / "tests" / "unit"
    folders = {path.parent.relative_to(unit) for path in files("tests/unit", ".py")}
    own = [folder for folder in folders if TESTS_OUTSIDE_THE_PACKAGE.isdisjoint(folder.parts[:1])]
    assert not [folder for folder in own if not (PACKAGE / Path(*folder.parts[:2])).is_dir()]
