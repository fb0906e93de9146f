"""Proofs of simulated chips, as agents sign them."""

import sys
from dataclasses import replace
from pathlib import Path

from rackstream.domain.attestation.promise import split_name
from rackstream.domain.attestation.proofs import GpuReport, Proof, challenge
from rackstream.oracle.recordings.simulated_chips import simulated_evidence
from rackstream.simulate.localnet import dev_accounts

FAMILY = "GB100"
MODEL = f"B200+{FAMILY}"


def nvattest(names):
    """The command of a node that has the chips of these GPUs."""
    script = str(Path(__file__).with_name("nvattest.py"))
    return [sys.executable, script, FAMILY, *(split_name(name).pdi for name in names), "--nonce"]


def challenges_of(domain, epoch, reporters=dev_accounts.REPORTERS[:2]):
    return [reporter.signer.sign(challenge(domain, epoch).digest) for reporter in reporters]


def proof_of(domain, agent, cluster_id, epoch, names, challenges=None, family=FAMILY):
    """A signed proof in which the chips of these GPUs answer."""
    challenges = challenges_of(domain, epoch) if challenges is None else challenges
    proof = Proof(cluster_id, agent.address, epoch, challenges)
    nonce = proof.nonce(domain)
    reports = [
        GpuReport(name, simulated_evidence(family, split_name(name).pdi, nonce)) for name in names
    ]
    return replace(proof, reports=reports).signed_by(agent.signer, domain)
