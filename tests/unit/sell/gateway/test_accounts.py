"""The cache of payers and channels on a real chain: read once, and refreshed when an event concerns
them.
"""

import asyncio
from collections.abc import AsyncIterator
from unittest.mock import AsyncMock

import pytest
from ape import chain, networks
from ape.api import AccountAPI
from eth_account.signers.local import LocalAccount

from rackstream.base.store.database import Database
from rackstream.base.store.journal import JournalEntry, JournalStore, StoredReceipt
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import InferencePayments
from rackstream.domain.errors import ChainUnavailable, PaymentRefused
from rackstream.domain.payments.work import Work
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import ClusterId, Digest, Signature
from rackstream.sell.gateway.group.reports import Reports
from rackstream.sell.gateway.vouchers import accounts as accounts_module
from rackstream.sell.gateway.vouchers.accounts import Accounts
from rackstream.sell.gateway.vouchers.ledger import Channel, Hold
from tests.support.chain.isolation import restored_chain
from tests.support.chain.lagging import omitting
from tests.support.contracts.payments import FOREVER, CollectingGateway, key_of
from tests.support.contracts.scenario import USD, Scenario

KEY = key_of("of accounts")
SIGNATURE = Signature(b"\x05" * 65)
CONFIRMATIONS = 3
DEPOSIT = 10 * USD
KEY_LIMIT = 5 * USD


@pytest.fixture
def collector(scenario: Scenario, operator: AccountAPI, customer: AccountAPI) -> CollectingGateway:
    """A gateway's payment contract, and a customer with ten dollars and a session key."""
    collector = CollectingGateway(scenario.system.payments, operator, ())
    scenario.give_usd(customer, 100 * USD)
    scenario.system.stablecoin.approve(collector.payments, 2**255, sender=customer)
    collector.payments.deposit(DEPOSIT, sender=customer)
    collector.payments.authorise(KEY.address, operator, KEY_LIMIT, FOREVER, sender=customer)
    return collector


class AccountCache:
    """The gateway's cache, and the channel that it is asked for."""

    def __init__(
        self, collector: CollectingGateway, customer: AccountAPI, database: Database
    ) -> None:
        self.store = JournalStore(database)
        self.payer = parse_address(str(customer.address), "payer")
        uri = str(networks.active_provider.http_uri)
        self.client = ChainClient(uri, chain_id=chain.chain_id)
        self.accounts = Accounts(
            client=self.client,
            payments=InferencePayments(
                self.client, parse_address(str(collector.payments.address), "payments")
            ),
            store=self.store,
            gateway=parse_address(str(collector.gateway.address), "gateway"),
            confirmations=CONFIRMATIONS,
            credit_usd6=10**9,
            lock_above_usd6=10**9,
        )

    async def record_charge(self, *, spent: int, promised: int) -> None:
        """Store a charge to the key in the database."""
        key = parse_address(KEY.address, "key")
        receipt = StoredReceipt(
            bytes(16), self.payer, key, Work(ClusterId(1)), spent, 1, b"{}", Digest(bytes(32)),
            SIGNATURE, False,
        )  # fmt: skip
        await self.store.write([JournalEntry(promised, SIGNATURE, spent, receipt)])

    async def channel(self, key: LocalAccount = KEY) -> Channel:
        return await self.accounts.channel(self.payer, parse_address(key.address, "key"))


@pytest.fixture
async def cache(
    collector: CollectingGateway, customer: AccountAPI, database: Database
) -> AsyncIterator[AccountCache]:
    cache = AccountCache(collector, customer, database)
    await cache.accounts.follow()
    yield cache
    await cache.client.close()


async def test_channel__used_again__is_cached_until_an_event_concerns_it(
    cache, collector, customer
):
    channel = await cache.channel()
    assert channel.limit_usd6 == KEY_LIMIT
    assert channel.payer.balance_usd6 == DEPOSIT

    collector.payments.authorise(KEY.address, collector.gateway, 7 * USD, FOREVER, sender=customer)
    collector.payments.deposit(USD, sender=customer)
    collector.payments.requestWithdrawal(2 * USD, sender=customer)

    assert await cache.channel() is channel
    assert channel.limit_usd6 == KEY_LIMIT
    assert channel.payer.balance_usd6 == DEPOSIT
    await cache.accounts.follow()
    payer = channel.payer
    assert channel.limit_usd6 == 7 * USD
    assert payer.balance_usd6 == DEPOSIT + USD
    assert payer.requested_usd6 == 2 * USD


async def test_channel__concurrent_requests__share_one_and_continue_together(cache):
    requests = [asyncio.create_task(cache.channel()) for _ in range(20)]
    done, _ = await asyncio.wait(requests, return_when=asyncio.FIRST_COMPLETED)

    first, *others = await asyncio.gather(*requests)
    assert len(done) == len(requests)
    assert all(other is first for other in others)
    assert first.payer.channels == [first]


async def test_channel__without_session__is_not_cached(cache, collector, customer):
    stranger = key_of("of nobody")
    assert (await cache.channel(stranger)).limit_usd6 == 0
    collector.payments.authorise(stranger.address, collector.gateway, USD, FOREVER, sender=customer)
    # Refreshing needs no search of blocks.
    assert (await cache.channel(stranger)).limit_usd6 == USD


async def test_read__unknown_payer__is_not_cached(cache):
    key = parse_address(KEY.address, "key")
    uncached = await cache.accounts.read(cache.payer, key)
    assert uncached.room_usd6(now=0) == KEY_LIMIT
    channel = await cache.channel()
    assert channel is not uncached
    assert await cache.accounts.read(cache.payer, key) is channel


@pytest.mark.parametrize("is_own", [True, False])
async def test_is_at_risk__withdrawal_leaves_enough__is_true_only_if_the_payer_is_not_owned(
    cache, collector, customer, is_own
):
    """A process that does not own the payer cannot know the charges of its other channels."""
    await cache.record_charge(spent=40, promised=90)
    collector.payments.requestWithdrawal(DEPOSIT - USD, sender=customer)
    if is_own:
        await cache.channel()
    cache.accounts.owns = lambda _: is_own
    reports = Reports(store=None, fleet=None, slots=None, accounts=cache.accounts, clock=None)

    channel = await reports.channel(cache.payer, parse_address(KEY.address, "key"))

    assert channel.is_at_risk(channel.payer.withdrawable_at) is not is_own


async def test_read__cached_meanwhile__counts_its_charges_once(cache, monkeypatch):
    """While `read` waits for the database, a request loads the same channel into the cache."""
    await cache.record_charge(spent=40, promised=90)
    stored = cache.store.channel

    async def after_a_request(*place):
        monkeypatch.setattr(cache.store, "channel", stored)
        await cache.channel()
        return await stored(*place)

    monkeypatch.setattr(cache.store, "channel", after_a_request)
    uncached = await cache.accounts.read(cache.payer, parse_address(KEY.address, "key"))
    assert uncached.payer.unspent_usd6() == DEPOSIT - 40


async def test_follow__reorganisation__refreshes_all_payers(cache, collector, customer):
    """The block with a second deposit is undone."""
    channel = await cache.channel()
    with restored_chain():
        collector.payments.deposit(USD, sender=customer)
        await cache.accounts.follow()
        assert channel.payer.balance_usd6 == DEPOSIT + USD
    chain.mine(2)
    await cache.accounts.follow()

    assert channel.payer.balance_usd6 == DEPOSIT


async def test_channel__chain_not_read_for_too_long__is_unavailable(cache):
    await cache.channel()
    cache.accounts._last_read_at -= accounts_module.MAX_CHAIN_AGE_SECONDS + 1
    with pytest.raises(ChainUnavailable):
        await cache.channel()
    # There is no new block, but the chain was read.
    await cache.accounts.follow()
    await cache.channel()  # No longer raises.


async def test_channel__chain_not_read_yet__is_unavailable(collector, customer, database):
    cache = AccountCache(collector, customer, database)
    with pytest.raises(ChainUnavailable):
        await cache.channel()
    await cache.client.close()


async def test_follow__lock__counts_as_balance_until_confirmed(cache, collector, customer):
    channel = await cache.channel()
    until = int(chain.pending_timestamp) + 10_000
    halfway = until - 5_000

    # The unconfirmed lock secures nothing yet, but the key can still spend up to its limit.
    collector.lock(customer, KEY, 3 * USD, until)
    await cache.accounts.follow()
    assert channel.locked_usd6 == 3 * USD
    assert channel.confirmed_usd6 == 0
    assert channel.payer.balance_usd6 == DEPOSIT - 3 * USD
    assert channel.room_usd6(halfway) == KEY_LIMIT
    assert channel.uncounted_usd6(halfway) == 3 * USD

    chain.mine(CONFIRMATIONS)
    await cache.accounts.refresh(cache.payer)
    assert channel.confirmed_usd6 == 3 * USD
    assert channel.confirmed_until == until
    assert channel.uncounted_usd6(halfway) == 0


async def test_reload__memory_differs_from_the_database__uses_the_stored_amounts(cache):
    channel = await cache.channel()
    await cache.record_charge(spent=40, promised=90)
    channel.spent_usd6 = 55
    await cache.accounts.reload()

    # Charges that were not recorded were never sent to a customer.
    assert channel.spent_usd6 == 40
    assert channel.promised_usd6 == 90
    assert channel.signature == SIGNATURE


async def test_open__channel_in_database__continues_from_it(cache):
    await cache.record_charge(spent=40, promised=90)
    channel = await cache.channel()
    assert channel.spent_usd6 == 40
    assert channel.promised_usd6 == 90
    # The voucher may be public, so only a higher amount is accepted.
    assert channel.used_above_usd6 == 90


async def test_follow__node_omitted_a_revocation__finds_it_next_time(
    cache, collector, customer, monkeypatch
):
    """The last three blocks are read again, because a node may lag. The revocation and the two
    blocks after it are just within that range."""
    monkeypatch.setattr(cache.client, "lag_blocks", AsyncMock(return_value=3))
    channel = await cache.channel()
    collector.payments.revoke(KEY.address, collector.gateway, sender=customer)
    with monkeypatch.context() as lagging:
        lagging.setattr(cache.client, "logs", AsyncMock(return_value=[]))
        chain.mine(2)
        await cache.accounts.follow()
    assert not channel.is_invalid

    chain.mine()
    await cache.accounts.follow()

    assert channel.is_invalid


async def test_follow__the_node_omits_a_withdrawal__finds_it_at_the_next_recheck(
    cache, collector, customer, monkeypatch
):
    payer = (await cache.channel()).payer
    collector.payments.requestWithdrawal(2 * USD, sender=customer)
    with omitting("InferencePayments.WithdrawalRequested"):
        await cache.accounts.follow()
        assert payer.requested_usd6 == 0
        monkeypatch.setattr(accounts_module, "RECHECK_SECONDS", 0)
        await cache.accounts.follow()

    assert payer.requested_usd6 == 2 * USD


@pytest.mark.parametrize(
    ("spent", "held", "stays_cached"), [(0, 0, False), (40, 0, True), (0, 40, True)]
)
async def test_follow__idle_payer__is_not_read_and_is_evicted_if_settled(
    cache, collector, customer, monkeypatch, spent, held, stays_cached
):
    channel = await cache.channel()
    channel.spent_usd6 = spent
    channel.held_usd6 = held
    channel.payer.used_at -= accounts_module.IDLE_SECONDS
    monkeypatch.setattr(accounts_module, "RECHECK_SECONDS", 0)
    collector.payments.requestWithdrawal(2 * USD, sender=customer)
    with omitting("InferencePayments.WithdrawalRequested"):
        await cache.accounts.follow()

    # The idle payer was not read again, so the omitted withdrawal is unknown.
    assert channel.payer.requested_usd6 == 0
    assert cache.accounts.is_cached(cache.payer, channel.key) is stays_cached

    # Its next use reads it from the chain.
    assert (await cache.channel()).payer.requested_usd6 == 2 * USD


async def test_channel__revoked_key_owes_after_a_restart__names_the_debt_and_its_remedy(
    cache, collector, customer
):
    payments = collector.payments
    other = key_of("the other")
    payments.authorise(other.address, collector.gateway, USD, FOREVER, sender=customer)

    # `KEY` is revoked while it owes 40 units of the payer's credit of 50.
    await cache.record_charge(spent=40, promised=90)
    payments.revoke(KEY.address, collector.gateway, sender=customer)
    cache.accounts.credit_usd6 = 50
    now = chain.pending_timestamp

    channel = await cache.channel(other)

    assert channel.room_usd6(now) == 50 - 40
    remedy = f"payment session {KEY.address} --gateway {collector.gateway} --limit 0.000040 "
    with pytest.raises(PaymentRefused, match=rf"still owe \$0.000040.*{remedy}"):
        Hold(channel, max_usd6=11, now=now, needs_voucher=False)

    # The remedy makes the debt collectable, and lets `KEY` spend nothing more.
    payments.authorise(KEY.address, collector.gateway, 40, FOREVER, sender=customer)
    await cache.accounts.follow()
    gateway = cache.accounts.gateway
    assert await cache.accounts.payments.collectable_usd6(cache.payer, KEY.address, gateway) == 40
    assert channel.spendable_usd6(now) >= 11
    assert (await cache.channel()).room_usd6(now) == 0
