"""Digests as wallets make them, and what a gateway can rely on."""

from ape import chain
from eth_account.messages import _hash_eip191_message

from tests.support.contracts.payments import DAY, key_of
from tests.support.contracts.scenario import USD
from tests.unit.contracts.payments.conftest import INITIAL_BALANCE, KEY_LIMIT


def test_digests__every_signed_type__equal_those_of_eth_account(collector, customer, session_key):
    payments = collector.payments
    gateway = collector.gateway
    message = collector.message("Voucher", payer=customer, gateway=gateway, cumulativeUsd6=7)
    assert payments.voucherDigest(customer, gateway, 7) == _hash_eip191_message(message)

    message = collector.message("AccountVoucher", payer=customer, gateway=gateway, cumulativeUsd6=7)
    assert payments.accountVoucherDigest(customer, gateway, 7) == _hash_eip191_message(message)

    message = collector.message(
        "Lock", payer=customer, key=session_key, gateway=gateway, coverUsd6=7, until=9
    )
    digest = payments.lockDigest(customer, session_key.address, gateway, 7, 9)
    assert digest == _hash_eip191_message(message)
    session = collector.session(customer, session_key, limit=7)
    message = collector.message("SessionAuthorization", **session)
    assert payments.sessionDigest(session) == _hash_eip191_message(message)


def test_collectable__of_a_key__is_the_smaller_of_its_limit_and_the_free_balance(
    collector, customer, session_key, relayer
):
    def collectable(key: str) -> int:
        return int(collector.payments.collectableUsd6(customer, key, collector.gateway))

    assert collectable(session_key.address) == KEY_LIMIT
    assert collectable(customer.address) == INITIAL_BALANCE
    assert collectable(key_of("stranger").address) == 0

    # Another gateway's lock leaves less than the key's limit free.
    other_gateway = collector.at(relayer)
    other_gateway.lock(customer, customer, 70 * USD, int(chain.pending_timestamp) + 60)
    assert collectable(session_key.address) == INITIAL_BALANCE - 70 * USD
    collector.collect(collector.voucher(customer, session_key, cumulative=10 * USD))
    assert collectable(session_key.address) == INITIAL_BALANCE - 70 * USD - 10 * USD
    collector.payments.revoke(session_key.address, collector.gateway, sender=customer)
    assert collectable(session_key.address) == 0


def test_collectable__withdrawal_requested__excludes_it_on_the_day_it_can_be_paid(
    collector, customer
):
    def collectable() -> int:
        return int(collector.payments.collectableUsd6(customer, customer, collector.gateway))

    due_at = collector.payments.requestWithdrawal(40 * USD, sender=customer).timestamp + DAY
    chain.mine(timestamp=due_at - 1)
    assert collectable() == INITIAL_BALANCE
    chain.mine(timestamp=due_at)
    assert collectable() == INITIAL_BALANCE - 40 * USD
    chain.mine(timestamp=due_at + DAY - 1)
    assert collectable() == INITIAL_BALANCE - 40 * USD
    chain.mine(timestamp=due_at + DAY)
    assert collectable() == INITIAL_BALANCE
