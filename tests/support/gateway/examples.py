"""The Python examples of docs/inference.md, run as a reader runs them."""

import os
import re
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

PAGE = Path(__file__).resolve().parents[3] / "docs" / "inference.md"

BY_CLIENT, BY_KEY, BY_VOUCHER, BY_X402, RESPONSES, MESSAGES, BATCHES = re.findall(
    r"^```python\n(.*?)^```$", PAGE.read_text(), re.M | re.S
)


def run_example(
    example: str, folder: Path, changes: Mapping[str, str], environment: Mapping[str, str]
) -> str:
    """What it prints, in `folder`, with its local addresses exchanged for those of the test."""
    for printed, own in changes.items():
        assert printed in example, printed
        example = example.replace(printed, own)
    ended = subprocess.run(
        [sys.executable, "-c", example],
        cwd=folder,
        env=os.environ | environment,
        capture_output=True,
        text=True,
        check=False,
        timeout=120,
    )
    assert ended.returncode == 0, ended.stderr
    return ended.stdout.strip()
