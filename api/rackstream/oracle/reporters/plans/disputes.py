"""Plans the transactions that open and settle disputes of reporters' metrics."""

from collections.abc import Mapping

from pydantic_core import from_json

from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.chain.sending.plans import Sent
from rackstream.chain.views import cluster_spec
from rackstream.domain.errors import Incoherent, InvalidInput, Malformed, NotFound, UnknownGpu
from rackstream.domain.formatting import counted, duration, price
from rackstream.domain.signing.codec import gpu_id_of, parse_hex, parse_uint, to_hex
from rackstream.domain.telemetry.equivocation import SignedReport, parse_signed_report
from rackstream.domain.types import DISPUTE_WINDOW_SECONDS, UINT256_MAX, Address, GpuId
from rackstream.oracle.reporters import posted_reports, verification
from rackstream.oracle.reporters.figures import describe_figures, with_changes
from rackstream.oracle.reporters.messages import without_ruling
from rackstream.oracle.reporters.reader import Dispute, DisputeState, read_case, read_dispute

# -- disputing ------------------------------------------------------------------------------------


async def challenge(
    platform: Platform, challenger: Address, cluster_id: int, epoch: int, statement: str
) -> Plan:
    """Plan to post a bond and ask the arbiter to rule on metrics. Raises ReportNotFound."""
    disputes = platform.contract("Disputes")
    root = await posted_reports.root_of(platform, cluster_id, epoch)
    bond = await disputes.read("CHALLENGE_BOND_USD6")
    text = f"Challenge the metrics of {_subject(cluster_id, epoch)}, with a bond of {price(bond)}."
    return Plan.of(
        await platform.approval(challenger, disputes, bond),
        disputes.step("challenge", root, cluster_id, epoch, statement, text=text),
        terms=[
            "You lose the bond if the arbiter upholds the metrics. You get it back if the arbiter"
            " corrects them, or does not rule within"
            f" {duration(await disputes.read('ARBITRATION_SECONDS'))}.",
            f"Your statement is public: {statement}",
        ],
    )


async def refute_by_hardware(
    platform: Platform, challenger: Address, cluster_id: int, epoch: int
) -> Plan:
    """Plan to prove that the posted energy exceeds the hardware's limit. Raises ReportNotFound."""
    root = await posted_reports.root_of(platform, cluster_id, epoch)
    text = f"Prove that {_subject(cluster_id, epoch)} has more energy than its hardware can draw."
    disputes = platform.contract("Disputes")
    return Plan.of(disputes.step("refuteByHardware", root, cluster_id, epoch, text=text))


async def refute_by_root(
    platform: Platform, challenger: Address, cluster_id: int, epoch: int, url: str
) -> Plan:
    """Plan to prove that the posted metrics differ from those under the report's Merkle root.

    The proof comes from the reporter at `url`. Raises NotFound or InvalidInput.
    """
    root = await posted_reports.root_of(platform, cluster_id, epoch)
    bound = verification.binding(await verification.fetch(url, cluster_id, epoch))
    evidence = bound.figures, bound.sample_root, bound.proof
    text = f"Prove that the report of {_subject(cluster_id, epoch)} commits to other metrics."
    disputes = platform.contract("Disputes")
    return Plan.of(disputes.step("refuteByRoot", root, cluster_id, epoch, *evidence, text=text))


async def refute_by_energy(
    platform: Platform, challenger: Address, cluster_id: int, epoch: int, url: str, gpu: str
) -> Plan:
    """Plan to prove that one GPU used more energy than was posted for its whole cluster.

    The reporter at `url` provides the GPU's first and last sample and their proofs. `gpu` is its
    UUID or id. Raises NotFound or InvalidInput.
    """
    root = await posted_reports.root_of(platform, cluster_id, epoch)
    report = await verification.fetch(url, cluster_id, epoch, gpu)
    bound = verification.binding(report)
    samples = verification.samples(report)
    if len(samples) < 2:
        raise NotFound(
            f"GPU {gpu} has {counted(len(samples), 'sample')} in that hour (epoch {epoch}), but"
            " proving its energy use needs 2",
            value=gpu,
            limit=2,
        )
    spec, _ = await platform.registry.read("specAt", cluster_id, epoch)
    gpus = await verification.fetch_gpus(url, cluster_id, cluster_spec(spec).gpu_set_root)
    gpu_id = GpuId(parse_hex(gpu, "gpu", 32)) if gpu.startswith("0x") else gpu_id_of(gpu)
    entry = gpus.get(gpu_id)
    if entry is None:
        raise UnknownGpu(gpu, gpus.cluster_id)
    record = (gpu_id, entry.agent, entry.from_ms, entry.until_ms, entry.sample_interval_ms)
    evidence = (
        bound.sample_root,
        bound.proof,
        record,
        gpus.proof(gpu_id),
        *samples[0],
        *samples[-1],
    )
    text = f"Prove that GPU {gpu} used more energy than all of {_subject(cluster_id, epoch)}."
    disputes = platform.contract("Disputes")
    return Plan.of(disputes.step("refuteByEnergy", root, cluster_id, epoch, evidence, text=text))


async def prove_equivocation(platform: Platform, challenger: Address, evidence: bytes) -> Plan:
    """Plan to prove that a reporter signed two different reports in the same round.

    `evidence` is a JSON entry of `GET /v1/equivocations`. Raises InvalidInput if it is malformed.
    """
    try:
        entry = from_json(evidence)
    except ValueError as error:
        raise Malformed("evidence", evidence[:80], f"JSON ({error})") from None
    if not isinstance(entry, Mapping):
        raise Malformed("evidence", entry, "an object")
    reports = [_struct(parse_signed_report(entry.get(key), key)) for key in ("first", "second")]
    indexes = [
        parse_uint(entry.get(key), key, UINT256_MAX) for key in ("firstIndex", "secondIndex")
    ]
    text = "Prove that a reporter signed two different reports of one round."
    registry = platform.contract("ReporterRegistry")
    return Plan.of(
        registry.step("proveEquivocation", *reports, *indexes, text=text),
        terms=["Its operator loses the whole bond, and half of it is your reward."],
    )


async def pay_rewards(platform: Platform, sender: Address, account: Address) -> Plan:
    """Plan to pay an account its dispute rewards and returned bonds."""
    steps = []
    for name, what in (("ReporterRegistry", "rewards"), ("Disputes", "challengers’ bonds")):
        contract = platform.contract(name)
        if owed := await contract.read("owedUsd6", account):
            text = f"Pay {price(owed)} from {what} to {account}."
            steps.append(contract.step("pay", account, text=text))
    return Plan(steps)


def paid_usd6(platform: Platform, sent: Sent) -> int:
    """Sum the rewards and bonds that the transactions of a `pay_rewards` plan paid out."""
    return sum(
        event.fields["amountUsd6"]
        for name in ("ReporterRegistry", "Disputes")
        for event in sent.events(platform.contract(name), "Paid")
    )


# -- settling -------------------------------------------------------------------------------------


async def uphold(platform: Platform, arbiter: Address, cluster_id: int, epoch: int) -> Plan:
    """Plan the ruling that the disputed metrics are correct. Raises NotFound."""
    dispute = await _require_dispute(platform, cluster_id, epoch)
    text = f"Rule that the metrics of {_subject(cluster_id, epoch)} are correct."
    disputes = platform.contract("Disputes")
    return Plan.of(
        disputes.step("rule", cluster_id, epoch, dispute.posted.pack(), False, text=text),
        terms=[
            f"Posted: {describe_figures(dispute.posted)}",
            f"{dispute.challenger} loses its bond of {price(dispute.bond_usd6)}.",
        ],
    )


async def correct(
    platform: Platform,
    arbiter: Address,
    cluster_id: int,
    epoch: int,
    changes: Mapping[str, int],
    blame: bool = False,
) -> Plan:
    """Plan the ruling that corrects disputed metrics. `blame` penalises the reporters who signed.

    Raises NotFound. Raises InvalidInput if the new metrics are unchanged or impossible.
    """
    dispute = await _require_dispute(platform, cluster_id, epoch)
    counted = with_changes(dispute.posted, changes)
    if counted == dispute.posted:
        raise InvalidInput(
            "the corrected metrics equal the disputed ones: change a value, or use --stand to"
            " rule that the disputed metrics are right",
            value=counted.pack(),
        )
    disputes = platform.contract("Disputes")
    terms = [
        f"Posted:    {describe_figures(dispute.posted)}",
        f"Corrected: {describe_figures(counted)}",
    ]
    if blame or dispute.state is DisputeState.REFUTED:
        penalty = price(await disputes.read("PENALTY_USD6"))
        terms.append(f"Each reporter that signed the posted metrics loses {penalty}.")
    text = f"Correct the metrics of {_subject(cluster_id, epoch)}."
    step = disputes.step("rule", cluster_id, epoch, counted.pack(), blame, text=text)
    return Plan.of(step, terms=terms)


async def expire(platform: Platform, sender: Address, cluster_id: int, epoch: int) -> Plan:
    """Plan to close a dispute on which the arbiter did not rule in time. Raises NotFound."""
    outcome = without_ruling(await _require_dispute(platform, cluster_id, epoch))
    text = f"Settle the dispute of {_subject(cluster_id, epoch)} without a ruling; {outcome}."
    return Plan.of(platform.contract("Disputes").step("lapse", cluster_id, epoch, text=text))


async def penalise(platform: Platform, sender: Address, cluster_id: int, epoch: int) -> Plan:
    """Plan to collect the penalty from each reporter that signed wrong metrics and has not paid.

    The reporters' signatures are read from the transaction that posted the report. Raises NotFound
    if the report was posted through another contract, because the signatures are then unreadable.
    """
    root = (await _require_dispute(platform, cluster_id, epoch)).root
    call = posted_reports.decode_call(
        await posted_reports.posting_transaction(platform, root), root, platform.oracle.address
    )
    if call is None:
        raise NotFound(
            f"report {to_hex(root)} was posted through another contract, so its signatures are not"
            " in the transaction: call Disputes.penalise with each signature yourself",
            value=to_hex(root),
        )
    index = [word >> 160 for word in call.figures].index(cluster_id)
    paid = {penalty.signer for penalty in (await read_case(platform, cluster_id, epoch)).penalties}
    signers = await posted_reports.signers(platform, call)
    disputes = platform.contract("Disputes")
    steps = []
    for signer, report in zip(signers, posted_reports.signed_reports(call), strict=True):
        if signer not in paid:
            text = f"Collect the penalty from the reporter {signer}."
            steps.append(
                disputes.step("penalise", cluster_id, epoch, _struct(report), index, text=text)
            )
    return Plan(steps, note=None if steps else "Every signer has paid its penalty.")


async def set_window(
    platform: Platform, admin: Address, seconds: int, *, allow_stale: bool = False
) -> Plan:
    """Plan to set how long posted metrics can be disputed.

    Before release 0.4.0, the oracle counts this window as part of the metrics' age, so a long
    window makes them stale. There, a window over an hour raises Incoherent, unless `allow_stale`
    is set.
    """
    if seconds > DISPUTE_WINDOW_SECONDS and not allow_stale and await platform.has_old_core():
        raise Incoherent(
            f"a dispute window of {duration(seconds)} is too long for this deployment's older"
            " contracts: even healthy clusters would have stale metrics, which blocks lending."
            f" Choose at most {duration(DISPUTE_WINDOW_SECONDS)}, or take this risk with"
            " --allow-stale",
            value=seconds,
            limit=DISPUTE_WINDOW_SECONDS,
        )
    text = f"Set the dispute window to {duration(seconds)}."
    return Plan.of(
        platform.oracle.step("setDisputeWindow", seconds, text=text),
        terms=[] if seconds else ["New metrics are final at once, and nobody can dispute them."],
    )


async def _require_dispute(platform: Platform, cluster_id: int, epoch: int) -> Dispute:
    dispute = await read_dispute(platform, cluster_id, epoch)
    if dispute is None:
        raise NotFound(
            f"the metrics of {_subject(cluster_id, epoch)} are not disputed", value=epoch
        )
    return dispute


def _subject(cluster_id: int, epoch: int) -> str:
    return f"cluster {cluster_id} in epoch {epoch}"


def _struct(report: SignedReport) -> tuple[object, ...]:
    header = (report.reporter_set_id, report.epoch, report.round, report.root)
    return header, list(report.figures), report.signature
