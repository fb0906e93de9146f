"""The cache of payers and channels on a real chain: read once, and refreshed when an event concerns
them.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from unittest.mock import AsyncMock

import pytest
from ape import chain, networks
from ape.api import AccountAPI
from eth_account.signers.local import LocalAccount

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import InferencePayments
from rackstream.domain.payments.work import Work
from rackstream.domain.signing.codec import parse_address
from rackstream.errors import ChainUnavailable, PaymentRefused
from rackstream.gateway.group.reports import Reports
from rackstream.gateway.vouchers import accounts as accounts_module
from rackstream.gateway.vouchers.accounts import Accounts
from rackstream.gateway.vouchers.ledger import Channel, Hold
from rackstream.store.database import Database
from rackstream.store.journal import JournalEntry, JournalStore, StoredReceipt
from rackstream.types import ClusterId, Digest, Signature
from tests.support.chain.isolation import restored_chain
from tests.support.chain.lagging import omitting
from tests.support.contracts.payments import FOREVER, CollectingGateway, key_of
from tests.support.contracts.scenario import USD, Scenario

KEY = key_of("of accounts")
SIGNATURE = Signature(b"\x05" * 65)
DEPTH = 3


@pytest.fixture
def collector(scenario: Scenario, operator: AccountAPI, customer: AccountAPI) -> CollectingGateway:
    """A gateway's payment contract, and a customer with ten dollars and a session key."""
    collector = CollectingGateway(scenario.system.payments, operator, ())
    scenario.give_usd(customer, 100 * USD)
    scenario.system.stablecoin.approve(collector.payments, 2**255, sender=customer)
    collector.payments.deposit(10 * USD, sender=customer)
    collector.payments.authorise(KEY.address, operator, 5 * USD, FOREVER, sender=customer)
    return collector


class Known:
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
            confirmations=DEPTH,
            credit_usd6=10**9,
            lock_above_usd6=10**9,
        )

    async def note_forty(self) -> None:
        """Record 40 as spent by the key, of 90 promised."""
        key = parse_address(KEY.address, "key")
        receipt = StoredReceipt(
            bytes(16), self.payer, key, Work(ClusterId(1)), 40, 1, b"{}", Digest(bytes(32)),
            SIGNATURE, False,
        )  # fmt: skip
        await self.store.write([JournalEntry(90, SIGNATURE, 40, receipt)])

    async def channel(self, key: LocalAccount = KEY) -> Channel:
        return await self.accounts.channel(self.payer, parse_address(key.address, "key"))


@pytest.fixture
async def known(
    collector: CollectingGateway, customer: AccountAPI, database: Database
) -> AsyncIterator[Known]:
    known = Known(collector, customer, database)
    await known.accounts.follow()
    yield known
    await known.client.close()


async def test_channel__used_again__is_cached_until_an_event_concerns_it(
    known, collector, customer
):
    channel = await known.channel()
    assert channel.limit_usd6 == 5 * USD
    assert channel.payer.balance_usd6 == 10 * USD

    collector.payments.authorise(KEY.address, collector.gateway, 7 * USD, FOREVER, sender=customer)
    collector.payments.deposit(USD, sender=customer)
    collector.payments.requestWithdrawal(2 * USD, sender=customer)

    assert await known.channel() is channel
    assert channel.limit_usd6 == 5 * USD
    assert channel.payer.balance_usd6 == 10 * USD
    await known.accounts.follow()
    payer = channel.payer
    assert (channel.limit_usd6, payer.balance_usd6, payer.requested_usd6) == (
        7 * USD, 11 * USD, 2 * USD,
    )  # fmt: skip


async def test_channel__concurrent_requests__share_one(known):
    first, *others = await asyncio.gather(*(known.channel() for _ in range(20)))
    assert all(other is first for other in others)
    assert first.payer.channels == [first]


async def test_channel__without_session__is_not_cached(known, collector, customer):
    stranger = key_of("of nobody")
    assert (await known.channel(stranger)).limit_usd6 == 0
    collector.payments.authorise(stranger.address, collector.gateway, USD, FOREVER, sender=customer)
    # Refreshing needs no search of blocks.
    assert (await known.channel(stranger)).limit_usd6 == USD


async def test_read__unknown_payer__is_not_cached(known):
    key = parse_address(KEY.address, "key")
    looked = await known.accounts.read(known.payer, key)
    assert looked.room_usd6(0) == 5 * USD
    channel = await known.channel()
    assert channel is not looked
    assert await known.accounts.read(known.payer, key) is channel


@pytest.mark.parametrize("is_own", [True, False])
async def test_is_at_risk__withdrawal_leaves_enough_for_one_channel__only_if_others_are_unknown(
    known, collector, customer, is_own
):
    await known.note_forty()
    collector.payments.requestWithdrawal(9 * USD, sender=customer)
    if is_own:
        await known.channel()
    known.accounts.owns = lambda _: is_own
    reports = Reports(store=None, fleet=None, slots=None, accounts=known.accounts, clock=None)

    channel = await reports.channel(known.payer, parse_address(KEY.address, "key"))

    assert channel.is_at_risk(channel.payer.withdrawable_at) is not is_own


async def test_read__cached_meanwhile__counts_its_charges_once(known, monkeypatch):
    await known.note_forty()
    stored = known.store.channel

    async def after_a_request(*place):
        monkeypatch.setattr(known.store, "channel", stored)
        await known.channel()
        return await stored(*place)

    monkeypatch.setattr(known.store, "channel", after_a_request)
    looked = await known.accounts.read(known.payer, parse_address(KEY.address, "key"))
    assert looked.payer.unspent_usd6() == 10 * USD - 40


async def test_follow__reorganisation__refreshes_all_payers(known, collector, customer):
    channel = await known.channel()
    with restored_chain():
        collector.payments.deposit(USD, sender=customer)
        await known.accounts.follow()
        assert channel.payer.balance_usd6 == 11 * USD
    chain.mine(2)
    await known.accounts.follow()
    assert channel.payer.balance_usd6 == 10 * USD


async def test_channel__chain_not_read_for_too_long__is_unavailable(known, monkeypatch):
    await known.channel()
    monkeypatch.setattr(accounts_module, "MAX_CHAIN_AGE_SECONDS", 0.05)
    await asyncio.sleep(0.1)
    with pytest.raises(ChainUnavailable):
        await known.channel()
    # There is no new block, but the chain was read.
    await known.accounts.follow()
    await known.channel()


async def test_channel__chain_not_read_yet__is_unavailable(collector, customer, database):
    known = Known(collector, customer, database)
    with pytest.raises(ChainUnavailable):
        await known.channel()
    await known.client.close()


async def test_follow__lock__counts_as_balance_until_confirmed(known, collector, customer):
    channel = await known.channel()
    until = int(chain.pending_timestamp) + 10_000
    collector.lock(customer, KEY, 3 * USD, until)
    await known.accounts.follow()
    assert channel.locked_usd6 == 3 * USD
    assert channel.confirmed_usd6 == 0
    assert channel.payer.balance_usd6 == 7 * USD
    assert channel.room_usd6(until - 5_000) == 5 * USD
    assert channel.uncounted_usd6(until - 5_000) == 3 * USD
    chain.mine(DEPTH)
    await known.accounts.refresh(known.payer)
    assert channel.confirmed_usd6 == 3 * USD
    assert channel.confirmed_until == until
    assert channel.uncounted_usd6(until - 5_000) == 0


async def test_reload__database_has_more__uses_its_amounts(known):
    channel = await known.channel()
    await known.note_forty()
    channel.spent_usd6 = 55
    await known.accounts.reload()
    # Charges that were not recorded were never sent to a customer.
    assert channel.spent_usd6 == 40
    assert channel.promised_usd6 == 90
    assert channel.signature == SIGNATURE


async def test_open__channel_in_database__continues_from_it(known):
    await known.note_forty()
    channel = await known.channel()
    assert channel.spent_usd6 == 40
    assert channel.promised_usd6 == 90
    # The voucher may be public, so only a higher amount is accepted.
    assert channel.used_above_usd6 == 90


async def test_follow__node_omitted_a_revocation__finds_it_next_time(
    known, collector, customer, monkeypatch
):
    monkeypatch.setattr(known.client, "lag_blocks", AsyncMock(return_value=3))
    channel = await known.channel()
    collector.payments.revoke(KEY.address, collector.gateway, sender=customer)
    with monkeypatch.context() as lagging:
        lagging.setattr(known.client, "logs", AsyncMock(return_value=[]))
        chain.mine(2)
        await known.accounts.follow()
    assert not channel.is_invalid

    chain.mine()
    await known.accounts.follow()

    assert channel.is_invalid


async def test_follow__the_node_omits_a_withdrawal__finds_it_at_the_next_recheck(
    known, collector, customer, monkeypatch
):
    payer = (await known.channel()).payer
    collector.payments.requestWithdrawal(2 * USD, sender=customer)
    with omitting("InferencePayments.WithdrawalRequested"):
        await known.accounts.follow()
        assert payer.requested_usd6 == 0
        monkeypatch.setattr(accounts_module, "RECHECK_SECONDS", 0)
        await known.accounts.follow()
    assert payer.requested_usd6 == 2 * USD


@pytest.mark.parametrize("open_amount", [None, "spent_usd6", "held_usd6"])
async def test_follow__idle_payer__is_not_read_and_is_evicted_if_settled(
    known, collector, customer, monkeypatch, open_amount
):
    channel = await known.channel()
    if open_amount:
        setattr(channel, open_amount, 40)
    channel.payer.used_at -= accounts_module.IDLE_SECONDS
    monkeypatch.setattr(accounts_module, "RECHECK_SECONDS", 0)
    collector.payments.requestWithdrawal(2 * USD, sender=customer)
    with omitting("InferencePayments.WithdrawalRequested"):
        await known.accounts.follow()

    assert channel.payer.requested_usd6 == 0
    assert known.accounts.is_cached(known.payer, channel.key) is bool(open_amount)
    assert (await known.channel()).payer.requested_usd6 == 2 * USD


async def test_channel__revoked_key_owes_after_a_restart__names_the_debt_and_its_remedy(
    known, collector, customer
):
    payments = collector.payments
    other = key_of("the other")
    payments.authorise(other.address, collector.gateway, USD, FOREVER, sender=customer)
    await known.note_forty()
    payments.revoke(KEY.address, collector.gateway, sender=customer)
    known.accounts.credit_usd6 = 50
    now = chain.pending_timestamp

    channel = await known.channel(other)

    assert channel.room_usd6(now) == 10
    remedy = f"payment session {KEY.address} --gateway {collector.gateway} --limit 0.000040 "
    with pytest.raises(PaymentRefused, match=rf"still owe \$0.000040.*{remedy}"):
        Hold(channel, 11, now, needs_voucher=False)
    payments.authorise(KEY.address, collector.gateway, 40, FOREVER, sender=customer)
    await known.accounts.follow()
    assert (
        await known.accounts.payments.collectable_usd6(
            known.payer, KEY.address, known.accounts.gateway
        )
        == 40
    )
    assert channel.waits_for_collection(11, now)
    assert (await known.channel()).room_usd6(now) == 0
