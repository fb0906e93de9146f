"""The register of holders, and payouts to all of them."""

import csv
from datetime import UTC, datetime
from decimal import Decimal
from unittest.mock import patch

import openpyxl
import pytest
from ape import chain

import rackstream
from rackstream.chain import plan, roles
from rackstream.chain.log_reader import LogReader
from rackstream.chain.signer import AccountSigner
from rackstream.kit import multicall
from rackstream.own.shares.contract import WHOLE
from tests.support.cli.terminal import Terminal
from tests.support.contracts.scenario import SHARE, USD, travel_to
from tests.support.features.crowd import crowd_of, killed_after
from tests.support.features.marketplace import open_marketplace
from tests.support.features.owners import days_later
from tests.support.features.share_loans import DAY, lend_to_holder, loans_of, stream_income

CROWD = crowd_of(9)
DOCUMENT = b"\1" * 32


@pytest.fixture(scope="module")
def marketplace(request, scenario, transfer_agent):
    """`other_holder` has earned income, and then given 100 shares to each of the crowd.
    `holder` has 400, and 600 in a loan wallet."""
    marketplace = open_marketplace(request, scenario)
    lend_to_holder(marketplace)
    role = roles.over(roles.TRANSFER_AGENT, 1)
    marketplace.scenario.system.authority.grantRole(role, transfer_agent, 0, sender=scenario.issuer)
    stream_income(marketplace, 5_000 * USD)
    marketplace.scenario.attest(*CROWD)
    for wallet in CROWD:
        marketplace.share.transfer(wallet, 100 * SHARE, sender=marketplace.other_holder)
    stream_income(marketplace, 5_000 * USD)
    return marketplace


@pytest.fixture(scope="module")
def terminal(marketplace):
    return Terminal(marketplace.folder)


@pytest.fixture
def platform(marketplace):
    with rackstream.connect(chain.provider.http_uri, deployments=marketplace.folder) as platform:
        yield platform


def everybody(marketplace):
    return [marketplace.holder.address, marketplace.other_holder.address, *CROWD]


def propose_recovery(marketplace, lost, replacement, agent):
    system = marketplace.scenario.system
    marketplace.scenario.attest(
        replacement, investorId=system.identity.attestationOf(lost).investorId
    )
    system.enforcement.proposeRecovery(1, lost, replacement, DOCUMENT, sender=agent)


def test_holders__today__has_admissions_borrowers_and_former_holders(
    marketplace, platform, terminal, tmp_path
):
    """The holder's loan wallet has the most shares, and `other_holder` has given all away."""
    loan_wallet = loans_of(marketplace).walletOf(1, marketplace.holder)

    rows = platform.holders("RACK1")
    terminal.ok(f"share holders 1 --csv {tmp_path}/register.csv")

    expected = {
        wallet: (marketplace.share.balanceOf(wallet), marketplace.share.claimableUsd6(wallet))
        for wallet in (*everybody(marketplace), loan_wallet)
    }
    assert {row.owner: (row.units, row.unclaimed_usd6) for row in rows} == expected
    assert rows[0].owner == loan_wallet
    assert rows[0].borrower == marketplace.holder
    assert rows[0].country == 528
    assert rows[-1].owner == marketplace.other_holder
    assert rows[-1].units == 0
    assert sum(row.percent for row in rows) == pytest.approx(100)
    saved = csv.DictReader((tmp_path / "register.csv").read_text().splitlines())
    assert expected == {
        row["owner"]: (Decimal(row["shares"]) * SHARE, Decimal(row["unclaimed_usd"]) * USD)
        for row in saved
    }


def test_holders__record_date__ends_at_midnight(marketplace, platform, terminal):
    """The holder has 400 shares, and 600 in a loan wallet. Each wallet of `CROWD` has 100."""
    midnight = (chain.pending_timestamp // DAY + 2) * DAY
    day = datetime.fromtimestamp(midnight - 1, UTC).date()
    assert "Leave the date out" in terminal.refused(f"share holders 1 --at {day}")
    for second in (midnight - 1, midnight):
        chain.pending_timestamp = second
        marketplace.share.transfer(marketplace.newcomer, 100 * SHARE, sender=marketplace.holder)
    travel_to(midnight + DAY)

    rows = platform.holders(1, at=day)

    expected = dict.fromkeys([*CROWD, marketplace.newcomer.address], 100)
    expected[marketplace.holder.address] = 400 - 100  # Only the transfer before midnight counts.
    expected[loans_of(marketplace).walletOf(1, marketplace.holder)] = 600
    assert {row.owner: row.units // SHARE for row in rows} == expected
    assert terminal.json(f"share holders 1 --at {day}")["at"] == midnight - 1
    assert platform.holders(1, at="2020-01-01") == []


def test_holders__record_date_before_a_move__writes_a_workbook_with_the_country_of_that_day(
    marketplace, terminal, kyc_provider, tmp_path
):
    """The investor moves to Japan, whose country code is 392."""

    def country_in(options):
        terminal.ok(f"share holders 1 --csv {tmp_path}/register.xlsx {options}")
        header, *rows = openpyxl.load_workbook(tmp_path / "register.xlsx").active.values
        (row,) = [dict(zip(header, row, strict=True)) for row in rows if row[0] == CROWD[0]]
        assert row["shares"] == 100
        assert row["investor_id"]
        return row["country"]

    day = datetime.fromtimestamp(chain.pending_timestamp, UTC).date()
    travel_to(chain.pending_timestamp + 2 * DAY)
    before = country_in("")
    (tmp_path / "moved.csv").write_text(f"wallet,country\n{CROWD[0]},JP\n")
    terminal.ok(f"investor admit --csv {tmp_path}/moved.csv", kyc_provider)

    assert country_in(f"--at {day}") == before
    assert country_in("") == "392"


def test_holders__node_omits_one_transfer__is_refused(terminal):
    request = LogReader._request

    async def incomplete(*arguments):
        receiver = int(CROWD[0], 16).to_bytes(32)
        return [log for log in await request(*arguments) if receiver not in log.topics]

    with patch.object(LogReader, "_request", incomplete):
        assert "the node leaves events out" in terminal.refused("share holders 1")


@pytest.mark.parametrize(
    ("code", "transactions"),
    [
        pytest.param("0x", 1, id="genuine Multicall"),
        pytest.param("0x00", 11, id="another contract"),
    ],
)
def test_pay_holders__genuine_multicall_or_another_contract__pays_everybody_once(
    marketplace, platform, code, transactions
):
    """Eleven holders are owed income. If other code sits at Multicall's address, each is paid in a
    transaction of its own."""
    # With no code ("0x"), the platform installs the genuine Multicall on a local chain.
    chain.provider.make_request("anvil_setCode", [multicall.ADDRESS, code])
    owed = {wallet: marketplace.share.claimableUsd6(wallet) for wallet in everybody(marketplace)}
    balance_of = marketplace.stablecoin.balanceOf
    before = {wallet: balance_of(wallet) for wallet in owed}

    order = platform.pay_holders(1)
    outcome = order.send()

    assert "lost wallet cannot be recovered" in order.warnings[0]
    assert {wallet: balance_of(wallet) - before[wallet] for wallet in owed} == owed
    assert outcome.details["paidUsd6"] == sum(owed.values())
    assert len(outcome.transactions) == transactions
    assert platform.pay_holders(1).transactions == []


def test_pay_holders__killed__the_next_run_pays_the_rest(marketplace, terminal, monkeypatch):
    """Eleven holders are owed income, and four fit in one transaction."""
    monkeypatch.setattr(plan, "BATCH_GAS", 500_000)
    with killed_after(1):
        terminal.run("income pay-holders 1")

    assert len(terminal.json("income pay-holders 1")["payments"]) == 11 - 4
    assert not any(map(marketplace.share.claimableUsd6, everybody(marketplace)))


def test_pay_holders__minimum__leaves_smaller_amounts(marketplace, platform):
    """Only the two original holders are owed over $1,000."""
    details = platform.pay_holders(1, min_dollars=1_000).send().details

    assert [row["owner"] for row in details["payments"]] == [
        marketplace.other_holder,
        marketplace.holder,
    ]
    assert details["belowMinimumUsd6"] == sum(map(marketplace.share.claimableUsd6, CROWD))


def test_pay_holders__unsafe_wallets__are_skipped_and_listed(
    marketplace, terminal, transfer_agent, compliance, relayer
):
    replacement = relayer
    system = marketplace.scenario.system
    frozen, lost, revoked, contract, blacklisted, *safe = CROWD
    system.enforcement.freeze(1, frozen, WHOLE, DOCUMENT, sender=transfer_agent)
    propose_recovery(marketplace, lost, replacement, transfer_agent)
    system.identity.revokeWallet(revoked, sender=compliance)
    chain.provider.make_request("anvil_setCode", [contract, "0x5f5ffd"])
    marketplace.stablecoin.blacklist(blacklisted, sender=marketplace.scenario.deployer)
    marketplace.share.setPayee(lost, sender=marketplace.other_holder)
    marketplace.share.setPayee(marketplace.newcomer, sender=marketplace.holder)

    result = terminal.json("income pay-holders 1")

    reasons = {row["owner"]: row["reason"] for row in result["skipped"]}
    expected = {
        frozen: "frozen",
        lost: "lost",
        revoked: "no current admission",
        contract: "contract",
        blacklisted: "blacklisted",
        marketplace.other_holder.address: "lost",  # Its payee is the lost wallet.
        loans_of(marketplace).walletOf(1, marketplace.holder): "loan",
    }
    for wallet, word in expected.items():
        assert word in reasons[wallet]
        assert marketplace.share.claimedUsd6(wallet) == 0
    assert int(result["skippedUsd6"]) == sum(int(row["amountUsd6"]) for row in result["skipped"])
    assert {row["payee"] for row in result["payments"]} == {marketplace.newcomer.address, *safe}


def test_pay_holders__revoked_after_the_review__sends_nothing(marketplace, platform, compliance):
    order = platform.pay_holders(1)
    marketplace.scenario.system.identity.revokeWallet(CROWD[0], sender=compliance)

    with pytest.raises(rackstream.OutOfDate, match=CROWD[0]):
        order.send()


def test_pay_holders__payee_changed_after_the_review__sends_nothing(marketplace, platform):
    order = platform.pay_holders(1)
    marketplace.share.setPayee(marketplace.newcomer, sender=marketplace.holder)

    with pytest.raises(rackstream.OutOfDate, match="has changed its payee"):
        order.send()


def test_pay_holders__stablecoin_is_paused__is_refused(marketplace, terminal):
    marketplace.stablecoin.pause(sender=marketplace.scenario.deployer)

    assert "the stablecoin is paused" in terminal.refused("income pay-holders 1")


def test_pay_holders__one_fails_inside_a_batch__pays_the_others(
    marketplace, terminal, transfer_agent
):
    """Just before the batch is sent, one of eleven holders is frozen, and another claims."""
    submit = AccountSigner.submit

    async def overtaken(*arguments):
        marketplace.scenario.system.enforcement.freeze(
            1, CROWD[0], WHOLE, DOCUMENT, sender=transfer_agent
        )
        marketplace.share.claim(sender=marketplace.other_holder)
        return await submit(*arguments)

    with patch.object(AccountSigner, "submit", overtaken):
        result = terminal.run("income pay-holders 1")

    assert result.exit_code == 1
    assert "to 9 holders" in result.stdout
    assert f"{CROWD[0]}. A legal order has frozen" in result.stderr
    assert marketplace.other_holder.address not in result.stderr


def test_pay_holders__assigned_income_and_a_sale__pays_assignee_and_successor(
    marketplace, terminal, admin, transfer_agent, trustee, relayer
):
    replacement = relayer
    lost, equal_holder, *_ = CROWD
    system = marketplace.scenario.system

    # The holder assigns the income of 400 shares to the newcomer.
    terminal.ok(f"pledge allow-taker --taker {marketplace.customer}", admin)
    marketplace.share.encumber(marketplace.customer, 400 * SHARE, sender=marketplace.holder)
    marketplace.share.assignIncome(
        marketplace.customer, 400 * SHARE, marketplace.newcomer, sender=marketplace.holder
    )
    stream_income(marketplace, 5_000 * USD)

    # The cluster is sold for $19,000, of which the lost wallet is due $1,000.
    system.registry.retire(1, sender=marketplace.scenario.issuer)
    terminal.ok(
        "cluster deposit-proceeds 1 --dollars 19000 --kind sale --reference A", marketplace.customer
    )

    # The lost wallet is recovered, and its replacement is unfrozen.
    enforcement = system.enforcement
    enforcement.freeze(1, lost, WHOLE, DOCUMENT, sender=transfer_agent)
    propose_recovery(marketplace, lost, replacement, transfer_agent)
    enforcement.confirmOrder(1, sender=trustee)
    travel_to(enforcement.order(1).executableAt)
    enforcement.executeOrder(1, sender=replacement)
    enforcement.unfreeze(1, replacement, 0, sender=trustee)
    days_later(1)
    rows = terminal.json("share holders 1")["holders"]
    owed = {row["owner"]: row["unclaimedUsd6"] for row in rows if not row["borrower"]}
    balance_of = marketplace.stablecoin.balanceOf
    before = {wallet: balance_of(wallet) for wallet in owed}

    terminal.ok("income pay-holders 1")

    assert {wallet: str(balance_of(wallet) - before[wallet]) for wallet in owed} == owed
    assert balance_of(replacement) == balance_of(equal_holder) > 1_000 * USD
    assert balance_of(lost) == 0
    assert marketplace.newcomer.address in owed
    # The loan wallet, listed first, is not paid. Under 20 others each leave less than a unit.
    owed_to_loan_wallet = marketplace.share.claimableUsd6(rows[0]["owner"])
    rounding_dust_usd6 = balance_of(marketplace.share) - owed_to_loan_wallet
    assert rounding_dust_usd6 < 20
