"""Each kind of notice appears with its cause. The bad day's are in `test_bad_day.py`."""

import asyncio
import re
from datetime import UTC, datetime
from uuid import uuid4

import icalendar
import pytest
from ape import chain

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.roles import DISPUTES_ROLE, TRANSFER_AGENT, TRUSTEE, over
from rackstream.invest.notices.feeds import Feed
from rackstream.invest.notices.notice import ALERT, INFO, WARNING, Action, Kind, Notice
from rackstream.invest.notices.reader import NoticeReader
from rackstream.own.income.reader import newest_block
from rackstream.own.income.sources import PayerReader
from tests.support.contracts.borrowing import offer_and_borrow
from tests.support.contracts.enforcement import ALL, attest_replacement
from tests.support.contracts.oracle import Figures, ReporterGroup, reporter_keys
from tests.support.contracts.raising import DAY
from tests.support.contracts.scenario import SHARE, USD, current_epoch, default_spec
from tests.support.contracts.system import force_role, unfix_issuer
from tests.support.features.owners import days_later, deployment, financed_cluster, get  # noqa: F401
from tests.support.servers.inboxes import Webhook
from tests.support.website.pages import visiting

# ruff: noqa: F811

pytestmark = pytest.mark.usefixtures("financed_cluster")

DOCUMENT = b"\x11" * 32


@pytest.fixture
def notices(terminal):
    """A wallet's notices by kind."""

    def read(wallet):
        found = terminal.json(f"portfolio notices {wallet}")["notices"]
        return {notice["kind"]: notice for notice in found}

    return read


@pytest.fixture
def new_messages(terminal, tmp_path):
    """The texts that `watch` sends about a wallet since its last run."""
    with Webhook() as webhook:

        def read(wallet):
            webhook.messages.clear()
            terminal.ok(f"watch {wallet} --once --notify {webhook.url} --state {tmp_path}/sent")
            return " ".join(message["message"] for message in webhook.messages)

        yield read


def test_notices__sound_cluster__are_none(notices, holder):
    assert notices(holder) == {}


def test_notices__suspended_and_unreported__say_both(notices, holder, recorded_scenario, registrar):
    recorded_scenario.system.registry.suspend(1, sender=registrar)
    chain.mine(timestamp=int(chain.pending_timestamp) + DAY // 2)

    assert notices(holder).keys() == {"suspended", "stale"}


def test_notices__tariff_is_raised__last_until_it_applies(
    notices, holder, financed_cluster, trustee
):
    epoch = current_epoch() + 8 * 24
    financed_cluster.raised.vehicle.scheduleSpec(
        epoch, default_spec(tariffUsd6PerKwh=99_000), sender=trustee
    )

    rise = notices(holder)["cost-rise"]
    assert "the price of a kWh rises from $0.0929 to $0.099" in rise["text"]
    assert rise["deadline"] == epoch * 3_600
    days_later(8)
    assert "cost-rise" not in notices(holder)


def test_notices__reserve_is_drawn__is_news_for_30_days(
    notices, holder, financed_cluster, recorded_scenario, trustee, customer
):
    financed_cluster.earn(customer, 20_000 * USD)
    recorded_scenario.system.waterfall.drawReserve(1, 150 * USD, customer, DOCUMENT, sender=trustee)

    assert "paid $150.00 from the reserve" in notices(holder)["reserve-draw"]["text"]
    days_later(30)
    assert "reserve-draw" not in notices(holder)


def test_notices__change_is_agreed__name_the_end_of_its_notice(
    notices, holder, financed_cluster, recorded_scenario, customer
):
    vehicle = financed_cluster.raised.vehicle
    data = vehicle.changeSponsor.encode_input(customer)
    financed_cluster.raised.holders_answer(vehicle, data)

    change = notices(holder)["running-notice"]
    assert f"Name {customer} as sponsor" in change["text"]
    assert change["deadline"] == vehicle.readyAt(vehicle, data)


def test_notices__vehicle_is_replaced__warn_before_and_after(
    notices, holder, financed_cluster, recorded_scenario, registrar, relayer, customer
):
    lender = relayer
    authority = recorded_scenario.system.authority
    registry = recorded_scenario.system.registry
    data = registry.replaceIssuer.encode_input(1, financed_cluster.raised.vehicle, customer)
    authority.schedule(registry, data, 0, sender=registrar)

    announced_at = chain.blocks.head.timestamp

    # The scheduled replacement is no risk while the registry fixes the cluster's issuer.
    assert "vehicle-replaced" not in notices(holder)

    # Without that protection, it can be executed after 14 days.
    unfix_issuer(recorded_scenario.system, 1)
    announced = notices(lender)["vehicle-replaced"]
    assert announced["deadline"] == announced_at + 14 * DAY
    days_later(14)
    authority.execute(registry, data, sender=registrar)
    assert "has replaced" in notices(holder)["vehicle-replaced"]["text"]


def test_notices__issuer_without_an_offering_is_replaced__warn_before_and_after(
    terminal, financed_cluster, recorded_scenario, registrar, issuer, customer
):
    def alerts():
        found = terminal.json(f"cluster view {cluster_id}")["notices"]
        return [notice["text"] for notice in found if notice["kind"] == "new-issuer"]

    cluster_id = recorded_scenario.register_cluster()
    authority = recorded_scenario.system.authority
    registry = recorded_scenario.system.registry
    data = registry.replaceIssuer.encode_input(cluster_id, issuer, customer)
    assert alerts() == []

    authority.schedule(registry, data, 0, sender=registrar)
    (announced,) = alerts()
    days_later(14)
    authority.execute(registry, data, sender=registrar)
    (done,) = alerts()

    assert "can be replaced from" in announced
    assert "was replaced on" in done


def test_notices__legal_orders__reach_their_wallets_and_the_voters(
    notices, recorded_scenario, transfer_agent, holder, other_holder, customer, relayer
):
    replacement = customer
    enforcement = recorded_scenario.system.enforcement

    # Order 1 takes a share from `other_holder`. As a voter, `holder` is told how to cancel it.
    enforcement.freeze(1, other_holder, 5 * SHARE, DOCUMENT, sender=transfer_agent)
    enforcement.proposeForcedTransfer(
        1, other_holder, holder, SHARE, DOCUMENT, sender=transfer_agent
    )
    assert notices(holder).keys() == {"forced-transfer", "incoming-transfer"}
    assert notices(holder)["forced-transfer"]["command"].endswith("propose 1 --cancel-transfers 1")
    assert notices(relayer)["forced-transfer"]["command"] == "rackstream vote list 1"

    # Order 2 recovers the lost wallet of `holder`.
    attest_replacement(recorded_scenario, holder, replacement)
    enforcement.freeze(1, holder, ALL, DOCUMENT, sender=transfer_agent)
    enforcement.proposeRecovery(1, holder, replacement, DOCUMENT, sender=transfer_agent)

    of_forced_wallet = notices(other_holder)
    of_lost_wallet = notices(holder)

    assert "frozen 5 shares" in of_forced_wallet["freeze"]["text"]
    assert of_forced_wallet["forced-transfer"]["deadline"] == enforcement.order(1).executableAt
    earlier = {"forced-transfer", "incoming-transfer"}
    assert of_lost_wallet.keys() == {*earlier, "freeze", "recovery", "added-wallet"}
    assert "every cluster" not in of_lost_wallet["recovery"]["text"]
    assert notices(replacement)["recovery"]["command"] == "rackstream legal-order execute 2"

    # Cancelling the recovery ends only that notice.
    enforcement.cancelOrder(2, sender=transfer_agent)
    assert of_lost_wallet.keys() - notices(holder).keys() == {"recovery"}


def test_notices__trustee_is_also_transfer_agent__warn_while_it_is(
    notices, holder, terminal, recorded_scenario, transfer_agent, registrar
):
    line = f"cluster appoint 1 --power trustee --who {transfer_agent} --yes"
    assert "is both trustee and transfer agent" in terminal.run(line, registrar).stderr
    assert notices(holder).keys() == {"both-offices"}
    recorded_scenario.system.authority.revokeRole(
        over(TRUSTEE, 1), transfer_agent, sender=registrar
    )
    assert notices(holder) == {}


def test_notices__wallet_is_added__tell_the_older_wallet_for_30_days(
    notices, recorded_scenario, holder, customer
):
    attest_replacement(recorded_scenario, holder, customer)

    assert customer.address in notices(holder)["added-wallet"]["text"]
    assert notices(customer) == {}
    days_later(30)
    assert "added-wallet" not in notices(holder)


def test_terms__wallet_holds_less_than_an_order_claims__warn_only_that_buyer(
    terminal, recorded_scenario, financed_cluster, other_holder, holder, transfer_agent
):
    """Both have an order against them. Only `other_holder` has given its shares away since."""
    enforcement = recorded_scenario.system.enforcement
    for owner, to in ((other_holder, holder), (holder, other_holder)):
        enforcement.proposeForcedTransfer(1, owner, to, SHARE, DOCUMENT, sender=transfer_agent)
    financed_cluster.raised.share.transfer(holder, 10 * SHARE, sender=other_holder)
    days_later(31)  # The orders' delay of 30 days is over.

    def terms_for(buyer):
        recorded_scenario.give_usd(buyer, 100 * USD)
        return str(terminal.json("trade buy 1 --shares 1 --price 100 --dry-run", buyer)["terms"])

    assert "is open against your wallet" in terms_for(other_holder)
    assert "is open against your wallet" not in terms_for(holder)


def test_notices__transfer_agent_is_dismissed__offer_a_vote(
    notices, terminal, financed_cluster, recorded_scenario, transfer_agent, holder, customer
):
    authority = recorded_scenario.system.authority
    data = authority.revokeRole.encode_input(over(TRANSFER_AGENT, 1), transfer_agent)
    financed_cluster.consent(authority, data)
    days_later(14)
    financed_cluster.raised.vehicle.act(authority, data, sender=holder)

    command = notices(holder)["no-transfer-agent"]["command"]

    terminal.ok(command.removeprefix("rackstream").replace("ADDRESS", customer.address), holder)

    (proposal,) = terminal.json("vote list 1")["proposals"]
    assert customer.address in str(proposal["calls"])


def test_notices__real_money__warn_unless_the_admin_is_a_contract(
    notices, holder, admin, monkeypatch
):
    monkeypatch.setattr(Deployment, "is_test_money", False)
    assert notices(holder).keys() == {"single-admin"}
    chain.provider.set_code(admin.address, "0x00")
    assert notices(holder) == {}


def test_notices__the_auction_or_the_vehicle_is_broken__say_what_is_not_checked(
    get, financed_cluster
):
    """The new code reverts on every call."""
    for contract, what in (
        (financed_cluster.raised.auction, "auction"),
        (financed_cluster.raised.vehicle, "offering"),
    ):
        chain.provider.set_code(contract.address, "0x60006000fd")
        chain.mine()
        (answer,) = get("/v1/clusters/1/notices")
        assert f"1-not-checked-{what}" in [notice["id"] for notice in answer.json()["notices"]]


def test_notices__node_is_slow_with_events__say_that_uptime_is_not_checked(record, monkeypatch):
    """A page waits two seconds for events."""
    request = ChainClient.logs

    async def slowly(*arguments, **named):
        await asyncio.sleep(2.1)
        return await request(*arguments, **named)

    async def read(platform):
        reader = NoticeReader(platform, PayerReader(platform, max_age_seconds=60))
        reading = await newest_block(platform)
        monkeypatch.setattr(ChainClient, "logs", slowly)
        asyncio.get_running_loop().call_later(2, monkeypatch.undo)
        return await reader.read(reading, 1)

    assert [notice.id for notice in record.read(read)] == ["1-not-checked-uptime"]


@pytest.mark.parametrize(("blocks", "is_reused"), [(1, True), (17, False)])
def test_payers__read_again_at_once__reuse_only_a_recent_block(record, blocks, is_reused):
    """A node soon forgets a block's state, however little time has passed."""

    async def read_twice(platform):
        reader = PayerReader(platform, max_age_seconds=600)
        first = await reader.read(await newest_block(platform), 1)
        chain.mine(blocks)
        return first, await reader.read(await newest_block(platform), 1)

    first, second = record.read(read_twice)

    assert (second.reading.block == first.reading.block) is is_reused


def test_payers__a_payment_arrives__are_read_again_at_once(record, financed_cluster, customer):
    """A page shows them beside the cluster's current income."""

    async def read_twice(platform):
        reader = PayerReader(platform, max_age_seconds=600)
        first = await reader.read(await newest_block(platform), 1)
        financed_cluster.earn(customer, 2_000 * USD)
        return first, await reader.read(await newest_block(platform), 1)

    first, second = record.read(read_twice)

    assert second.reading.block.number == chain.blocks.height > first.reading.block.number


def _offer_loan(terminal, recorded_scenario, lender):
    recorded_scenario.give_usd(lender, 1_000 * USD)
    line = "share-loan offer 1 --dollars 1000 --limit 20 --rate-bps 900 --notice-days 7"
    return re.findall(r"Offer (\w+) is posted", terminal.ok(line, lender))[0]


def test_notices__all_shares_are_collateral__tell_of_a_vote(
    notices, terminal, recorded_scenario, holder, other_holder, operator, kyc_provider
):
    """`other_holder` pledges all ten of its shares."""
    offer = _offer_loan(terminal, recorded_scenario, holder)
    terminal.ok(f"share-loan admit 1 --borrower {other_holder}", kyc_provider)
    terminal.ok(f"share-loan borrow {offer} --dollars 100 --shares 10", other_holder)

    terminal.ok(f"vote propose 1 --dismiss-operator {operator}", holder)

    found = notices(other_holder)
    assert found.keys() == {"delegation", "vote"}
    assert "repay" in found["delegation"]["text"]
    assert found["delegation"]["command"].startswith("rackstream share-loan view 1")


def _offer_to_buy(terminal, recorded_scenario, buyer):
    recorded_scenario.give_usd(buyer, 100 * USD)
    terminal.ok("trade buy 1 --shares 1 --price 100", buyer)


@pytest.mark.parametrize("post_offer", [_offer_to_buy, _offer_loan], ids=["trade", "share-loan"])
def test_notices__open_offer_in_a_default__ask_to_cancel_it(
    notices, terminal, recorded_scenario, customer, post_offer
):
    recorded_scenario.attest(customer)
    days_later(100)  # The cluster's loan is not served, and defaults.
    post_offer(terminal, recorded_scenario, customer)

    found = notices(customer)

    assert found.keys() >= {"default", "open-offer"}
    terminal.ok(found["open-offer"]["command"].removeprefix("rackstream "), customer)
    assert notices(customer) == {}


def test_notices__admission_ends_within_30_days__name_its_end(notices, recorded_scenario, customer):
    ends = int(chain.pending_timestamp) + 40 * DAY
    recorded_scenario.attest(customer, expiresAt=ends)
    assert notices(customer) == {}

    days_later(10)

    assert notices(customer)["admission"]["deadline"] == ends


def test_claim__offering_failed__refunds_and_ends_the_notices(
    notices, terminal, recorded_scenario, issuer, newcomer, transfer_agent, relayer, customer
):
    """Five shares at $100 are far below the offering's minimum."""
    recorded_scenario.attest(customer)
    raised = offer_and_borrow(recorded_scenario, issuer, newcomer, transfer_agent, relayer).raised
    raised.subscribe(customer, shares=5)
    (position,) = terminal.json(f"portfolio view {customer}")["positions"]
    assert position["kind"] == "subscription"
    assert position["bookUsd6"] == str(500 * USD)
    assert notices(customer).keys() == {"withdrawal"}

    # The offering closes, and has failed.
    raised.close()
    assert notices(customer).keys() == {"failed-offering", "money-waiting"}

    assert "$500.00 paid out: a refund" in terminal.ok("income claim", customer)

    view = terminal.json(f"portfolio view {customer}")
    assert view["total"]["currentGainUsd6"] == "0"
    assert notices(customer).keys() == {"failed-offering"}
    assert "already received your $500.00" in notices(customer)["failed-offering"]["text"]
    flows = [(trade["kind"], int(trade["amountUsd6"])) for trade in view["trades"]]
    assert flows == [("subscription", -500 * USD), ("refund", 500 * USD)]

    # The last notice expires.
    days_later(30)
    assert notices(customer) == {}


def test_feeds__polled_within_a_minute__share_one_reading(
    deployment, recorded_scenario, registrar, holder
):
    """The cluster is suspended after the first poll. The second feed is still cached, but the
    portfolio page is not."""

    async def poll():
        async with visiting(deployment) as site:
            path = f"/portfolio/{holder.address}"
            first = await site.get(f"{path}/notices.atom")
            recorded_scenario.system.registry.suspend(1, sender=registrar)
            return first, await site.get(f"/v1{path}/notices"), await site.get(path)

    first, second, page = asyncio.run(poll())

    assert first.headers["content-type"] == "application/atom+xml"
    assert second.json()["notices"] == []
    assert "is suspended" in page.text


@pytest.mark.parametrize(("path", "limit"), [("/cluster/1", 15), ("/portfolio/{}", 20)])
def test_page__financed_cluster_at_a_new_block__takes_few_requests(
    deployment, financed_cluster, customer, holder, path, limit
):
    financed_cluster.earn(customer, 20_000 * USD)

    async def count():
        async with visiting(deployment) as site:
            requests = site.chain_client.node.requests
            loads = []
            for _ in range(5):
                chain.mine()
                requests.clear()
                (await site.get(path.format(holder.address))).raise_for_status()
                loads.append(requests.copy())
            # At the block at which its first events settle, a cache makes two more requests.
            # On a busy machine, a batch of calls can be split.
            return min(loads[1:], key=lambda load: load.total())

    requests = asyncio.run(count())

    assert requests["eth_getLogs"] == 1
    assert requests.total() <= limit


def test_notices__figures_are_disputed__last_until_the_ruling(
    notices, holder, recorded_scenario, oracle_admin, keeper, customer
):
    disputes_contract = customer
    oracle = recorded_scenario.system.oracle
    oracle.setDisputeWindow(3_600, sender=oracle_admin)
    force_role(recorded_scenario.system, DISPUTES_ROLE, disputes_contract)
    reporters = ReporterGroup(oracle, tuple(reporter_keys(4)), keeper)
    epoch = oracle.nextEpoch(1)
    report = reporters.report(epoch, Figures(1))
    reporters.post_at(int(chain.pending_timestamp) + DAY // 2, report)

    oracle.hold(report.root, 1, epoch, sender=disputes_contract)

    disputed = notices(holder)
    assert disputed.keys() == {"disputed"}
    assert "until the arbiter has decided" in disputed["disputed"]["text"]

    # After the ruling, only the age of the last report is left to warn of.
    oracle.settle(1, epoch, Figures(1).word, sender=disputes_contract)
    assert notices(holder).keys() == {"stale"}


def test_calendar__loan_becomes_late__rings_in_three_hours_although_the_default_is_far_off():
    now = 1_800_000_000
    action = Action("See", "/x", "")
    notice = Notice(
        Kind.LATE_LOAN, WARNING, 1, "", action, deadline=now + 59 * DAY, since=now - DAY
    )

    written = Feed(uuid4(), "Mine", "http://pages", "/", now=now, notices=[notice]).calendar()

    alarms = [alarm["TRIGGER"].dt for alarm in icalendar.Calendar.from_ical(written).walk("VALARM")]
    assert datetime.fromtimestamp(now + 3 * 3_600, UTC) in alarms


def test_calendar__long_text_with_separators__is_folded_and_read_back():
    """iCalendar allows 75 bytes per line. A notice without a deadline is dated today."""
    now = int(datetime(2027, 1, 15, 8, tzinfo=UTC).timestamp())
    text = "Holders’ € a,b;c\\d " * 20
    notice = Notice(Kind.VOTE, INFO, 1, text, Action("Vote", "/x", ""))

    written = Feed(uuid4(), "Mine", "http://pages", "/", now=now, notices=[notice]).calendar()

    assert max(len(line.decode().encode()) for line in written.split(b"\r\n")) <= 75
    (event,) = icalendar.Calendar.from_ical(written).walk("VEVENT")
    assert event["DESCRIPTION"] == f"{text}\nVote: http://pages/x"
    assert event["DTSTART"].dt.isoformat() == "2027-01-15"


def test_calendar__a_deadline_moves_or_passes__the_event_gets_a_higher_sequence():
    feed_id = uuid4()
    now = 1_800_000_000
    events = []
    for deadline in (now - 1_200, now - 600, None):
        notice = Notice(Kind.AUCTION, ALERT, 1, "", Action("Bid", "/x", ""), deadline=deadline)
        written = Feed(feed_id, "Mine", "http://pages", "/", now=now, notices=[notice]).calendar()
        events += icalendar.Calendar.from_ical(written).walk("VEVENT")

    assert len({event["UID"] for event in events}) == 1
    assert events[0]["SEQUENCE"] < events[1]["SEQUENCE"] < events[2]["SEQUENCE"]


def test_atom__days_pass__an_entry_is_updated_only_if_it_has_changed():
    feed_id = uuid4()

    def updated(day, text):
        notice = Notice(Kind.SUSPENDED, WARNING, 1, text, Action("See", "/x", ""))
        feed = Feed(
            feed_id, "Mine", "http://pages", "/", now=1_800_000_000 + day * DAY, notices=[notice]
        )
        _feed_updated, entry_updated = re.findall(rb"<updated>(.*?)<", feed.atom())
        return entry_updated

    assert updated(day=0, text="old") == updated(day=2, text="old") < updated(day=2, text="new")


def test_notices__first_income_takes_40_days__turn_from_waiting_to_late(notices, holder):
    days_later(39)
    assert notices(holder)["waiting-loan"]["weight"] == "info"

    days_later(1)
    assert notices(holder)["late-loan"]["weight"] == "warning"


def test_notices__under_ten_dollars_are_owed_after_the_term__name_no_late_loan(
    notices, holder, financed_cluster, terminal, customer
):
    last_due_at = terminal.json("loan view 1")["loans"][0]["schedule"][-1]["dueAt"]
    chain.mine(timestamp=last_due_at + 45 * DAY)
    dollars = financed_cluster.facility.debtUsd6() // USD - 5
    terminal.ok(f"dev mint --to {customer} --dollars {dollars}")
    terminal.ok(f"loan repay 1 --amount {dollars}", customer)

    assert not notices(holder).keys() & {"late-loan", "waiting-loan", "default"}


def test_notices__small_income_that_leaves_arrears__does_not_hide_a_late_loan(
    notices, holder, terminal, customer
):
    """A week of daily income sets the usual wait."""
    terminal.ok(f"dev mint --to {customer} --dollars 100000")
    for wait_days, dollars in [*[(1, 5_000)] * 7, (20, 50)]:
        days_later(wait_days)
        terminal.ok(f"income pay 1 --dollars {dollars} --again", customer)
        terminal.ok("income distribute 1", customer)

    assert notices(holder)["late-loan"]["weight"] == "warning"


def test_watch__default_lasts__tells_a_smaller_lender_when_it_can_force_a_sale(
    new_messages, financed_cluster, relayer, holder
):
    facility = financed_cluster.facility
    facility.transfer(holder, facility.balanceOf(relayer) // 3, sender=relayer)
    days_later(100)
    assert "You cannot force a sale now" in new_messages(holder)

    days_later(90)
    assert "auction enforce 1" in new_messages(holder)
    assert new_messages(holder) == ""


def test_watch__bidding_ends__asks_to_close_the_auction(new_messages, terminal, relayer, customer):
    days_later(100)
    terminal.ok("auction enforce 1 --amount 0", relayer)
    terminal.ok(f"dev mint --to {customer} --dollars 300000")
    terminal.ok("auction bid 1 --amount 300000", customer)
    assert "is being auctioned" in new_messages(relayer)

    days_later(29)
    assert "Somebody must make the last call by" in new_messages(relayer)
    terminal.ok("auction close 1")
    assert "The last call was made" in new_messages(relayer)
    days_later(1)
    assert "auction close 1" in new_messages(relayer)


def test_watch__notice_period_ends__asks_to_complete_the_change(
    new_messages, holder, financed_cluster, customer
):
    vehicle = financed_cluster.raised.vehicle
    financed_cluster.raised.holders_answer(vehicle, vehicle.changeSponsor.encode_input(customer))
    assert "as sponsor" in new_messages(holder)

    days_later(15)
    assert "vote complete 1" in new_messages(holder)


def test_watch__freeze_is_widened_to_the_whole_wallet__tells_the_holder(
    new_messages, terminal, holder, transfer_agent
):
    freeze = f"share freeze create 1 --wallet {holder} --reference order-7"
    terminal.ok(f"{freeze} --shares 10", transfer_agent)
    assert "has frozen 10 shares" in new_messages(holder)

    terminal.ok(f"{freeze} --whole", transfer_agent)
    assert "has frozen all your shares" in new_messages(holder)


def test_watch__loan_is_repaid_while_payments_wait__tells_the_lender(
    new_messages, terminal, relayer, customer
):
    terminal.ok(f"dev mint --to {customer} --dollars 110000")
    terminal.ok("loan repay 1 --amount 1000", customer)
    assert "waits for you" in new_messages(relayer)

    terminal.ok("loan repay 1 --amount 109000", customer)
    assert "earns no more interest" in new_messages(relayer)
