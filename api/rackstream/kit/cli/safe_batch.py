"""Writes a plan as a batch file that Safe's Transaction Builder imports."""

import json
import time
from pathlib import Path
from typing import Any

from rackstream.base.files.atomic import write_export
from rackstream.chain.plan import Plan
from rackstream.domain.errors import ConfigurationError
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import Address


def write_batch(path: Path, plan: Plan, chain_id: int, safe: Address) -> None:
    """Write a plan's batch file. Raises ConfigurationError if it cannot be written."""
    batch: dict[str, Any] = {
        "version": "1.0",
        "chainId": str(chain_id),
        "createdAt": int(time.time() * 1_000),
        "meta": {
            "name": path.stem,
            "description": " ".join([*plan.terms, *(step.text for step in plan.steps)]),
            "createdFromSafeAddress": safe,
        },
        "transactions": [
            {"to": step.to, "value": str(step.wei), "data": to_hex(step.data)}
            for step in plan.steps
        ],
    }
    batch["meta"]["checksum"] = checksum({**batch, "meta": {**batch["meta"], "name": None}})
    try:
        write_export(path, (json.dumps(batch, indent=2) + "\n").encode())
    except OSError as error:
        raise ConfigurationError(f"{path} cannot be written: {error.strerror}") from error


def checksum(batch: object) -> str:
    """Compute the batch's checksum. Without it, the Transaction Builder warns of a modified
    file."""
    return to_hex(keccak256(_canonical(batch).encode()))


def _canonical(value: object) -> str:
    """Serialise a value for Safe's checksum. An object becomes the list of its sorted keys,
    followed by each value with a trailing comma."""
    if isinstance(value, dict):
        keys = sorted(value)
        return "{" + _canonical(keys) + "".join(f"{_canonical(value[key])}," for key in keys) + "}"
    if isinstance(value, list):
        return f"[{','.join(map(_canonical, value))}]"
    return json.dumps(value, ensure_ascii=False)
