"""`rackstream share freeze` and `rackstream legal-order`."""

import json

import pytest

from rackstream.chain import roles
from rackstream.domain.formatting import utc
from rackstream.own.shares import plans
from rackstream.own.shares.contract import WHOLE
from tests.support.contracts.enforcement import (
    FORCED_TRANSFER_DELAY,
    FREEZE_SECONDS,
    ORDER_LIFE,
    RECOVERY_DELAY,
    attest_replacement,
)
from tests.support.contracts.income import now
from tests.support.contracts.scenario import SHARE, travel_to

REFERENCE = b"\x0d" * 32
OWNED = 10 * SHARE


@pytest.fixture(scope="module", autouse=True)
def holdings(recorded_scenario, share, holder, other_holder, keeper):
    """The holder has all shares, and the keeper is another wallet of the same investor."""
    recorded_scenario.issue(share, [holder], [OWNED])
    recorded_scenario.attest(other_holder)
    attest_replacement(recorded_scenario, holder, keeper)


def test_freeze__not_confirmed__expires(terminal, share, holder, transfer_agent, attacker):
    wallet = f"1 --wallet {holder.address}"

    frozen = terminal.json(f"share freeze create {wallet} --whole --reference a", transfer_agent)

    until = frozen["expiresAt"]
    assert until == now() + FREEZE_SECONDS
    assert share.getFrozenTokens(holder) == WHOLE
    assert f"until {utc(until)}" in terminal.refused(f"share freeze expire {wallet}", attacker)
    travel_to(until)
    assert terminal.run(f"share freeze expire {wallet}", attacker).exit_code == 0
    assert share.getFrozenTokens(holder) == 0


def test_freeze__confirmed__stands_until_the_trustee_lifts_it(
    terminal, recorded_scenario, share, holder, transfer_agent, trustee
):
    wallet = f"1 --wallet {holder.address}"
    frozen = terminal.run(
        f"share freeze create {wallet} --shares 3 --reference a --yes", transfer_agent
    )
    assert frozen.stdout.startswith(f"3 shares of {holder.address} are frozen until 2")

    assert terminal.run(f"share freeze confirm {wallet}", trustee).exit_code == 0

    state = recorded_scenario.system.enforcement.freezeOf(1, holder)
    assert state.confirmedAmount == 3 * SHARE
    assert state.expiresAt == 0
    assert "Already confirmed: 3 shares" in terminal.refused(
        f"share freeze confirm {wallet}", trustee
    )

    # The trustee lifts it in two steps. `--shares` is the number that stay frozen.
    assert "Only the trustee" in terminal.refused(f"share freeze lift {wallet}", transfer_agent)
    terminal.run(f"share freeze lift {wallet} --shares 1", trustee)
    assert share.getFrozenTokens(holder) == SHARE
    terminal.ok(f"share freeze lift {wallet}", trustee)
    assert share.getFrozenTokens(holder) == 0


@pytest.mark.parametrize(
    ("options", "words"),
    [("9999 --whole", "cluster 9999 is not known"), ("1", "either --shares or --whole")],
)
def test_freeze__bad_input__is_refused(terminal, holder, transfer_agent, options, words):
    line = f"share freeze create {options} --wallet {holder.address} --reference a"

    assert words in terminal.refused(line, transfer_agent)


def test_recover__confirmed_and_executed__moves_everything(
    terminal, record, share, holder, keeper, transfer_agent, trustee, attacker
):
    """The holder owns `OWNED` shares."""
    new_wallet = keeper
    stranger = attacker
    record.send(transfer_agent, plans.freeze, 1, holder.address, amount=WHOLE, reference=REFERENCE)
    wallets = f"--lost {holder.address} --replacement {new_wallet.address}"

    proposed = terminal.run(
        f"legal-order recover 1 {wallets} --reference 'case 7' --yes", transfer_agent
    )

    ready_at = now() + RECOVERY_DELAY
    line = f"order 1, cluster 1: everything from {holder.address} to {new_wallet.address}; "
    window = f"can be executed from {utc(ready_at)} until {utc(ready_at + ORDER_LIFE)}\n"
    assert proposed.stdout == f"{line}needs the trustee's confirmation, then {window}"
    order = terminal.json("legal-order view 1")
    assert order["kind"] == "recovery"
    assert order["status"] == "proposed"
    assert order["amount"] == 0

    # The trustee confirms the order.
    confirmed = terminal.run("legal-order confirm 1 --yes", trustee)
    assert "Reference: “case 7”" in confirmed.stderr
    assert confirmed.stdout == f"{line}confirmed, {window}"

    # It can be executed only after the delay, and only by the new wallet.
    assert f"cannot be executed until {utc(ready_at)}" in terminal.refused(
        "legal-order execute 1", stranger
    )
    travel_to(ready_at)
    assert "Only the new wallet" in terminal.refused("legal-order execute 1", stranger)
    assert terminal.run("legal-order execute 1 --yes", new_wallet).stdout == f"{line}executed\n"
    assert terminal.run("legal-order list").stdout == f"{line}executed\n"
    assert share.balanceOf(new_wallet) == OWNED


def test_transfer__frozen_shares__waits_and_can_be_cancelled(
    terminal, record, holder, other_holder, transfer_agent, trustee
):
    record.send(
        transfer_agent, plans.freeze, 1, holder.address, amount=4 * SHARE, reference=REFERENCE
    )
    parties = f"{holder.address} --to {other_holder.address} --reference a"
    assert terminal.run("legal-order list").stdout == "There are no orders.\n"

    first = terminal.run(
        f"legal-order transfer 1 --owner {parties} --shares 2.5 --yes", transfer_agent
    )
    second = terminal.json(f"legal-order transfer 1 --owner {parties} --shares 1", transfer_agent)
    copy = terminal.refused(f"legal-order transfer 1 --owner {parties} --shares 1", transfer_agent)

    assert "The open order 2 already moves these shares" in copy
    assert f": 2.5 shares from {holder.address} to {other_holder.address}; needs" in first.stdout
    assert second["order"]["kind"] == "forced_transfer"
    assert second["order"]["executableAt"] == now() + FORCED_TRANSFER_DELAY
    assert [order["orderId"] for order in terminal.json("legal-order list")["orders"]] == [2, 1]
    assert terminal.ok("legal-order cancel 2", trustee).endswith("; cancelled\n")
    assert "There is no order 3" in terminal.refused("legal-order view 3")


@pytest.mark.parametrize(
    ("frozen", "order", "words"),
    [
        ("--shares 4", "--to {admitted} --shares 4", None),
        ("--shares 4", "--to {admitted} --shares 5", "cannot be executed"),
        ("--shares 4", "--to {stranger} --shares 4", "cannot be executed"),
    ],
)
def test_transfer__that_would_fail_when_due__warns_when_proposed_and_confirmed(
    terminal, holder, other_holder, attacker, transfer_agent, trustee, frozen, order, words
):
    terminal.ok(f"share freeze create 1 --wallet {holder} {frozen} --reference a", transfer_agent)
    order = order.format(admitted=other_holder, stranger=attacker)

    proposed = terminal.json(
        f"legal-order transfer 1 --owner {holder} {order} --reference a", transfer_agent
    )
    confirmed = terminal.json("legal-order confirm 1", trustee)

    for terms in (proposed["terms"], confirmed["terms"]):
        warnings = [term for term in terms if term.startswith("Warning")]
        assert [words in warning for warning in warnings] == ([True] if words else [])


def test_recover__a_court_claims_some_shares__all_advice_keeps_them_frozen(
    terminal, share, holder, other_holder, keeper, transfer_agent, trustee
):
    def notices(account, kind):
        found = terminal.json(f"portfolio notices {account}")["notices"]
        return [notice for notice in found if notice["kind"] == kind]

    def follow(notice, account):
        terminal.ok(notice["command"].removeprefix("rackstream"), account)

    court = f"--to {other_holder} --shares 4 --reference court"
    terminal.ok(f"share freeze create 1 --wallet {holder} --shares 4 --reference a", transfer_agent)
    terminal.ok(f"legal-order transfer 1 --owner {holder} {court}", transfer_agent)
    terminal.ok("legal-order confirm 1", trustee)
    (told,) = notices(other_holder, "incoming-transfer")
    assert "moves 4 shares" in told["text"]

    terminal.ok(f"share freeze create 1 --wallet {holder} --whole --reference b", transfer_agent)
    recover = f"legal-order recover 1 --lost {holder} --replacement {keeper} --reference b"
    assert "must then be proposed again" in terminal.run(recover, transfer_agent).stderr
    terminal.ok("legal-order confirm 2", trustee)
    travel_to(now() + RECOVERY_DELAY)
    terminal.ok("legal-order execute 2", keeper)

    (duty,) = notices(trustee, "freeze-due")
    (cluster,) = terminal.json(f"portfolio lost-key {holder}")["clusters"]
    assert duty["command"] == cluster["nextStep"]["command"]
    plain_lift = terminal.run(f"share freeze lift 1 --wallet {keeper} --dry-run", trustee)
    assert "add --shares 4" in plain_lift.stderr
    follow(duty, trustee)
    assert share.getFrozenTokens(keeper) == 4 * SHARE

    # The court's order names the lost wallet, so it is made again.
    (overtaken,) = notices(transfer_agent, "order-due")
    again = terminal.run(f"legal-order transfer 1 --owner {keeper} {court} --yes", transfer_agent)
    assert "Warning" not in again.stderr
    follow(overtaken, transfer_agent)
    terminal.ok("legal-order confirm 3", trustee)
    travel_to(now() + FORCED_TRANSFER_DELAY)
    follow(*notices(transfer_agent, "order-due"), transfer_agent)
    assert share.balanceOf(other_holder) == 4 * SHARE


def test_waive__after_a_freeze_was_lifted__allows_the_next_one(
    terminal, holder, transfer_agent, trustee
):
    freeze = f"share freeze create 1 --wallet {holder} --whole --reference a"
    terminal.ok(freeze, transfer_agent)
    terminal.ok(f"share freeze lift 1 --wallet {holder}", transfer_agent)
    assert "rackstream share freeze waive" in terminal.refused(freeze, transfer_agent)

    terminal.ok(f"share freeze waive 1 --wallet {holder}", trustee)

    terminal.ok(freeze, transfer_agent)


def test_confirm__freeze_would_expire_first__keeps_the_shares_frozen(
    terminal, record, share, holder, other_holder, transfer_agent, trustee, attacker
):
    """Confirming the order also confirms the freeze of its shares, so the expiry cannot free
    them."""
    record.send(
        transfer_agent, plans.freeze, 1, holder.address, amount=4 * SHARE, reference=REFERENCE
    )
    parties = f"--owner {holder.address} --to {other_holder.address} --reference a"
    terminal.ok(f"legal-order transfer 1 {parties} --shares 3", transfer_agent)

    terminal.ok("legal-order confirm 1", trustee)

    travel_to(now() + FORCED_TRANSFER_DELAY)
    record.send(attacker, plans.expire_freeze, 1, holder.address)
    terminal.ok("legal-order execute 1", attacker)
    assert share.balanceOf(holder) == OWNED - 3 * SHARE


def test_confirm__trustee_that_signs_elsewhere__gets_a_batch(
    terminal, record, recorded_scenario, holder, keeper, transfer_agent, trustee, tmp_path
):
    record.send(transfer_agent, plans.freeze, 1, holder.address, amount=WHOLE, reference=REFERENCE)
    record.send(
        transfer_agent, plans.propose_recovery, 1, holder.address, keeper.address, REFERENCE
    )
    path = tmp_path / "batch.json"

    terminal.ok(f"legal-order confirm 1 --from {trustee.address} --safe-batch {path}")

    (call,) = json.loads(path.read_text())["transactions"]
    enforcement = recorded_scenario.system.enforcement
    assert call["to"] == enforcement.address
    assert bytes.fromhex(call["data"][2:]) == enforcement.confirmOrder.encode_input(1)
    assert terminal.json("legal-order view 1")["status"] == "proposed"


def test_order__officers_have_left__waits_until_their_successors_take_it_over(
    terminal,
    recorded_scenario,
    share,
    holder,
    other_holder,
    transfer_agent,
    trustee,
    customer,
    relayer,
):
    """`customer` is the new transfer agent, and `relayer` the new trustee."""

    def advised(account):
        notices = terminal.json(f"portfolio notices {account}")["notices"]
        (duty,) = (notice for notice in notices if notice["kind"] == "order-due")
        return duty["command"].removeprefix("rackstream ")

    terminal.ok(f"share freeze create 1 --wallet {holder} --shares 3 --reference a", transfer_agent)
    move = f"1 --owner {holder} --to {other_holder} --shares 3 --reference a"
    terminal.ok(f"legal-order transfer {move}", transfer_agent)
    terminal.ok("legal-order confirm 1", trustee)
    authority = recorded_scenario.system.authority
    authority.renounceRole(
        roles.over(roles.TRANSFER_AGENT, 1), transfer_agent, sender=transfer_agent
    )
    authority.renounceRole(roles.over(roles.TRUSTEE, 1), trustee, sender=trustee)
    terminal.ok(
        f"cluster appoint 1 --power transfer-agent --who {customer}", recorded_scenario.issuer
    )
    terminal.ok(f"cluster appoint 1 --power trustee --who {relayer}", recorded_scenario.registrar)
    travel_to(now() + FORCED_TRANSFER_DELAY)

    assert terminal.json("legal-order view 1")["dismissedAgent"] == transfer_agent.address
    notices = terminal.json(f"portfolio notices {holder}")["notices"]
    (warning,) = (notice for notice in notices if notice["kind"] == "forced-transfer")
    assert "if a new transfer agent adopts it and the trustee confirms it" in warning["text"]
    assert warning["deadline"] is None
    assert "if a new transfer agent adopts it" in terminal.ok(f"portfolio notices {other_holder}")
    assert advised(customer) == "legal-order adopt 1"
    assert "does not start again" in terminal.run(advised(customer), customer).stderr
    assert "No trustee in office" in terminal.refused("legal-order execute 1")
    terminal.ok(advised(relayer), relayer)
    terminal.ok(advised(customer), customer)

    assert share.balanceOf(other_holder) == 3 * SHARE
