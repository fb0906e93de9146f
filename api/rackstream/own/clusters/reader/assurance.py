"""How well a cluster's GPUs are proven to exist, with the wording for pages and commands."""

from dataclasses import dataclass
from typing import Final

from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.attestation.promise import Level, level_of, split_name
from rackstream.domain.formatting import utc
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.telemetry.rules import schedule_of
from rackstream.domain.terms import OrderTerm, TermKind
from rackstream.domain.types import LOCAL_CHAIN_ID, Epoch

_MEANINGS: Final = {
    Level.DECLARED: "The operator’s agents report these GPUs. Nothing proves that they exist.",
    Level.PROMISED: "Their chips will have to sign every hour. No report has required that yet.",
    Level.ATTESTED: "Only GPUs whose chips signed in that hour count as available. One broken"
    " GPU can leave its whole node unproven, unless the node is in confidential mode.",
}


@dataclass(frozen=True, slots=True)
class Assurance:
    """The level of evidence that a cluster's GPUs exist.

    `is_simulated` is true on a chain that accepts simulated chips. `ends_at` is the Unix time from
    which the chips no longer have to sign, if the cluster has scheduled such a change.
    """

    level: Level = Level.DECLARED
    is_simulated: bool = False
    ends_at: int | None = None

    @property
    def label(self) -> str:
        name = "attestation promised" if self.level is Level.PROMISED else self.level.value
        ending = f" until {utc(self.ends_at)}" if self.ends_at else ""
        simulated = " (simulated)" if self.is_simulated else ""
        return f"{name}{ending}{simulated}"

    @property
    def meaning(self) -> str:
        sentences = [_MEANINGS[self.level]]
        if self.is_simulated:
            sentences.append("This chain accepts simulated chips, which prove nothing.")
        if self.ends_at:
            sentences.append(f"From {utc(self.ends_at)} on, the chips no longer have to sign.")
        return " ".join(sentences)

    def __str__(self) -> str:
        return f"{self.level.capitalize()}. {self.meaning}"


async def read_assurance(
    platform: Platform, cluster_id: int, gpu_model: str, block: Block
) -> Assurance:
    """Read how well a cluster's GPUs are proven to exist: declared, promised or attested."""
    if split_name(gpu_model).family is None:
        return Assurance()
    registry = platform.registry
    oracle = platform.oracle
    at = block.number
    reported = Epoch((await oracle.reading(cluster_id, block=at)).epoch)
    was_promised = False
    if reported:
        spec, _ = await registry.spec_at(cluster_id, reported, block=at)
        was_promised = split_name(spec.gpu_model).family is not None
    schedule = schedule_of(platform.deployment.switch_overs, {})
    level = level_of(gpu_model, schedule, reported if was_promised else None)
    ends_at = None
    if scheduled := await registry.scheduled_spec(cluster_id, block=at):
        spec, from_epoch = scheduled
        if split_name(spec.gpu_model).family is None:
            ends_at = epoch_start(Epoch(from_epoch))
    return Assurance(level, platform.chain_id == LOCAL_CHAIN_ID, ends_at)


async def assurance_term(platform: Platform, cluster_id: int) -> OrderTerm:
    """Return a line for a plan's terms that says how well the GPUs are proven to exist."""
    block = await platform.client.block()
    spec, _ = await platform.registry.spec_at(cluster_id, epoch_at(block.time))
    assurance = await read_assurance(platform, cluster_id, spec.gpu_model, block)
    kind = TermKind.RESTATEMENT
    return OrderTerm(f"GPUs: {assurance}", kind, heading="GPUs", text=str(assurance))
