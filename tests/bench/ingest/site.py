"""A cluster of any size with eight GPUs a node, and an hour of its batches.

The last five minutes are signed requests. Earlier minutes are written into the reporters' databases
as blocks. Signing those too would take ten times as long as the benchmark, so most have random
roots and signatures of the right size. The close does not verify them again.
"""

import gc
import multiprocessing
import random
import signal
from collections import defaultdict
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
import psycopg

from rackstream.base.store.samples.batches import INSERT_BLOCK
from rackstream.domain.signing.codec import address_bytes
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.blocks import BatchColumns
from rackstream.domain.telemetry.epochs import epoch_window_ms
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.packed_batches import unpack_batches
from rackstream.domain.telemetry.samples import sign_batch
from rackstream.domain.telemetry.sequences import Run, Sequences
from rackstream.domain.types import STILL_IN_SERVICE_MS
from tests.support.measuring.reporting import CLUSTER, FIRST_EPOCH

NODE_GPUS = 8
MINUTE_MS = 60_000
START_MS, END_MS = epoch_window_ms(FIRST_EPOCH)
FIRST_MINUTE = -5
"""The close also reads the five minutes before the hour."""


class Node(NamedTuple):
    signer: Signer
    gpu_ids: list[bytes]


class Site:
    """The GPUs. All batches of `probed_shard` are real, so that its proofs can be verified."""

    def __init__(self, gpus: int) -> None:
        self.shards: defaultdict[int, list[Node]] = defaultdict(list)
        records = []
        for number in range(gpus // NODE_GPUS):
            signer = Signer(keccak256(b"node %d" % number))
            own = [
                GpuRecord(f"GPU-{number}-{slot}", signer.address, 0, STILL_IN_SERVICE_MS, MINUTE_MS)
                for slot in range(NODE_GPUS)
            ]
            records += own
            node = Node(signer, sorted(gpu.gpu_id for gpu in own))
            self.shards[address_bytes(signer.address)[0]].append(node)
        # As folding orders them.
        for nodes in self.shards.values():
            nodes.sort(key=lambda node: address_bytes(node.signer.address))
        self.gpus = GpuSet(CLUSTER, records)
        self.probed_shard = min(self.shards)


@dataclass(frozen=True)
class Hour:
    """What to prepare. The minutes from `live_from` on become requests. The database `lagging`
    lacks a tenth of the other batches, which are real."""

    site: Site
    domain: Eip712Domain
    databases: Sequence[str]
    live_from: int
    lagging: str | None = None


_hour: Hour


def prepare(hour: Hour) -> list[list[bytes]]:
    """Fill the databases. Returns the bodies of each live minute, in random order."""
    global _hour
    _hour = hour
    with multiprocessing.get_context("fork").Pool(initializer=_start_worker) as pool:
        shards = pool.map(_prepare_shard, sorted(hour.site.shards), chunksize=4)
    minutes = [
        [body for bodies in minute for body in bodies] for minute in zip(*shards, strict=True)
    ]
    for bodies in minutes:
        random.Random(0).shuffle(bodies)
    return minutes


def _start_worker() -> None:
    gc.freeze()
    # ape's handler would run the parent's clean-up, which deletes the database.
    signal.signal(signal.SIGTERM, signal.SIG_DFL)


def _prepare_shard(shard: int) -> list[list[bytes]]:
    hour, nodes, rng = _hour, _hour.site.shards[shard], np.random.default_rng(shard)
    signers = {node.signer.address: node.signer for node in nodes}

    def signed(columns, chosen=None):
        for found in unpack_batches(columns.to_packed(chosen)):
            batch = found.signed.batch
            yield sign_batch(batch, signers[batch.agent], hour.domain)

    with ExitStack() as stack:
        connections = {
            url: stack.enter_context(psycopg.connect(url.replace("+psycopg", "")))
            for url in hour.databases
        }
        missed = rng.random((len(nodes), hour.live_from - FIRST_MINUTE)) < (
            0.1 if hour.lagging else 0
        )
        for first in range(FIRST_MINUTE, hour.live_from, 5):
            minutes = range(first, min(first + 5, hour.live_from))
            columns = _columns(nodes, minutes, rng)
            is_missed = missed[:, first - FIRST_MINUTE :][:, : len(minutes)].ravel()
            is_real = is_missed | (shard == hour.site.probed_shard)
            for at, batch in zip(np.flatnonzero(is_real), signed(columns, is_real), strict=True):
                columns.batches["samples_root"][at] = batch.batch.samples_root
                columns.batches["signature"][at] = batch.signature
            block = columns.to_block()
            for url, connection in connections.items():
                own = columns
                if url == hour.lagging:
                    own = BatchColumns.from_packed(columns.to_packed(~is_missed))
                connection.execute(
                    INSERT_BLOCK,
                    (
                        CLUSTER,
                        shard,
                        *(START_MS + minute * MINUTE_MS for minute in (first, minutes[-1])),
                        len(own) * NODE_GPUS,
                        *(block if own is columns else own.to_block())[:4],
                    ),
                )
        last_ms = START_MS + (hour.live_from - 1) * MINUTE_MS
        for url, connection in connections.items():
            runs = [_runs(row if url == hour.lagging else row & False) for row in missed]
            connection.execute(
                "insert into agents (cluster_id, agent, runs, through_ms)"
                " select %s, unnest(%b), unnest(%b), %s",
                (CLUSTER, list(map(address_bytes, signers)), runs, last_ms),
            )
    return [
        [batch.to_json() for batch in signed(_columns(nodes, [minute], rng))]
        for minute in range(hour.live_from, 60)
    ]


def _runs(is_missed) -> bytes:
    """An agent's stored sequence numbers, one for each minute that is not missed."""
    edges = np.flatnonzero(np.diff(np.concatenate([[True], is_missed, [True]]))).tolist()
    first_ms = START_MS + FIRST_MINUTE * MINUTE_MS
    runs = [
        Run(start + 1, first_ms + start * MINUTE_MS, end, first_ms + (end - 1) * MINUTE_MS)
        for start, end in zip(edges[::2], edges[1::2], strict=True)
    ]
    return Sequences(runs).pack()


def _columns(nodes: Sequence[Node], minutes: Sequence[int], rng) -> BatchColumns:
    """A batch of each node for each minute. Utilisation and energy are random."""
    count = len(nodes) * len(minutes)
    minute = np.tile(minutes, len(nodes))
    at_ms = START_MS + minute * MINUTE_MS
    agents = np.array([address_bytes(node.signer.address) for node in nodes], "V20")
    batches = {
        "count": np.full(count, NODE_GPUS, "<u4"),
        "cluster_id": np.full(count, CLUSTER, "<u4"),
        "agent": np.repeat(agents, len(minutes)),
        "sequence": (minute - FIRST_MINUTE + 1).astype("<u8"),
        "through_ms": np.where(minute == 59, END_MS, at_ms).astype("<u8"),
        "received_at_ms": (at_ms + rng.integers(50_000, size=count)).astype("<u8"),
        "energy_source": np.zeros(count, "u1"),
        "samples_root": np.frombuffer(bytearray(rng.bytes(32 * count)), "V32"),
        "signature": np.frombuffer(bytearray(rng.bytes(65 * count)), "V65"),
    }
    node = np.repeat(np.arange(len(nodes)), len(minutes))
    gpu = (node[:, None] * NODE_GPUS + np.arange(NODE_GPUS)).ravel()
    busy = rng.integers(10_001, size=len(gpu))
    # About 400 W, from another counter for each GPU.
    energy = gpu * 987_654_321 + np.repeat(minute + 10, NODE_GPUS) * 24_000_000
    samples = {
        "gpu": gpu.astype("<u4"),
        "at_ms": np.repeat(at_ms, NODE_GPUS).astype("<u8"),
        "busy_bps": busy.astype("<u2"),
        "billable_bps": (busy * rng.random(len(gpu))).astype("<u2"),
        "energy_mj": (energy + rng.integers(12_000_000, size=len(gpu))).astype("<u8"),
        "xid": np.zeros(len(gpu), "<u2"),
    }
    gpu_ids = np.frombuffer(b"".join(id_ for node in nodes for id_ in node.gpu_ids), "V32")
    return BatchColumns.of(batches, samples, gpu_ids)
