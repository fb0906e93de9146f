"""The operator's log of replaced GPUs: the old and the new UUID in each line, oldest first."""

import csv
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from rackstream.base.files.config import MAX_BYTES, read_text
from rackstream.domain.errors import Malformed
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.telemetry.gpu_set import GpuSet


def read(path: Path) -> list[tuple[str, str]]:
    """Read (old, new) UUID pairs from a text or CSV file. Raises InvalidInput."""
    pairs = []
    for number, line in enumerate(read_text(path, MAX_BYTES).splitlines(), 1):
        if line.lstrip().startswith("#"):
            continue
        delimiter = next((mark for mark in ",;\t" if mark in line), " ")
        try:
            (cells,) = csv.reader([line], delimiter=delimiter, skipinitialspace=True)
        except csv.Error:
            cells = [line]
        uuids = [cell.strip() for cell in cells if cell.strip()]
        if not uuids or [uuid.lower() for uuid in uuids] == ["old", "new"]:
            continue
        if len(uuids) != 2:
            raise Malformed(f"{path}, line {number}", line, "the old and the new UUID")
        pairs.append((uuids[0], uuids[1]))
    return pairs


def outstanding(pairs: Sequence[tuple[str, str]], gpus: GpuSet) -> list[tuple[str, str]]:
    """Return the GPU replacements that the manifest does not reflect yet.

    A GPU can be replaced several times, and a repaired GPU can return, so a pair cannot be judged
    alone. First skip the longest prefix of `pairs` whose result agrees with the manifest. Then skip
    each pair whose old GPU is gone and whose new GPU is listed, unless another remaining pair names
    one of the two.
    """

    def is_listed(uuid: str) -> bool:
        return gpu_id_of(uuid) in gpus

    done = 0
    disagreeing: set[str] = set()
    for count, (old, new) in enumerate(pairs, 1):
        for uuid, is_expected in ((old, False), (new, True)):
            disagreeing.discard(uuid)
            if is_listed(uuid) != is_expected:
                disagreeing.add(uuid)
        if not disagreeing and old != new:
            done = count
    named = Counter(uuid for pair in pairs[done:] for uuid in pair)
    return [
        (old, new)
        for old, new in pairs[done:]
        if is_listed(old) or not is_listed(new) or named[old] > 1 or named[new] > 1
    ]
