"""Asks GPU chips to sign a nonce. It uses NVIDIA's tool `nvattest`, or simulated chips."""

import asyncio
import os
import signal
import sys
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from itertools import chain
from typing import Final

import structlog

from rackstream.domain.attestation.evidence_json import entries_of, parse_entry
from rackstream.domain.attestation.promise import split_name
from rackstream.domain.attestation.verifier import Evidence, ReportRefused
from rackstream.domain.errors import InvalidInput, SourceUnavailable
from rackstream.domain.signing.codec import parse_json
from rackstream.oracle.recordings.simulated_chips import simulated_evidence

_log = structlog.get_logger(__name__)

Collector = Callable[[bytes, Mapping[str, str]], Awaitable[list[Evidence]]]
"""A function that asks chips to sign a nonce. Its second argument maps the wanted chips' ids (PDIs)
to GPU names. It may return evidence of other chips too. Raises SourceUnavailable."""

DEADLINE_SECONDS: Final = 60.0
_MAX_OUTPUT_BYTES: Final = 64 * 1024 * 1024
_ERROR_BYTES: Final = 300


def command_collector(
    command: Sequence[str], environment: Mapping[str, str], seconds: float = DEADLINE_SECONDS
) -> Collector:
    """Create a collector that runs `command`, with the hexadecimal nonce as last argument."""

    async def collect(nonce: bytes, _: Mapping[str, str]) -> list[Evidence]:
        output = await _run([*command, nonce.hex()], environment, seconds)
        try:
            entries = entries_of(parse_json(output, "the output"))
        except InvalidInput as error:
            raise SourceUnavailable(f"{command[0]}: {error.message}") from None
        found = []
        for entry in entries:
            # Skip a damaged entry. Its GPU is then reported as not having answered.
            with suppress(ReportRefused):
                found.append(parse_entry(entry))
        return found

    return collect


def nvattest_collector(
    command: Sequence[str], environment: Mapping[str, str], seconds: float = DEADLINE_SECONDS
) -> Collector:
    """Create a collector that runs `command`, and falls back to querying each GPU through NVML. The
    fallback is needed because `nvattest` returns nothing if a single GPU fails."""

    async def ask(name: str, nonce: bytes) -> list[Evidence]:
        own = [sys.executable, "-m", "rackstream.oracle.agent.chip_report", split_name(name).base]
        try:
            return await command_collector(own, environment, seconds)(nonce, {})
        except SourceUnavailable as error:
            _log.warning("GPU gave no report", gpu=name, reason=error.message)
            return []

    async def collect(nonce: bytes, wanted: Mapping[str, str]) -> list[Evidence]:
        try:
            return await command_collector(command, environment, seconds)(nonce, wanted)
        except SourceUnavailable:
            answers = await asyncio.gather(*(ask(name, nonce) for name in wanted.values()))
            if not any(answers):
                raise
            return list(chain.from_iterable(answers))

    return collect


def simulated_collector(family: str) -> Collector:
    async def collect(nonce: bytes, pdis: Mapping[str, str]) -> list[Evidence]:
        return await asyncio.to_thread(
            lambda: [simulated_evidence(family, pdi, nonce) for pdi in pdis]
        )

    return collect


async def _run(command: Sequence[str], environment: Mapping[str, str], seconds: float) -> bytes:
    try:
        process = await asyncio.create_subprocess_exec(
            *command,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
            env=environment,
            start_new_session=True,
        )
    except OSError as error:
        raise SourceUnavailable(f"{command[0]} cannot be started: {error.strerror}") from None
    try:
        async with asyncio.timeout(seconds):
            output, errors = await asyncio.gather(_read(process.stdout), _read(process.stderr))
            status = await process.wait()
    except BaseException as error:
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
        # Do not wait for a process that hangs in the driver: it never exits.
        with suppress(TimeoutError):
            await asyncio.wait_for(process.wait(), 1.0)
        if isinstance(error, TimeoutError):
            raise SourceUnavailable(f"{command[0]} did not end within {seconds:g} s") from None
        raise
    if status:
        said = (errors or output)[-_ERROR_BYTES:].decode(errors="replace").strip()
        raise SourceUnavailable(f"{command[0]} ended with status {status}: {said}")
    return output


async def _read(stream: asyncio.StreamReader | None) -> bytes:
    assert stream is not None
    content = bytearray()
    while chunk := await stream.read(2**16):
        content += chunk
        if len(content) > _MAX_OUTPUT_BYTES:
            raise SourceUnavailable(
                f"the attestation command wrote more than {_MAX_OUTPUT_BYTES} bytes"
            )
    return bytes(content)
