"""Asks a reporter whether the chips in a GPU manifest already belong to another cluster."""

from typing import Final

import httpx

from rackstream.base.http.limited import LimitedClient
from rackstream.domain.attestation.promise import split_name
from rackstream.domain.errors import Conflict, PeerUnavailable, reason_of
from rackstream.domain.redaction import host_of
from rackstream.domain.telemetry.gpu_set import GpuSet

_ASKED: Final = 256
_TIMEOUT_SECONDS: Final = 30.0


def require_free(url: str, gpus: GpuSet) -> None:
    """Raise Conflict if a chip belongs to another cluster. Can also raise PeerUnavailable."""
    pdis = [pdi for gpu in gpus if (pdi := split_name(gpu.uuid).pdi)]
    for at in range(0, len(pdis), _ASKED):
        try:
            with LimitedClient(timeout=_TIMEOUT_SECONDS) as http:
                answer = http.get(
                    f"{url.rstrip('/')}/v1/chips", params={"pdi": pdis[at : at + _ASKED]}
                )
            holders = {
                it["pdi"]: it["clusterId"] for it in answer.raise_for_status().json()["chips"]
            }
        except (httpx.HTTPError, httpx.InvalidURL, ValueError, LookupError, TypeError) as error:
            raise PeerUnavailable(host_of(url), reason_of(error)) from None
        for pdi, cluster_id in holders.items():
            if cluster_id != gpus.cluster_id:
                raise Conflict(
                    f"the GPU with chip id {pdi} already belongs to cluster {cluster_id}, so it"
                    " would count as down in this cluster. Remove it from the manifest of cluster"
                    f" {cluster_id} first",
                    value=pdi,
                    limit=cluster_id,
                )
