"""The order behind `create_cluster(file=…)`, for GPUs that their owner already runs.

On a local system, test accounts play the other parties. Elsewhere, each party makes the same call.
"""

from collections.abc import Sequence
from dataclasses import replace

from rackstream.domain.errors import InvalidInput
from rackstream.domain.types import Address
from rackstream.finance.offerings import owned
from rackstream.finance.offerings.owner_risks import read_owner_risks
from rackstream.kit.cli.needs import Needs
from rackstream.kit.cli.nouns import Verb
from rackstream.kit.cli.run import Run
from rackstream.library.creation import financed
from rackstream.library.creation.direct import OtherPartyNeeded
from rackstream.library.creation.draft import ClusterDraft
from rackstream.library.creation.file_deal import owned_deal
from rackstream.library.shortcuts import hours
from rackstream.own.clusters import shared_gpus


async def _create(
    run: Run,
    draft: ClusterDraft,
    *,
    issuer: Address | None,
    lenders: Sequence[Address],
    reporter: str | None,
) -> None:
    platform = run.platform
    file = draft.read()
    owner = issuer or file.cluster.issuer or run.address
    if hours.local_reporters(platform):
        cluster = draft.cluster(hours.AGENT)
        if offered := await owned.find(platform, cluster, owner):
            await owned.require_no_outsider(platform, offered)
        await financed.create.action(
            run,
            replace(draft, deal=owned_deal(file, owner, lenders)),
            issuer=owner,
            operator=owner,
            reporter=reporter,
            risks=await read_owner_risks(platform, cluster, owner),
        )
        return
    if lenders:
        raise InvalidInput("lenders need a local system: here, use propose_loan once it is live")
    assert draft.file is not None
    path = owned.OwnedCluster(
        run=run,
        cluster=draft.cluster(default_agent=None),
        owner=owner,
        file_name=f"{draft.file.name} --sponsor {owner}",
        reporters=[reporter] if reporter else (),
    )
    waiting = await path.advance()
    texts = [step.text for step in waiting]
    party = waiting[0].party if waiting else None
    if party and not run.steps:
        same_call = f"Instead of a command, each party can make this call with issuer='{owner}'"
        raise OtherPartyNeeded("\n".join([*texts, same_call]), value=party)
    cluster_id = path.cluster_id
    state = await platform.cluster(cluster_id)
    text = "\n".join([f"Cluster {cluster_id} is {state.status.name.lower()}.", *texts])
    run.say(text, clusterId=cluster_id, share=state.share, status=state.status, waiting=texts)
    for risk in await shared_gpus.read_risks(platform, cluster_id, path.reporters):
        run.say(risk)


create = Verb("create", _create, Needs("the owner, the registrar or the trustee"))
