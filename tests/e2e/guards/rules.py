"""The rules that hold for every verb in every state. Each check yields the faults that it finds."""

import re
import shlex
from collections import Counter
from decimal import Decimal

from eth_utils import keccak, to_checksum_address

from rackstream.base.keys import TEST_ACCOUNTS
from rackstream.kit.cli.nouns import Verb
from tests.e2e.advice.story import is_order
from tests.e2e.guards.cases import VERBS, case_of
from tests.stories.findings import USD
from tests.support.cli.command_tree import find_command
from tests.support.features.crowd import held_back

_TRANSFER = f"0x{keccak(text='Transfer(address,address,uint256)').hex()}"
_RECIPIENTS = {"--to", "--for", "--payee", "--pay-to", "--refund-to", "--investor"}
_GIVE_NOTHING = {"dev mint", "vote delegate"}
_ADVICE = re.compile(r"`rackstream ([^`]+)`")
_PLACEHOLDER = re.compile(r"\b[A-Z]{3,}\b|…")


def try_verb(stage, verb, *, is_repeated):
    """Returns the first run's outcome, and the faults. `is_repeated` also runs it twice."""
    with stage.undone():
        signer, line = stage.ready(verb)
        with stage.undone():
            outcome = stage.attempt(signer, line, "--yes")
            faults = list(_check_money(stage, signer, outcome))
            if is_repeated and outcome.has_acted:
                faults += _check_second_run(stage, verb, signer, line)
        if outcome.is_refused:
            faults += _check_refusal(stage, signer, outcome)
        if outcome.has_acted:
            faults += _check_review(stage, signer, line, outcome)
        can_cost = VERBS[verb].needs.effect != "idempotent" or _has_cost(outcome, stage[signer])
        if is_repeated and outcome.has_acted and can_cost:
            faults += _check_two_runs_at_once(stage, verb, signer, line)
        if stage.lost_wallets["ann"] and (signer != "ann" or "heir" not in stage.accounts):
            faults += _check_lost_recipient(stage, verb, signer, line)
    return outcome, faults


def recipient_options(verb):
    options = {name for parameter in VERBS[verb].own for name in parameter.opts}
    return [] if verb in _GIVE_NOTHING else sorted(options & _RECIPIENTS)


def _check_lost_recipient(stage, verb, signer, line):
    """Nothing can be given to a lost wallet, whichever option names it."""
    (lost,) = stage.lost_wallets["ann"]
    for option in recipient_options(verb):
        review = stage.attempt(signer, f"{line} {option} {lost}", "--dry-run")
        if review.document.get("steps"):
            yield f"{option} takes a lost wallet"


def _check_refusal(stage, signer, outcome):
    if outcome.receipts:
        yield f"it failed after {len(outcome.receipts)} transactions: {outcome.said[-400:]}"
    error = outcome.said.rpartition("Error: ")[2]
    if re.search(r"\b[A-Z]\w+_[A-Z]\w+|\b\w+\(\w+=|reverted", error):
        yield f"the refusal is a contract's raw error: {error}"
    for line in _ADVICE.findall(error):
        yield from _check_advice(stage, signer, line)


def _check_advice(stage, signer, line):
    """An order must work for the reader or, since advice can name an officer, for another party.
    Advice that the reader must complete is only checked for its options."""
    command, arguments = find_command(shlex.split(line))
    known = {name for parameter in command.params for name in parameter.opts}
    if unknown := {word for word in arguments if word.startswith("--")} - known - {"--help"}:
        yield f"the advice `{line}` has unknown options: {unknown}"
        return
    if _PLACEHOLDER.search(line) or not isinstance(command, Verb):
        return
    first = None
    for party in dict.fromkeys([signer, *stage.accounts] if is_order(line) else [signer]):
        with stage.undone():
            outcome = stage.attempt(party, line, "--yes")
        if not outcome.is_refused or "Error: Missing " in outcome.said:
            return
        first = first or outcome
    yield f"the advice `{line}` fails: {first.said[-300:]}"


def _check_review(stage, signer, line, outcome):
    """The transactions are those of the dry run, which itself sends nothing."""
    review = stage.attempt(signer, line, "--dry-run")
    if review.is_refused or review.receipts:
        yield f"the dry run fails or sends: {review.said[-300:]}"
        return
    shown = _calls(review)
    sent = _calls(outcome)
    goes_on = review.document.get("later") or "Nothing was signed" in review.said
    if shown != (sent[: len(shown)] if goes_on else sent):
        yield f"it showed {shown}, but sent {sent}"
    paid_usd6 = -_changes(outcome, stage.contract("Stablecoin").address)[stage[signer]]
    texts = [step["text"] for step in review.document["steps"]]
    figures = re.findall(r"\$([\d,]+(?:\.\d+)?)", " ".join(texts))
    # Interest accrues between the two runs.
    if paid_usd6 > sum(Decimal(figure.replace(",", "")) for figure in figures) * USD + USD:
        yield f"it took ${paid_usd6 / USD:,.2f}, but showed {texts}"


def _calls(outcome):
    """The contract and the function of each step. Arguments can depend on the time."""
    return [(step["to"], step["data"][:10]) for step in outcome.document.get("steps", ())]


def _check_second_run(stage, verb, signer, line):
    """A retry costs nothing. If it would, it is refused, and `--again` is the way on."""
    second = stage.attempt(signer, line, "--yes")
    if VERBS[verb].needs.effect == "idempotent":
        if _has_cost(second, stage[signer]) or (second.is_refused and second.receipts):
            yield f"a second run is not harmless: {second.said[-300:]}"
        return
    if second.receipts:
        yield "a second run acts again"
    elif not re.search("already|twice", second.said):
        yield f"a second run does not mention the first: {second.said[-300:]}"
    with stage.undone():
        stage.wait(case_of(verb).guarded_days)
        if stage.attempt(signer, line, "--yes").receipts:
            yield "a late retry acts again"
    if "Add --again" in second.said:
        third = stage.attempt(signer, line, "--yes", "--again")
        if third.is_refused or not third.receipts:
            yield f"--again does not help: {third.said[-300:]}"


def _check_two_runs_at_once(stage, verb, signer, line):
    """A run is held after its planning, while another one completes."""
    with stage.undone(), held_back(lambda: stage.attempt(signer, line, "--yes")):
        held = stage.attempt(signer, line, "--yes")
    own = {step.get("txHash") for step in held.document.get("steps", ())}
    held = held._replace(receipts=[row for row in held.receipts if row["transactionHash"] in own])
    may_succeed = VERBS[verb].needs.effect == "idempotent"
    if _has_cost(held, stage[signer]) or not (held.is_refused or may_succeed):
        yield "two runs at once both act"


def _has_cost(outcome, wallet):
    """Whether a wallet has given up dollars or shares."""
    tokens = {to_checksum_address(log["address"]) for log in _transfers(outcome)}
    return any(_changes(outcome, token)[wallet] < 0 for token in tokens)


def _check_money(stage, signer, outcome):
    """Dollars only move between contracts and the parties, and none goes to a lost wallet."""
    changes = _changes(outcome, stage.contract("Stablecoin").address)
    parties = set(TEST_ACCOUNTS.values())
    for wallet, usd6 in changes.items():
        if usd6 > 0 and wallet in stage.lost_wallets["ann"] and wallet != stage[signer]:
            yield f"it pays ${usd6 / USD:,.2f} to a lost wallet"
        if (
            usd6 > 0
            and wallet not in parties
            and stage.rpc("eth_getCode", wallet, "latest") == "0x"
        ):
            yield f"it pays ${usd6 / USD:,.2f} to {wallet}, which is nobody's"
    if changes:
        yield from check_claim(stage)


def check_claim(stage):
    """Ann's claim pays what her portfolio calls claimable, unless it says why it cannot."""
    investor = "heir" if "heir" in stage.accounts else "ann"
    with stage.undone():
        claimable_usd6 = int(stage.read_json(f"portfolio view {stage[investor]}")["claimableUsd6"])
        claim = stage.attempt(investor, "income claim", "--yes")
    paid_usd6 = _changes(claim, stage.contract("Stablecoin").address)[stage[investor]]
    is_explained = not paid_usd6 and re.search("paused|frozen", claim.said)
    # Income streams on between the two.
    if abs(paid_usd6 - claimable_usd6) > USD and not is_explained:
        yield f"claimable: {claimable_usd6 / USD}, but paid: {paid_usd6 / USD}. {claim.said[-300:]}"


def _changes(outcome, token):
    """Sum a token's transfers by wallet."""
    changes = Counter()
    for log in _transfers(outcome):
        if to_checksum_address(log["address"]) == token:
            sender, receiver = (to_checksum_address(topic[-40:]) for topic in log["topics"][1:])
            changes[sender] -= int(log["data"], 16)
            changes[receiver] += int(log["data"], 16)
    return changes


def _transfers(outcome):
    """A lease's transfer has a fourth topic, and no amount."""
    logs = (log for receipt in outcome.receipts for log in receipt["logs"])
    return [log for log in logs if log["topics"][0] == _TRANSFER and len(log["topics"]) == 3]
