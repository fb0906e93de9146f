"""Asks GPU chips to sign a nonce. It uses NVIDIA's tool `nvattest`, or simulated chips."""

import asyncio
import os
import signal
import subprocess
import sys
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from itertools import chain
from typing import Final, override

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
_KILL_SECONDS: Final = 5.0
_STDOUT: Final = 1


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


class _Output(asyncio.SubprocessProtocol):
    """Collects what a command writes, up to a limit."""

    def __init__(self) -> None:
        self.results = bytearray()
        self.errors = bytearray()
        self.complete = asyncio.Event()
        """Set once the command has ended, or has written too much."""
        self.closed = asyncio.Event()
        """Set once the command has ended, and its pipes are closed."""

    @property
    def is_too_long(self) -> bool:
        return len(self.results) + len(self.errors) > _MAX_OUTPUT_BYTES

    @override
    def pipe_data_received(self, fd: int, data: bytes) -> None:
        (self.results if fd == _STDOUT else self.errors).extend(data)
        if self.is_too_long:
            self.complete.set()

    @override
    def connection_lost(self, exc: Exception | None) -> None:
        self.complete.set()
        self.closed.set()


async def _run(command: Sequence[str], environment: Mapping[str, str], seconds: float) -> bytes:
    # Unlike `create_subprocess_exec`, this gives the transport. Only that can close the pipes,
    # which a process that survives the kill would otherwise keep open.
    try:
        transport, output = await asyncio.get_running_loop().subprocess_exec(
            _Output, *command, stdin=subprocess.DEVNULL, env=environment, start_new_session=True
        )
    except OSError as error:
        raise SourceUnavailable(f"{command[0]} cannot be started: {error.strerror}") from None
    try:
        await asyncio.wait_for(output.complete.wait(), seconds)
    except TimeoutError:
        raise SourceUnavailable(f"{command[0]} did not end within {seconds:g} s") from None
    finally:
        await _end(transport, output)
    if output.is_too_long:
        raise SourceUnavailable(f"{command[0]} wrote more than {_MAX_OUTPUT_BYTES} bytes")
    if status := transport.get_returncode():
        said = (output.errors or output.results)[-_ERROR_BYTES:].decode(errors="replace").strip()
        raise SourceUnavailable(f"{command[0]} ended with status {status}: {said}")
    return bytes(output.results)


async def _end(transport: asyncio.SubprocessTransport, output: _Output) -> None:
    """Kill what is left of the command, and close its pipes."""
    if not output.closed.is_set():
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(transport.get_pid(), signal.SIGKILL)
    transport.close()
    # Do not wait for a process that hangs in the driver: it never exits.
    with suppress(TimeoutError):
        await asyncio.wait_for(output.closed.wait(), _KILL_SECONDS)
