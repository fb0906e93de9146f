"""The state that `rackstream up` keeps from one run to the next.

The state folder contains the chain's newest checkpoint, the databases, the agents' outboxes and the
gateway's prices. All are written atomically. `run.json` describes the cluster that they belong to:

- `cluster` is null until the setup has finished. If a run ends during setup, the next run starts
  afresh, because nobody has used the cluster yet.
- Once `cluster` is set, every later run continues with that cluster, even after a crash.

If this version cannot use the saved state, it refuses to start and leaves the state unchanged.
"""

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from rackstream.base.files.atomic import write_atomically
from rackstream.base.files.presence import exists
from rackstream.chain import deployments
from rackstream.chain.abi import released_abis
from rackstream.chain.contract_releases import finished, newest_name
from rackstream.chain.deployments import Deployment
from rackstream.domain.errors import RackstreamError
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.kit.processes import ProcessFailure
from rackstream.simulate.localnet.anvil import newest_block
from rackstream.simulate.localnet.workspace import Workspace, clear

FORMAT = 1
_FILE = "run.json"


class StateRefused(ProcessFailure):
    """An earlier run cannot be continued. Its saved state is left unchanged."""

    def __init__(self, folder: Path, why: str) -> None:
        super().__init__(
            f"the last run in {folder} cannot be continued: {why}\nNothing was changed. --fresh"
            " deletes that run and starts a new run (`make up ARGS=--fresh`); --out uses another"
            " folder."
        )


@dataclass(frozen=True)
class OwnCluster:
    """The cluster that consists of this machine's GPUs. `since` is its start in Unix seconds. If
    `uuids` is empty, the cluster has one synthetic GPU."""

    cluster_id: int
    since: int
    gpu_model: str
    uuids: list[str]


@dataclass(frozen=True)
class SavedRun:
    """A cluster that was running.

    Attributes:
        gpu_set_root: Merkle root of its registered GPUs, in hexadecimal.
        price_usd6: Price of a busy leased GPU-hour, in 10⁻⁶ dollars.
        second_cluster_id: The other live cluster; None in a run of an earlier version.
        offers_expire_at: The Unix time at which the standing offers expire and need posting again.
        own: The cluster of this machine's GPUs. None until a run uses `--model-server`.
        second_price_usd6: As `price_usd6`, in the other cluster. Earlier versions did not save it.
        has_wholesale: Whether the first cluster has a wholesale customer.
    """

    cluster_id: int
    first_epoch: int
    gpu_set_root: str
    price_usd6: int
    second_cluster_id: int | None = None
    offers_expire_at: int = 0
    own: OwnCluster | None = None
    second_price_usd6: int = 2_750_000
    has_wholesale: bool = False


def load(workspace: Workspace) -> SavedRun | None:
    """Load the run to continue, or return None if there is none. Raises StateRefused."""
    state = workspace.state
    if not exists(state) or not any(state.iterdir()):
        return None
    path = state / _FILE
    try:
        content = json.loads(path.read_text("utf-8"))
        if content["format"] != FORMAT:
            raise StateRefused(
                workspace.output,
                f"it was saved in format {content['format']}, but this version reads format"
                f" {FORMAT}",
            )
        if content["cluster"] is None:
            return None
        own = content["cluster"].get("own")
        saved = SavedRun(**{**content["cluster"], "own": own and OwnCluster(**own)})
    except FileNotFoundError:
        raise StateRefused(workspace.output, f"{path} is missing") from None
    except (OSError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise StateRefused(workspace.output, f"{path} cannot be read: {error}") from error
    if content["contracts"] not in map(_contracts, (newest_name(), *finished())):
        raise StateRefused(workspace.output, "it was made by a version with other contracts")
    if not exists(state / "postgres" / "PG_VERSION"):
        raise StateRefused(workspace.output, f"there is no database in {state / 'postgres'}")
    try:
        newest_block(state / "anvil.json")
        deployments.load(_records(workspace), LOCAL_CHAIN_ID)
    except (OSError, ValueError, RackstreamError) as error:
        raise StateRefused(workspace.output, str(error)) from error
    return saved


def begin(workspace: Workspace) -> None:
    """Delete an earlier run's state, and note that a new cluster is being set up."""
    workspace.state.mkdir(exist_ok=True)
    # Written first, so that a partly deleted state is never continued.
    _write(workspace, None)
    clear(workspace.state, keep=_FILE)


def save(workspace: Workspace, run: SavedRun, deployment: Deployment) -> None:
    """Save the run and its deployment record for later runs. The chain must have a checkpoint."""
    deployments.save(_records(workspace), deployment)
    _write(workspace, asdict(run))


def restore_record(workspace: Workspace, directory: Path) -> Deployment:
    """Restore this run's deployment record in `directory`, and return it.

    If the record there already includes this run's contracts, it is kept, because it may also list
    contracts that were deployed later. Any other record is replaced.
    """
    own = deployments.load(_records(workspace), LOCAL_CHAIN_ID)
    try:
        present = deployments.load(directory, LOCAL_CHAIN_ID)
    except RackstreamError:
        present = Deployment(LOCAL_CHAIN_ID)
    if _includes(present.contracts, own.contracts) and _includes(present.shares, own.shares):
        return present
    deployments.save(directory, own)
    return own


def serve_from(fleet: Path, url: str) -> None:
    """Update the URL of the model's server in the fleet file: its port may have changed."""
    content = json.loads(fleet.read_text("utf-8"))
    for upstream in content["upstreams"]:
        upstream["url"] = url
    _replace(fleet, content)


def _includes(whole: Mapping[Any, Any], part: Mapping[Any, Any]) -> bool:
    return all(whole.get(key) == value for key, value in part.items())


def _records(workspace: Workspace) -> Path:
    return workspace.state / "deployments"


def _contracts(release: str) -> str:
    """Hash the ABIs of all contracts in a release."""
    return to_hex(keccak256(json.dumps(released_abis(release), sort_keys=True).encode()))


def _write(workspace: Workspace, cluster: dict[str, Any] | None) -> None:
    content = {"format": FORMAT, "contracts": _contracts(newest_name()), "cluster": cluster}
    _replace(workspace.state / _FILE, content)


def _replace(path: Path, content: Mapping[str, Any]) -> None:
    write_atomically(path, json.dumps(content, indent=2).encode() + b"\n")
