"""HTTP client for the other reporters. Callers must verify or recompute everything it returns."""

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

import httpx

from rackstream.base.http.limited import AsyncLimitedClient, at_most
from rackstream.domain.attestation.proofs import MAX_PROOF_BYTES
from rackstream.domain.errors import Malformed, PeerUnavailable, ProposalRefused, reason_of
from rackstream.domain.signing.codec import (
    parse_hex,
    parse_json,
    parse_list,
    parse_object,
    parse_uint,
    to_hex,
)
from rackstream.domain.telemetry.rules import RuleSchedule, parse_schedule
from rackstream.domain.telemetry.shards import parse_shard_roots
from rackstream.domain.types import (
    MAX_BATCH_BYTES,
    UINT32_MAX,
    Address,
    ClusterId,
    Digest,
    Epoch,
    Signature,
)
from rackstream.oracle.server.errors import GpuSetUnknown
from rackstream.oracle.server.peers.proposals import MAX_PROPOSAL_BYTES, parse_ids

# Sized for the largest response: a whole GPU manifest, which earlier releases send unpaged.
MAX_ANSWER_BYTES: Final = 64 * 1024 * 1024

MAX_CLUSTERS_ASKED: Final = 256
"""The most clusters in one request. It keeps the URL below the 8 KiB that proxies allow."""

MAX_BATCHES_ASKED: Final = 5_000
MAX_LINES_BYTES: Final = 32 * 1024 * 1024
"""The maximum size of a response with a shard's batches."""

_MAX_LINES: Final = 20_000
_MAX_PROOFS: Final = 2_000_000

# httpx reports an invalid URL only when it is used.
_FAILURES: Final = (httpx.HTTPError, httpx.InvalidURL)


class Peer:
    def __init__(self, address: Address, url: str, client: httpx.AsyncClient) -> None:
        self.address = address
        self.url = url.rstrip("/")
        self._client = client

    async def rule_schedule(self) -> RuleSchedule:
        """Fetch the peer's schedule of rule versions. This works even while the peer is not ready.

        Raises PeerUnavailable, or Malformed (also if another reporter answers at this URL).
        """
        ready_or_not = (httpx.codes.OK, httpx.codes.SERVICE_UNAVAILABLE)
        answer = await self._json("/readyz", accepted=ready_or_not)
        if answer.get("reporter") != self.address:
            raise Malformed(
                "the address of the reporter that answered", answer.get("reporter"), self.address
            )
        return parse_schedule(answer.get("rules"))

    async def batch_ids(self, clusters: Collection[ClusterId], epoch: Epoch) -> tuple[Digest, ...]:
        """Fetch the peer's batch ids for an epoch, for up to MAX_CLUSTERS_ASKED clusters."""
        answer = await self._json(
            f"/v1/peer/epochs/{epoch}/batches",
            {"clusterId": [str(cluster) for cluster in clusters]},
        )
        return parse_ids(answer.get("batchIds"))

    async def batch(self, batch_id: Digest) -> bytes:
        return await self._get(f"/v1/peer/batches/{to_hex(batch_id)}", limit=MAX_BATCH_BYTES)

    async def shard_roots(
        self, clusters: Collection[ClusterId], epoch: Epoch
    ) -> dict[ClusterId, dict[int, Digest]]:
        """Request the shard roots that the peer would propose, for at most MAX_CLUSTERS_ASKED
        clusters. The peer omits clusters whose report is not due."""
        answer = await self._json(
            f"/v1/peer/epochs/{epoch}/shards", {"clusterId": [str(cluster) for cluster in clusters]}
        )
        listed = parse_object(answer.get("clusters"), "clusters")
        return {
            ClusterId(parse_uint(cluster_id, "clusterId", UINT32_MAX)): parse_shard_roots(roots)
            for cluster_id, roots in listed.items()
        }

    async def batch_roots(
        self, cluster_id: ClusterId, epoch: Epoch, shard: int, root: Digest
    ) -> bytes:
        """Fetch the sample roots of the batches that a shard's root was built from,
        concatenated."""
        roots = await self._get(f"{_shard_path(cluster_id, epoch, shard)}/roots/{to_hex(root)}")
        if len(roots) % 32:
            raise Malformed(
                "the other reporter's answer", roots, "a sequence of 32-byte Merkle roots"
            )
        return roots

    async def proof_ids(
        self, cluster_id: ClusterId, epoch: Epoch, shard: int, root: Digest
    ) -> bytes:
        """Fetch the concatenated ids of the GPU attestation proofs used for a shard's root."""
        path = f"{_shard_path(cluster_id, epoch, shard)}/roots/{to_hex(root)}/proof-ids"
        ids = await self._get(path, limit=32 * _MAX_PROOFS)
        if len(ids) % 32:
            raise Malformed("the other reporter's answer", ids, "a sequence of 32-byte proof ids")
        return ids

    async def proof(self, proof_id: Digest) -> bytes:
        return await self._get(f"/v1/peer/proofs/{to_hex(proof_id)}", limit=MAX_PROOF_BYTES)

    async def shard_batches(
        self, cluster_id: ClusterId, epoch: Epoch, shard: int, roots: Sequence[Digest]
    ) -> list[bytes]:
        """Download up to MAX_BATCHES_ASKED batches by sample root. The peer may return fewer."""
        path = f"{_shard_path(cluster_id, epoch, shard)}/batches"
        return _lines(await self._get(path, limit=MAX_LINES_BYTES, body=b"".join(roots)))

    async def declarations(self, cluster_id: ClusterId, epoch: Epoch, shard: int) -> list[bytes]:
        """Download the batches in which a shard's agents declare the epoch complete."""
        path = f"{_shard_path(cluster_id, epoch, shard)}/declarations"
        return _lines(await self._get(path, limit=MAX_LINES_BYTES))

    async def manifest_page(self, cluster_id: ClusterId, root: Digest, page: int) -> bytes:
        """Download a page of a GPU manifest. A peer of an older release sends all of it."""
        parameters = {"root": to_hex(root), "page": str(page)}
        return await self._get(f"/v1/clusters/{cluster_id}/gpus", parameters)

    async def manifest_difference(self, cluster_id: ClusterId, base: Digest, root: Digest) -> bytes:
        parameters = {"base": to_hex(base), "root": to_hex(root)}
        return await self._get(f"/v1/clusters/{cluster_id}/gpus/difference", parameters)

    async def has_manifest(self, cluster_id: ClusterId, root: Digest) -> bool:
        """Whether the peer has the manifest of a GPU set. Does not download it."""
        path = f"/v1/clusters/{cluster_id}/gpus"
        try:
            async with self._client.stream(
                "GET", self.url + path, params={"root": to_hex(root), "page": "0"}
            ) as response:
                if response.status_code == httpx.codes.OK:
                    return True
                answer = parse_json(await response.aread(), "answer")
        except _FAILURES as error:
            raise self._unavailable(error) from error
        if isinstance(answer, Mapping) and answer.get("code") == GpuSetUnknown.code:
            return False
        raise PeerUnavailable(self.address, f"{path} returned HTTP {response.status_code}")

    async def signed(self, reporter_set_id: int, epoch: Epoch) -> list[Mapping[str, Any]]:
        """Fetch the peer's own signatures for an epoch, as unverified JSON."""
        return await self._reports("signatures", reporter_set_id, epoch)

    async def claims(self, reporter_set_id: int, epoch: Epoch) -> list[Mapping[str, Any]]:
        """Fetch all signed reports that the peer has seen for an epoch, as unverified JSON."""
        return await self._reports("claims", reporter_set_id, epoch)

    async def proposal(self, root: Digest) -> bytes:
        """Download the list of clusters in the proposal that has this root, as JSON."""
        return await self._get(f"/v1/peer/proposals/{to_hex(root)}", limit=MAX_PROPOSAL_BYTES)

    async def propose(self, body: bytes) -> Signature:
        """Ask the peer to sign a proposal. Raises ProposalRefused or PeerUnavailable."""
        try:
            response = await self._client.post(self.url + "/v1/peer/proposals", content=body)
        except _FAILURES as error:
            raise self._unavailable(error) from error
        answer = parse_object(parse_json(response.content, "answer"), "answer")
        if response.status_code == httpx.codes.OK:
            return Signature(parse_hex(answer.get("signature"), "signature", 65))
        if response.status_code >= httpx.codes.INTERNAL_SERVER_ERROR:
            raise PeerUnavailable(self.address, str(answer.get("detail", response.status_code)))
        reason = str(answer.get("reason", answer.get("code", "unknown")))
        raise ProposalRefused(
            reason,
            # The message of a ProposalRefused already starts with its reason.
            str(answer.get("detail", response.status_code)).removeprefix(f"{reason}: "),
            value=answer.get("value"),
            limit=answer.get("limit"),
            is_passing=answer.get("isPassing") is True,
        )

    async def _reports(
        self, kind: str, reporter_set_id: int, epoch: Epoch
    ) -> list[Mapping[str, Any]]:
        path = f"/v1/peer/epochs/{epoch}/{kind}"
        answer = await self._json(path, {"reporterSetId": str(reporter_set_id)})
        return [parse_object(entry, kind) for entry in parse_list(answer.get(kind), kind)]

    async def _json(
        self,
        path: str,
        parameters: Mapping[str, str | Sequence[str]] | None = None,
        accepted: Collection[int] = (httpx.codes.OK,),
    ) -> Mapping[str, Any]:
        body = await self._get(path, parameters, accepted=accepted)
        return parse_object(parse_json(body, "answer"), "answer")

    async def _get(
        self,
        path: str,
        parameters: Mapping[str, str | Sequence[str]] | None = None,
        *,
        limit: int = MAX_ANSWER_BYTES,
        accepted: Collection[int] = (httpx.codes.OK,),
        body: bytes | None = None,
    ) -> bytes:
        """Send a GET request, or a POST if there is a `body`, and return the response."""
        method = "GET" if body is None else "POST"
        try:
            response = await self._client.request(
                method, self.url + path, params=parameters, content=body, extensions=at_most(limit)
            )
        except _FAILURES as error:
            raise self._unavailable(error) from error
        if response.status_code not in accepted:
            raise PeerUnavailable(self.address, f"{path} returned HTTP {response.status_code}")
        return response.content

    def _unavailable(self, error: Exception) -> PeerUnavailable:
        return PeerUnavailable(self.address, reason_of(error))


def _shard_path(cluster_id: ClusterId, epoch: Epoch, shard: int) -> str:
    return f"/v1/peer/epochs/{epoch}/clusters/{cluster_id}/shards/{shard}"


def _lines(answer: bytes) -> list[bytes]:
    """Split a response into at most _MAX_LINES lines. An honest peer never sends more."""
    return answer.split(b"\n", _MAX_LINES)[:-1]


def connect(
    urls: Mapping[Address, str], own: Address, timeout_seconds: float
) -> tuple[httpx.AsyncClient, dict[Address, Peer]]:
    """Create an HTTP client. Return it and the peers by address. The caller must close it."""
    client = AsyncLimitedClient(timeout=timeout_seconds, follow_redirects=False)
    peers = {address: Peer(address, url, client) for address, url in urls.items() if address != own}
    return client, peers


def among(peers: Mapping[Address, Peer], reporters: Collection[Address]) -> list[Peer]:
    """Select those of `reporters` whose URL is known."""
    return [peers[address] for address in reporters if address in peers]
