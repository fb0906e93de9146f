"""`rackstream payment`: balances, withdrawals, session keys and locks."""

import pytest
from ape import chain
from ape.api import AccountAPI
from eth_account.signers.local import LocalAccount

from rackstream.domain.formatting import utc
from rackstream.sell.payments import plans
from tests.support.contracts.payments import DAY, CollectingGateway, key_of
from tests.support.contracts.scenario import USD
from tests.support.contracts.system import System
from tests.support.deployments.record import Record


@pytest.fixture(scope="module")
def system(record: Record) -> System:
    """What is on record."""
    return record.system()


@pytest.fixture
def collecting_gateway(
    system: System, deployer: AccountAPI, customer: AccountAPI, keeper: AccountAPI
) -> CollectingGateway:
    """The customer has ten dollars and has deposited none."""
    system.stablecoin.mint(customer, 10 * USD, sender=deployer)
    return CollectingGateway(system.payments, keeper, ())


@pytest.fixture
def key() -> LocalAccount:
    return key_of("hot")


def test_deposit__not_approved__is_approved_and_deposited(collecting_gateway, terminal, customer):
    assert terminal.ok("payment deposit 4 --yes", customer) == "$4.00 deposited\n"
    assert collecting_gateway.balance(customer) == 4 * USD


def test_deposit__for_another_wallet__warns_and_credits_that_wallet(
    collecting_gateway, terminal, customer, holder
):
    gift = terminal.json(f"payment deposit 1 --for {holder}", customer)
    assert gift["amountUsd6"] == str(USD)
    assert "You cannot take it back" in gift["terms"][0]
    assert collecting_gateway.balance(customer) == 0
    assert collecting_gateway.balance(holder) == USD


def test_deposit__more_than_the_wallet_has_left__is_refused(collecting_gateway, terminal, customer):
    """The customer starts with $10."""
    terminal.ok("payment deposit 5 --yes", customer)

    refusal = terminal.refused("payment deposit 6", customer)

    assert "has $5.00, and this needs $6.00" in refusal
    assert f"dev mint --to {customer} --dollars 1" in refusal

    # A retry is not advised to get more money.
    terminal.ok("payment deposit 4", customer)
    refusal = terminal.refused("payment deposit 4", customer)
    assert "You have already deposited $4.00" in refusal
    assert "dev mint" not in refusal


def test_deposit__same_in_five_days__needs_again(collecting_gateway, terminal, customer, holder):
    """The command's argument is the amount in dollars."""
    terminal.ok("payment deposit 1 --yes", customer)
    terminal.ok("payment deposit 2 --yes", customer)

    # Ten minutes short of five days, the same amount is refused.
    chain.mine(timestamp=chain.blocks.head.timestamp + 5 * DAY - 600)

    refusal = terminal.refused("payment deposit 1 --yes", customer)
    assert "You have already deposited $1.00" in refusal
    assert "Add --again" in refusal
    assert collecting_gateway.balance(customer) == 3 * USD

    # It is allowed for another wallet, or with `--again`.
    terminal.ok(f"payment deposit 1 --for {holder} --yes", customer)
    terminal.ok("payment deposit 1 --again --yes", customer)

    # After five full days, the $2 can be repeated without the flag.
    chain.mine(timestamp=chain.blocks.head.timestamp + 600)
    terminal.ok("payment deposit 2 --yes", customer)
    assert collecting_gateway.balance(customer) == (3 + 1 + 2) * USD


def test_withdraw__requested_a_day_before__is_paid(collecting_gateway, record, terminal, customer):
    """A withdrawal needs a request within the balance, and a day of waiting."""
    record.send(customer, plans.deposit, 4 * USD)
    assert "has requested no withdrawal" in terminal.refused("payment withdraw", customer)
    assert "balance of $4.00" in terminal.refused("payment request-withdrawal 5", customer)

    # A request for $3 is paid after a day, and not before.
    due_at = terminal.json("payment request-withdrawal 3", customer)["withdrawableAt"]
    assert due_at == chain.blocks.head.timestamp + DAY
    assert f"not possible until {utc(due_at)}" in terminal.refused("payment withdraw", customer)
    chain.mine(timestamp=due_at)
    assert terminal.json("payment withdraw", customer)["amountUsd6"] == str(3 * USD)

    # A request for $0 is a cancellation, so it has no due date.
    terminal.ok("payment request-withdrawal 1", customer)
    assert terminal.json("payment request-withdrawal 0", customer)["withdrawableAt"] == 0
    assert "no withdrawal to cancel" in terminal.ok("payment request-withdrawal 0", customer)


def test_balance__request_not_completed_in_time__says_that_it_lapsed(
    collecting_gateway, record, terminal, customer
):
    record.send(customer, plans.deposit, 4 * USD)
    due_at = terminal.json("payment request-withdrawal 3", customer)["withdrawableAt"]
    chain.mine(timestamp=due_at + DAY)

    assert f"withdraw lapsed at {utc(due_at + DAY)}" in terminal.ok("payment balance", customer)

    record.send(customer, plans.request_withdrawal, 0)
    assert terminal.json("payment balance", customer)["lapsedAt"] == 0


def test_release_lock__one_of_two_expired__frees_that_one(
    collecting_gateway, record, terminal, customer, keeper, relayer
):
    second_gateway = collecting_gateway.at(relayer)
    record.send(customer, plans.deposit, 8 * USD)
    now = int(chain.pending_timestamp)
    collecting_gateway.lock(customer, key=customer, cover=3 * USD, until=now + DAY - 60)
    second_gateway.lock(customer, key=customer, cover=2 * USD, until=now + 3_600)
    line = f"payment release-lock --for {customer} --yes"
    assert terminal.ok(line, keeper) == "no lock has expired\n"

    # After an hour, only the second gateway's lock has expired.
    chain.mine(timestamp=now + 3_600)
    assert terminal.ok(line, keeper) == "$2.00 returned to the balance\n"
    assert collecting_gateway.balance(customer) == (8 - 3) * USD
    assert terminal.ok(line, keeper) == "no lock has expired\n"


def test_balance__keys_locks_and_a_withdrawal__are_listed_newest_first(
    collecting_gateway, record, terminal, customer, key
):
    """The listing follows an account from empty, through two keys, to the revocation of one."""
    assert terminal.ok("payment balance", customer) == f"{customer}: balance $0.00\n"

    # Of $8, the payer's own key locks $3. The session key is the older one.
    record.send(customer, plans.deposit, 8 * USD)
    gateway = collecting_gateway.gateway.address
    channel = f"{key.address} --gateway {gateway}"
    terminal.ok(f"payment session {channel} --limit 2 --until 2099-01-01", customer)
    collecting_gateway.lock(
        customer, key=customer, cover=3 * USD, until=int(chain.pending_timestamp) + DAY - 60
    )
    record.send(customer, plans.request_withdrawal, USD)

    balance, own_key, session_key = terminal.ok(f"payment balance --for {customer}").splitlines()
    assert balance.startswith(f"{customer}: balance $5.00; $1.00 can be withdrawn from 2")
    assert own_key.startswith(
        f"  the payer's own key at gateway {gateway}: spent $0.00, $3.00 locked until 2"
    )
    assert session_key.startswith(
        f"  session key {key.address} at gateway {gateway}: spent $0.00 of $2.00, valid until 2099"
    )
    document = terminal.json("payment balance", customer)
    assert document["withdrawableUntil"] == document["withdrawableAt"] + DAY
    assert [found["lockedUsd6"] for found in document["sessions"]] == [str(3 * USD), "0"]

    # A revoked key stays in the list.
    (term,) = terminal.json(f"payment revoke-key {channel}", customer)["terms"]
    assert term.startswith("If the key has uncollected charges")
    assert terminal.ok("payment balance", customer).endswith(", revoked\n")


def test_revoke_key__unknown_key__warns_before_signing(terminal, customer, keeper, key):
    result = terminal.run(
        f"payment revoke-key {key.address} --gateway {keeper}", customer, answer="n"
    )
    assert "This key is not authorised at this gateway" in result.stderr
    assert result.exit_code == 1
