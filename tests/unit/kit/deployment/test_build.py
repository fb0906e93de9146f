"""What is compiled again after a change."""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from rackstream.kit.deployment.contract_build import dependents, ensure_compiled

SOURCES = {
    "contracts/Base.sol": "contract Base {}",
    "contracts/lib/Maths.sol": "library Maths {}",
    "contracts/Middle.sol": 'import {Base} from "./Base.sol";\ncontract Middle is Base {}',
    "contracts/Top.sol": 'import {\n    Middle\n} from "./Middle.sol";\ncontract Top is Middle {}',
    "contracts/lib/Other.sol": 'import {Maths} from "./Maths.sol";\ncontract Other {}',
    "ape-config.yaml": "solidity:\n",
    "package-lock.json": "{}",
}


ALL_CONTRACTS = {"Base", "Maths", "Middle", "Top", "Other"}


@dataclass
class Project:
    """Sources and their cache; what it compiles tells which state of its source it is of."""

    root: Path

    @property
    def cache(self) -> Path:
        return self.root / ".build" / "__local__.json"

    def compile(self) -> set[str]:
        """The contracts that were compiled anew."""
        return {Path(name).stem for name in ensure_compiled(self.root, self._load)}

    def write(self, name: str, text: str) -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def contracts(self) -> dict[str, str]:
        contracts = json.loads(self.cache.read_text())["contractTypes"]
        return {name: contract["deploymentBytecode"] for name, contract in contracts.items()}

    def _load(self) -> None:
        """As ape does: what the cache has is not compiled again."""
        manifest: dict[str, Any] = {"sources": {}, "contractTypes": {}, "manifest": "ethpm/3"}
        if self.cache.exists():
            manifest = json.loads(self.cache.read_text())
        for path in (self.root / "contracts").rglob("*.sol"):
            source = path.relative_to(self.root).as_posix()
            manifest["sources"].setdefault(source, {"content": path.read_text()})
            manifest["contractTypes"].setdefault(
                path.stem, {"sourceId": source, "deploymentBytecode": path.read_text()}
            )
        assert set(manifest["sources"]) == {
            contract["sourceId"] for contract in manifest["contractTypes"].values()
        }
        self.cache.write_text(json.dumps(manifest))


@pytest.fixture
def compiled_project(tmp_path: Path) -> Project:
    compiled_project = Project(tmp_path)
    for name, text in SOURCES.items():
        compiled_project.write(name, text)
    assert compiled_project.compile() == ALL_CONTRACTS
    return compiled_project


def test_ensure_compiled__nothing_changed__compiles_nothing(compiled_project):
    assert compiled_project.compile() == set()


def test_ensure_compiled__a_base_changed__compiles_all_that_import_it(compiled_project):
    """Top imports Middle, which imports Base."""
    compiled_project.write("contracts/Base.sol", "contract Base { uint256 a; }")
    assert compiled_project.compile() == {"Base", "Middle", "Top"}
    assert compiled_project.contracts()["Base"] == "contract Base { uint256 a; }"
    assert compiled_project.compile() == set()


def test_ensure_compiled__a_source_is_gone__compiles_its_users(compiled_project):
    """Other imports Maths."""
    (compiled_project.root / "contracts/lib/Maths.sol").unlink()
    assert compiled_project.compile() == {"Maths", "Other"}
    assert set(compiled_project.contracts()) == {"Base", "Middle", "Top", "Other"}


@pytest.mark.parametrize("name", ["ape-config.yaml", "package-lock.json"])
def test_ensure_compiled__settings_changed__compiles_all(compiled_project, name):
    compiled_project.write(name, "something else")
    assert compiled_project.compile() == ALL_CONTRACTS


def test_ensure_compiled__no_record_of_the_last_build__compiles_all(compiled_project):
    (compiled_project.root / ".build" / "compiled.json").unlink()
    assert compiled_project.compile() == ALL_CONTRACTS


def test_ensure_compiled__truncated_cache__compiles_all(compiled_project):
    compiled_project.cache.write_text('{"sources": ')
    assert compiled_project.compile() == ALL_CONTRACTS


def test_ensure_compiled__no_cache__compiles_all(compiled_project):
    compiled_project.cache.unlink()
    assert compiled_project.compile() == ALL_CONTRACTS


def test_ensure_compiled__stale_cache_is_restored__compiles_everything(compiled_project):
    """Another process read the cache before the change, and writes its old copy back."""
    old = compiled_project.cache.read_text()
    compiled_project.write("contracts/Base.sol", "contract Base { uint256 a; }")
    compiled_project.compile()
    compiled_project.cache.write_text(old)
    assert compiled_project.compile() == ALL_CONTRACTS
    assert compiled_project.contracts()["Base"] == "contract Base { uint256 a; }"


def test_ensure_compiled__stopped_while_compiling__compiles_the_same_again(compiled_project):
    """Top imports Middle, which imports Base."""
    compiled_project.write("contracts/Base.sol", "contract Base { uint256 a; }")

    def stop() -> None:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        ensure_compiled(compiled_project.root, stop)
    assert {"Base", "Middle", "Top"} <= compiled_project.compile()
    assert compiled_project.contracts()["Base"] == "contract Base { uint256 a; }"


def test_dependents__circular_imports__terminates():
    imports = {"a": frozenset({"b"}), "b": frozenset({"a"}), "c": frozenset({"d"})}
    assert dependents(imports, ["a"]) == {"a", "b"}
