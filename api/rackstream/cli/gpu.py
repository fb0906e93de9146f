"""Defines `rackstream gpu`, which checks the reports that GPUs sign. It needs no chain."""

import json
import re
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Final

import click

from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import InputFile, json_option

gpu = Noun("gpu", "Check that GPUs exist, using the reports that their chips sign.")

_MAX_FILE_BYTES: Final = 256_000_000
"""The maximum size of a file, in bytes. It is enough for about 20,000 chips."""


@dataclass(frozen=True, slots=True)
class _Verdict:
    """The result of checking one GPU's report. `reason` is set if the report was refused."""

    number: int
    family: str | None = None
    pdi: str | None = None
    nonce: str | None = None
    reason: str | None = None


def _nonce(_ctx: click.Context, _parameter: click.Parameter, text: str | None) -> bytes | None:
    if text is None:
        return None
    digits = re.fullmatch(r"(?:0x)?([0-9a-fA-F]{64})", text.strip())
    if digits is None:
        raise click.BadParameter("expected 64 hexadecimal digits, as from `openssl rand -hex 32`")
    return bytes.fromhex(digits[1])


@gpu.command()
@click.argument("file", type=InputFile())
@click.option("--nonce", metavar="HEX", callback=_nonce, help="The nonce that you gave the chips.")
@json_option
def verify(file: Path, nonce: bytes | None, is_json: bool) -> None:
    """List the chips in the output of `nvattest collect-evidence --format json`.

    The exit status is 1 if a report is refused, and 2 if the file cannot be read.
    """
    from rackstream.base.files.config import read_json
    from rackstream.domain.attestation.evidence_json import entries_of
    from rackstream.domain.errors import InvalidInput

    try:
        entries = entries_of(read_json(file, _MAX_FILE_BYTES))
    except InvalidInput as error:
        raise click.BadParameter(error.message, param_hint="FILE") from None
    verdicts = _once_each([_judge(number, entry, nonce) for number, entry in enumerate(entries, 1)])
    genuine = sum(verdict.reason is None for verdict in verdicts)
    if is_json:
        chips = [asdict(verdict) for verdict in verdicts]
        click.echo(json.dumps({"genuine": genuine, "chips": chips}, indent=2))
    else:
        for verdict in verdicts:
            chip = f"{verdict.family} {verdict.pdi}  genuine"
            result = chip if verdict.reason is None else f"refused: {verdict.reason}"
            click.echo(f"{verdict.number:>4}  {result}")
        click.echo(f"Genuine NVIDIA GPUs: {genuine:,} of {len(verdicts):,}.")
    if nonce is None and genuine:
        click.echo("Without --nonce these reports may be old, or somebody else's.", err=True)
    if genuine < len(verdicts):
        raise SystemExit(1)


def _judge(number: int, entry: object, nonce: bytes | None) -> _Verdict:
    from rackstream.domain.attestation import verifier
    from rackstream.domain.attestation.evidence_json import parse_entry

    try:
        evidence = parse_entry(entry)
        nonce = nonce or verifier.nonce_of(evidence.report)
        chip = verifier.verify(evidence, nonce)
    except verifier.ReportRefused as refusal:
        return _Verdict(number, reason=refusal.message)
    return _Verdict(number, chip.family, chip.pdi, nonce.hex())


def _once_each(verdicts: list[_Verdict]) -> list[_Verdict]:
    """Accept only the first report of each chip, so that one chip cannot pass for many GPUs."""
    first = {verdict.pdi: verdict.number for verdict in reversed(verdicts)}
    return [
        verdict
        if verdict.pdi is None or first[verdict.pdi] == verdict.number
        else replace(verdict, reason=f"chip {verdict.pdi} is already number {first[verdict.pdi]}")
        for verdict in verdicts
    ]
