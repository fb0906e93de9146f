"""A malicious reporter, as a process: `python -m tests.support.measuring.liar`.

It is the real reporter with patched methods. `RACKSTREAM_LIE` selects the attack:

- `figures`: computes all time as available and billable, in its own proposals and when it checks
  others.
- `omit`: leaves one shard's batches out of its proposals.
- `equivocate`: proposes correct figures to one peer, and one watt-hour more to the others in the
  same round.
- `out-of-turn`: does that in every round of the last finished epoch, even if it is not its turn.
"""

import os
import sys
from dataclasses import replace

from rackstream.base.store.samples.batches import BatchStore
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.reports import ClusterReport, Report
from rackstream.domain.telemetry.rounds import round_at
from rackstream.domain.telemetry.shards import StoredBatches
from rackstream.domain.types import Address, Epoch, Signature
from rackstream.oracle.__main__ import main
from rackstream.oracle.server.peers.client import Peer
from rackstream.oracle.server.peers.proposals import ClusterProposal, parse_proposal
from rackstream.oracle.server.quorum.proposer import Proposer
from rackstream.oracle.server.samples.sharded_evidence import ShardedEvidence

_true_part = ShardedEvidence._part
_true_read_shards = BatchStore.read_shards
_true_request = Proposer._request_signature
_true_run_once = Proposer.run_once

_out_of_turn: set[tuple[Epoch, int]] = set()


async def _inflated(self: ShardedEvidence, *arguments: object) -> ClusterProposal:
    truth = await _true_part(self, *arguments)
    everything = truth.report.figures.contracted_gpu_seconds
    figures = replace(
        truth.report.figures,
        available_gpu_seconds=everything,
        busy_gpu_seconds=everything,
        billable_gpu_seconds=everything,
    )
    return replace(truth, report=ClusterReport(figures, truth.report.sample_root))


async def _curtailed(self: BatchStore, *arguments, **options) -> dict[int, StoredBatches]:
    held = await _true_read_shards(self, *arguments, **options)
    return held | {min(held): StoredBatches()}


async def _request_another(
    self: Proposer, peer: Peer, body: bytes, report: Report
) -> tuple[Address, Signature] | None:
    if peer.address == min(one.address for one in self._others(self.watch.snapshot)):
        return await _true_request(self, peer, body, report)
    signed = parse_proposal(body)
    truth = signed.proposal
    lie = replace(truth, clusters=tuple(map(_altered, truth.clusters)))
    signature = await self.report_signer.signer.sign(lie.report.message(self.domain))
    return await _true_request(
        self, peer, lie.signed_json(signature, signed.rules_version), lie.report
    )


async def _run_out_of_turn(self: Proposer) -> bool:
    snapshot, now = self.watch.current(), self.clock.now()
    epoch = Epoch(epoch_at(now) - 1)
    round_ = round_at(now, epoch)
    if (epoch, round_) not in _out_of_turn:
        _out_of_turn.add((epoch, round_))
        truth = await self._compute(snapshot, epoch, round_, frozenset(snapshot.next_epochs))
        own = await self.report_signer.signer.sign(truth.report.message(self.domain))
        body = truth.signed_json(own, self.schedule.version_at(epoch))
        for peer in self._others(snapshot):
            await _request_another(self, peer, body, truth.report)
    return await _true_run_once(self)


def _altered(cluster: ClusterProposal) -> ClusterProposal:
    figures = cluster.report.figures
    more = replace(figures, energy_wh=figures.energy_wh + 1)
    return replace(cluster, report=replace(cluster.report, figures=more))


if __name__ == "__main__":
    lie = os.environ["RACKSTREAM_LIE"]
    if lie == "figures":
        ShardedEvidence._part = _inflated
    elif lie == "equivocate":
        Proposer._request_signature = _request_another
    elif lie == "out-of-turn":
        Proposer._request_signature = _request_another
        Proposer.run_once = _run_out_of_turn
    else:
        BatchStore.read_shards = _curtailed
    sys.exit(main())
