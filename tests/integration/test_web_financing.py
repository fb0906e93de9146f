"""Pages and API show offerings and loans as the contracts have them; investors' wallets get what to
sign.
"""

from collections.abc import AsyncIterator

import httpx
import pytest
from ape import chain, networks
from ape.api import AccountAPI

from rackstream.chain.batches import BatchingClient
from rackstream.chain.deployments import FINANCING
from rackstream.chain.platform import Platform
from rackstream.cli.explorer_files import read_creations
from rackstream.host.web.app import create_app
from tests.support.clock import ManualClock
from tests.support.contracts.borrowing import PRINCIPAL, BorrowingRaise, offer_and_borrow
from tests.support.contracts.oracle import ReporterGroup, reporter_keys
from tests.support.contracts.raising import DAY, HARD_CAP, PRICE
from tests.support.contracts.scenario import USD, Scenario, travel_to
from tests.support.website.pages import text_of, web_settings
from tests.support.website.server import EXAMPLES, HOSTILE_NAME, shape_of


@pytest.fixture(scope="module")
def borrowing(
    scenario: Scenario,
    issuer: AccountAPI,
    newcomer: AccountAPI,
    transfer_agent: AccountAPI,
    relayer: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
) -> BorrowingRaise:
    scenario.attest(holder, other_holder)
    return offer_and_borrow(scenario, issuer, newcomer, transfer_agent, relayer, HOSTILE_NAME)


@pytest.fixture(scope="module")
def reporter_group(
    scenario: Scenario, oracle_admin: AccountAPI, keeper: AccountAPI
) -> ReporterGroup:
    keys = tuple(reporter_keys(4))
    oracle = scenario.system.oracle
    oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    return ReporterGroup(oracle, keys, keeper)


async def _serving(deployment) -> AsyncIterator[httpx.AsyncClient]:
    client = BatchingClient(str(networks.active_provider.http_uri), chain_id=deployment.chain_id)
    app = create_app(client, deployment, ManualClock(), web_settings())
    async with httpx.AsyncClient(
        transport=httpx.ASGITransport(app=app), base_url="http://pages"
    ) as server:
        yield server
    await client.close()


@pytest.fixture
async def server(borrowing: BorrowingRaise) -> AsyncIterator[httpx.AsyncClient]:
    async for server in _serving(borrowing.deployment()):
        yield server


async def test_offering__subscribed__is_the_contracts_totals(server, borrowing, holder):
    """A share costs $100, and 750 must be sold. The cluster's name contains a script tag."""
    raised = borrowing.raised
    raised.subscribe(holder, 801)

    listed = (await server.get("/v1/offerings")).json()
    answer = await server.get("/v1/offerings/1")

    (first,) = listed["offerings"]
    found = answer.json()
    assert listed["total"] == 1
    assert listed["next"] is None
    assert first.items() <= found.items()
    assert found["state"] == "open"
    assert found["isOpen"] is True
    assert found["subscribers"] == 1
    assert found["escrowUsd6"] == str(801 * PRICE)
    assert found["closesAt"] == raised.offering.termsOf(1).closesAt

    # The answer can be cached.
    if_none_match = {"If-None-Match": answer.headers["etag"]}
    assert (await server.get("/v1/offerings/1", headers=if_none_match)).status_code == 304

    # The pages show the same subscription, and escape the name.
    for page, words in (
        ("/offerings", "Open for subscription"),
        ("/cluster/1/offering", "Enough is subscribed to go ahead"),
        ("/cluster/1/offering", "Nobody can sell or transfer shares until all GPUs are accepted"),
        (f"/portfolio/{holder.address}", "801 shares for $80,100.00, in escrow"),
    ):
        text = (await server.get(page)).text
        assert words in text_of(text)
        assert HOSTILE_NAME not in text
        assert "&lt;script&gt;alert(1)" in text


async def test_loans__lent_and_late__have_schedule_and_coverage(
    server, borrowing, reporter_group, holder, customer
):
    """The API and the pages show a loan in default, and a call that waits for consent."""
    borrowing.sell([holder], [HARD_CAP])
    borrowing.accept(reporter_group)
    borrowing.lend()
    borrowing.earn(customer, 20_000 * USD)

    # No income comes for 70 days, so the loan defaults.
    travel_to(int(chain.pending_timestamp) + 70 * DAY)

    # Only the sponsor agrees to a postponement, so it waits for the other parties.
    raised = borrowing.raised
    data = raised.offering.postpone.encode_input(1, int(chain.pending_timestamp) + 90 * DAY)
    borrowing.consent(raised.offering, data, raised.sponsor)

    answer = (await server.get("/v1/clusters/1/loans")).json()
    page = (await server.get("/cluster/1/loans")).text

    (loan,) = answer["loans"]
    facility = borrowing.facility
    assert int(loan["debtUsd6"]) == int(answer["debtUsd6"]) == facility.debtUsd6()
    assert loan["lateSeconds"] > 60 * DAY
    assert loan["isInDefault"]
    assert sum(int(instalment["amountUsd6"]) for instalment in loan["schedule"]) > PRINCIPAL
    assert answer["coverage"]["ratioBps"] == 0
    (call,) = answer["waitingCalls"]
    assert call["waitsFor"] == ["trustee", "leadAgent", "holders"]
    assert call["title"].startswith("Postpone the delivery of the hardware to ")
    assert "in default" in page
    assert "Waits for the holders’ trustee and the lenders’ agent and the holders." in page
    assert "Senior &lt;b&gt;loan" in page
    lender = (await server.get(f"/portfolio/{borrowing.lender.address}")).text
    assert "Loan to the cluster" in lender


@pytest.mark.parametrize(
    ("path", "status"),
    [
        ("/v1/offerings/2", 404),
        ("/v1/offerings/0", 422),
        ("/v1/clusters/99/loans", 404),
        ("/cluster/99/offering", 404),
        ("/cluster/x/loans", 404),
        ("/offerings?before=x", 404),
    ],
)
async def test_financing__unknown_cluster__is_refused(server, path, status):
    assert (await server.get(path)).status_code == status


async def test_pages__deployment_without_an_offering__are_as_before(borrowing):
    async for server in _serving(borrowing.deployment(has_offering=False)):
        assert (await server.get("/v1/offerings")).json()["offerings"] == []
        assert (await server.get("/v1/offerings/1")).json()["code"] == "no-offering"
        assert (await server.get("/v1/clusters/1/loans")).json()["loans"] == []
        assert "There are no offerings" in (await server.get("/offerings")).text
        cluster = (await server.get("/cluster/1")).text
        assert "/offering" not in cluster


async def test_offerings__broken_vehicle__leaves_the_lists_readable(server, borrowing, holder):
    borrowing.raised.subscribe(holder, 1)
    vehicle = borrowing.raised.vehicle.address
    # 0xfe is an invalid instruction, so every call to the vehicle fails.
    networks.active_provider.make_request("anvil_setCode", [vehicle, "0xfe"])

    assert (await server.get("/v1/offerings")).json()["offerings"] == []
    assert (await server.get("/offerings")).status_code == 200
    assert (await server.get("/cluster/1")).status_code == 200
    # Its loans and the holder's only subscription cannot be read.
    assert (await server.get("/cluster/1/loans")).status_code == 404
    assert (await server.get(f"/portfolio/{holder.address}")).status_code == 404


async def _wallet_request(
    server: httpx.AsyncClient, account: AccountAPI, path: str
) -> httpx.Response:
    return await server.get(f"/portfolio/{account.address}/{path}")


async def _outcome(
    server: httpx.AsyncClient, account: AccountAPI, step: dict, tx_hash: str
) -> dict:
    path = f"transaction/{tx_hash}?to={step['to']}&data={step['data']}"
    return (await _wallet_request(server, account, path)).json()


async def test_wallet_request__no_dollars_or_mistyped_address__says_why(server, holder):
    """A share costs $100, and the holder starts without dollars."""
    unfunded = await _wallet_request(server, holder, "subscribe?clusters=1&shares=10")
    assert unfunded.status_code == 409
    assert (
        unfunded.json()["detail"]
        == "10 shares would cost $1,000.00, but this address has only $0.00."
    )
    assert unfunded.json()["lacksDollars"]
    as_printed = await _wallet_request(server, holder, "subscribe?clusters=1&shares=1,000 shares")
    assert as_printed.json()["detail"].startswith("1,000 shares would cost $100,000.00")
    mistyped = "0x5aAeb6035F3E94C9b9A09f33669435E7Ef1BeAed"
    refused = await _wallet_request(server, holder, f"payee?clusters=1&payee={mistyped}")
    assert refused.json()["detail"].startswith("This address has a typing error.")


async def test_subscribe__step_by_step__approval_then_subscription(server, borrowing, holder):
    """A share costs $100."""
    coin = borrowing.scenario.system.stablecoin
    offering = borrowing.raised.offering
    path = "subscribe?clusters=1&shares=10"
    borrowing.scenario.give_usd(holder, 10 * PRICE)

    # With enough dollars, the request first gives an approval.
    approval = (await _wallet_request(server, holder, path)).json()
    assert approval["to"] == coin.address
    assert approval["isApproval"] is True
    holder.transfer(approval["to"], 0, data=approval["data"])
    assert coin.allowance(holder, offering) == 10 * PRICE

    # After the approval, the same request gives the subscription.
    prepared = (await _wallet_request(server, holder, path)).json()
    assert prepared["to"] == offering.address
    assert prepared["isApproval"] is False
    receipt = holder.transfer(prepared["to"], 0, data=prepared["data"])

    assert offering.subscriptionOf(1, holder).shares == 10
    outcome = await _outcome(server, holder, prepared, receipt.txn_hash)
    assert outcome["text"].startswith("You subscribed 10 shares.")
    withdrawal = (await _wallet_request(server, holder, "withdraw?clusters=1")).json()
    assert "get back $1,000.00" in withdrawal["text"]


@pytest.mark.parametrize(
    ("shares", "reason"),
    [
        ("0", "Enter a whole number of shares, such as 100."),
        ("1.5", "Enter a whole number of shares, such as 100."),
        ("1501", "1,500 shares are left. Choose a number between 1 and 1,500."),
    ],
)
async def test_subscribe__invalid_number_of_shares__names_the_valid_range(
    server, holder, shares, reason
):
    answer = await _wallet_request(server, holder, f"subscribe?clusters=1&shares={shares}")

    assert answer.status_code == 409
    assert answer.json()["detail"] == reason


async def test_subscribe__wallet_not_admitted__is_refused_before_anything_is_signed(
    server, attacker
):
    answer = await _wallet_request(server, attacker, "subscribe?clusters=1&shares=1")

    assert "not admitted as an investor" in answer.json()["detail"]


async def test_refund__offering_failed__pays_the_investor(server, borrowing, holder):
    """A share costs $100. Three shares are too few for the offering to succeed."""
    borrowing.raised.subscribe(holder, 3)
    early = await _wallet_request(server, holder, "refund?clusters=1")
    assert early.json()["detail"] == "There is nothing to refund now."
    borrowing.raised.close()

    prepared = (await _wallet_request(server, holder, "refund?clusters=1")).json()
    receipt = holder.transfer(prepared["to"], 0, data=prepared["data"])

    assert prepared["text"] == f"Refund $300.00 to the investor {holder.address}."
    assert borrowing.scenario.system.stablecoin.balanceOf(holder) == 3 * PRICE
    outcome = await _outcome(server, holder, prepared, receipt.txn_hash)
    assert outcome["text"] == f"$300.00 was paid back to {holder.address}."


async def test_financing_examples__in_the_documentation__look_like_answers(
    server, borrowing, reporter_group, holder, customer
):
    # Fill the answers with an offering, a loan, two months' income and a proposed call.
    borrowing.sell([holder], [HARD_CAP])
    borrowing.accept(reporter_group)
    borrowing.lend()
    borrowing.earn(customer, 20_000 * USD)
    travel_to(int(chain.pending_timestamp) + 31 * DAY)
    borrowing.earn(customer, 60_000 * USD)
    raised = borrowing.raised
    data = raised.offering.changePayee.encode_input(1, borrowing.lender)
    borrowing.consent(raised.offering, data, raised.sponsor)
    borrowing.consent(raised.offering, data, borrowing.scenario.trustee, borrowing.lender)
    raised.holders_answer(raised.offering, data)
    for path in ("/v1/offerings", "/v1/offerings/{clusterId}", "/v1/clusters/{id}/loans"):
        answer = await server.get(path.format(clusterId=1, id=1))

        assert shape_of(EXAMPLES[path]) == shape_of(answer.json())


async def test_read_creations__cluster_with_a_loan__has_all_its_contracts(borrowing):
    deployment = borrowing.deployment()
    client = BatchingClient(str(networks.active_provider.http_uri), chain_id=deployment.chain_id)

    creations, _ = await read_creations(Platform(client, deployment))

    await client.close()
    assert {creation.name for creation in creations if creation.arguments} >= FINANCING
