"""Appends the chip's device id (PDI) to each GPU's name, if the meter cannot read that id."""

from collections.abc import Iterable
from dataclasses import replace

from rackstream.domain.attestation.promise import split_name
from rackstream.oracle.agent.sources.meter import Meter, Readings


class NamedChips:
    """Wraps a `Meter`, and replaces each GPU's UUID with the GPU's full name from `names`. A full
    name consists of the UUID and the chip's device id."""

    def __init__(self, meter: Meter, names: Iterable[str]) -> None:
        self._meter = meter
        self._names = {split_name(name).base: name for name in names}
        self.poll_ms = meter.poll_ms
        self.deadline_seconds = meter.deadline_seconds

    async def read(self) -> Readings:
        readings = await self._meter.read()
        gpus = (replace(gpu, uuid=self._names.get(gpu.uuid, gpu.uuid)) for gpu in readings.gpus)
        return replace(readings, gpus=tuple(gpus))

    async def release(self) -> None:
        await self._meter.release()

    async def close(self) -> None:
        await self._meter.close()
