"""Reads a text file that lists GPUs.

Unknown lines are rejected, because the tool that wrote the file may have printed an error in it.
"""

import re
from pathlib import Path
from typing import Final

from rackstream.base.files.config import read_text
from rackstream.domain.attestation.promise import split_name
from rackstream.domain.errors import InvalidInput
from rackstream.domain.types import MAX_GPUS
from rackstream.oracle.recordings.gpu_metrics import is_serial_number

_MAX_LINE_CHARS: Final = 1_000

_UUID: Final = r"GPU-[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_UUID_IN_LINE: Final = re.compile(rf"(?<![\w-]){_UUID}(?![\w-])", re.IGNORECASE)
_NVIDIA_NAME: Final = re.compile(r"GPU-(?!Util\b)[\w-]+", re.ASCII)
_SERIAL_NUMBER: Final = re.compile(r"(?=.*\d)\w[\w-]*", re.ASCII)
# The labels of `nvidia-smi -L` and `-q`, `amd-smi static` and `rocm-smi --showserial`.
_LABELLED: Final = re.compile(r"(?:UUID|PRODUCT_SERIAL|Serial Number)\s*:\s*([^)]*)\)?$")
_MIG_INSTANCE: Final = re.compile(r"(?<![\w-])MIG-(?:GPU-)?[0-9a-f]")
_HEADER: Final = re.compile(r"(?=.*(?:uuid|serial))[a-z_.,;\"\s]+", re.IGNORECASE)


def listed_in(path: Path) -> list[str]:
    """Read GPU names (NVIDIA UUIDs or AMD serial numbers) from a file. Raises InvalidInput."""
    names: list[str] = []
    for number, text in enumerate(read_text(path, 200 * MAX_GPUS).split("\n"), 1):
        line = text.strip().strip('\ufeff",;').strip()
        if not line or line.startswith("#"):
            continue
        found = _names_in(line) if len(line) <= _MAX_LINE_CHARS else None
        if found is None:
            raise InvalidInput(
                f"line {number} of {path} names no GPU: {line[:100]!r}. Expected a UUID or a"
                f" serial number. Remove the line, unless it is an error from `nvidia-smi -L`:"
                f" then the list is incomplete",
                value=line[:100],
            )
        names += found
    if not names:
        raise InvalidInput(f"{path} names no GPU: write it with `nvidia-smi -L`", value=str(path))
    others = [name for name in names if not name.startswith("GPU-")]
    if 0 < len(others) < len(names):
        raise InvalidInput(
            f"{others[0]!r} is not an NVIDIA UUID like the other GPUs in {path}: remove it. If it"
            f" is a serial number, put it in a separate file and use --add",
            value=others[0],
        )
    return names


def _names_in(line: str) -> list[str] | None:
    """The GPUs in a line. Empty for a header or a MIG instance; None for any other text."""
    if (parts := split_name(line)).pdi and _NVIDIA_NAME.fullmatch(parts.base):
        return [line]
    if uuids := _UUID_IN_LINE.findall(line):
        # A GPU's id is the hash of its UUID as the driver spells it.
        return ["GPU-" + uuid[4:].lower() for uuid in uuids]
    if _MIG_INSTANCE.search(line) or _HEADER.fullmatch(line):
        return []
    labelled = _LABELLED.search(line)
    name = labelled[1].strip() if labelled else line
    is_serial = _SERIAL_NUMBER.fullmatch(name) and is_serial_number(name)
    return [name] if is_serial or _NVIDIA_NAME.fullmatch(name) else None
