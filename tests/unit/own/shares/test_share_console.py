"""The console's verbs over pledges, freezes and orders."""

import io
import re
from collections.abc import Callable
from contextlib import nullcontext

import pytest
from ape.api import AccountAPI
from rich.console import Console

from rackstream.console.investor_verbs import InvestorConsole
from rackstream.console.one_line_errors import VerbFailed
from rackstream.domain.formatting import utc
from tests.support.contracts.enforcement import (
    ALL,
    DAY,
    FREEZE_SECONDS,
    ORDER_LIFE,
    RECOVERY_DELAY,
    attest_replacement,
    let_take,
)
from tests.support.contracts.income import now
from tests.support.contracts.scenario import SHARE, Scenario, travel_to
from tests.support.deployments.record import Record

Shown = Callable[..., str]


@pytest.fixture(scope="module", autouse=True)
def holdings(recorded_scenario, share, admin, holder, other_holder, keeper, relayer):
    """The holder has 300 shares, and the relayer as another wallet. The keeper is a taker."""
    recorded_scenario.issue(share, [holder], [300 * SHARE])
    recorded_scenario.attest(other_holder)
    attest_replacement(recorded_scenario, holder, relayer)
    let_take(recorded_scenario, admin, keeper)


@pytest.fixture
def printed_by(record: Record, recorded_scenario: Scenario) -> Shown:
    """Runs a verb and returns what it printed after its last transaction."""

    def run(verb: str, *arguments: object, fails: bool = False, **options: object) -> str:
        output = io.StringIO()
        console = Console(file=output, width=300, color_system=None)
        with pytest.raises(VerbFailed) if fails else nullcontext():
            InvestorConsole(record.directory, console).verbs()[verb](*arguments, **options)
        return re.split(r"Transaction 0x\w+", output.getvalue())[-1].strip()

    return run


def frozen_units(recorded_scenario: Scenario, account: AccountAPI) -> int:
    return int(
        recorded_scenario.system.share_at(
            recorded_scenario.system.registry.cluster(1).share
        ).getFrozenTokens(account)
    )


# -- pledges -----------------------------------------------------------------------------------


def test_pledges__encumbered_assigned_and_released__are_shown(
    printed_by, recorded_scenario, holder, other_holder, keeper
):
    taker = keeper
    payee = other_holder
    assert printed_by("pledges", holder) == f"{holder.address} has pledged no shares."

    output = printed_by("encumber", 1, taker, amount="2.5", who=holder)

    assert output == f"{holder.address} has pledged 2.5 shares to {taker.address}"

    # The income of one share is assigned. Without an end date, the pledge lasts until "released".
    share = recorded_scenario.system.share_at(recorded_scenario.system.registry.cluster(1).share)
    share.assignIncome(taker, SHARE, payee, sender=holder)
    table = printed_by("pledges", holder.address)
    assert re.search(rf"1 +{taker.address}  released +{payee.address} +2\.5 +1$", table)

    # Unclear amounts are refused.
    assert "amount is 'many', expected" in printed_by(
        "release", 1, holder, amount="many", who=taker, fails=True
    )
    assert "expected 2.75 or 2750" in printed_by(
        "release", 1, holder, amount="2,750", who=taker, fails=True
    )

    # The taker releases one share, and then the rest.
    assert (
        printed_by("release", 1, holder, amount=1, who=taker)
        == f"1 share of {holder.address} released"
    )
    assert printed_by("release", 1, holder, who=taker) == f"1.5 shares of {holder.address} released"
    assert share.encumberedBalanceOf(holder) == 0


def test_encumber__at_a_terminal__asks_unless_told_yes(printed_by, holder, keeper, monkeypatch):
    monkeypatch.setattr("rackstream.console.verb_console.is_at_terminal", lambda: True)
    monkeypatch.setattr("sys.stdin", io.StringIO("n\n"))

    assert printed_by("encumber", 1, keeper, amount=1, who=holder, fails=True).endswith(
        "Nothing more was sent."
    )
    assert "has pledged no shares" in printed_by("pledges", holder)
    assert "has pledged 1 share to" in printed_by(
        "encumber", 1, keeper, amount=1, who=holder, yes=True
    )


def test_encumber__until_a_date__is_shown_with_it(printed_by, holder, keeper):
    printed_by("encumber", 1, keeper, amount=10, who=holder, until="2199-03-31T12:00")

    assert "2199-03-31 12:00 UTC  the owner" in printed_by("pledges", holder)
    assert "expected a date in UTC" in printed_by(
        "encumber", 1, keeper, amount=1, who=holder, until="tomorrow", fails=True
    )


@pytest.mark.parametrize(
    ("taker", "words"),
    [
        ("TEST::14", "has not approved it to take pledges"),
        ("0x12", "expected an address"),
        (None, "expected an address"),
    ],
)
def test_encumber__taker_is_not_approved_or_no_address__prints_the_reason(
    printed_by, holder, taker, words
):
    assert words in printed_by("encumber", 1, taker, amount=1, who=holder, fails=True)


def test_release__nothing_is_pledged__prints_that(printed_by, holder, attacker):
    output = printed_by("release", 1, holder, who=attacker, fails=True)

    assert output == f"{holder.address} has pledged no shares to {attacker.address}"


def test_encumber__address_that_ape_has_no_key_of__cannot_sign(printed_by, keeper):
    stranger = "0x00000000000000000000000000000000000000AA"

    assert f"ape has no account {stranger}" in printed_by(
        "encumber", 1, keeper, amount=1, who=stranger, fails=True
    )


# -- why not -----------------------------------------------------------------------------------


def test_why_not__possible_and_impossible_transfers__explains_each(
    printed_by, holder, other_holder, keeper, attacker
):
    """The holder has 300 shares. `attacker` is not admitted."""
    assert printed_by("why_not", 1, holder, other_holder, amount=300) == "the transfer is possible"
    assert printed_by("why_not", 1, holder, other_holder, amount="300.5") == (
        "The sender has 300.000000 shares, less than 300.500000."
    )
    assert "not" in printed_by("why_not", 1, holder, attacker, amount=1)
    printed_by("encumber", 1, keeper, amount=200, who=holder)
    assert "200" in printed_by("why_not", 1, holder, other_holder, amount=101)
    assert "cluster 9 is not known" in printed_by(
        "why_not", 9, holder, other_holder, amount=1, fails=True
    )


# -- orders ------------------------------------------------------------------------------------


def test_freeze__some_shares_or_all__says_until_when(
    printed_by, recorded_scenario, holder, transfer_agent
):
    output = printed_by("freeze", 1, holder, "case 7", amount=20, who=transfer_agent)

    until = utc(now() + FREEZE_SECONDS)
    assert output.startswith(
        f"20 shares of {holder.address} are frozen until {until}, or until lifted"
    )
    assert frozen_units(recorded_scenario, holder) == 20 * SHARE
    output = printed_by("freeze", 1, holder, "case 7", who=transfer_agent)
    assert output.startswith(f"all shares and income of {holder.address} are frozen until {until}")
    assert frozen_units(recorded_scenario, holder) == ALL


def test_freeze__reference_too_long_or_role_missing__prints_the_reason(
    printed_by, holder, transfer_agent, attacker
):
    assert "up to 32 bytes" in printed_by(
        "freeze", 1, holder, "x" * 33, who=transfer_agent, fails=True
    )
    output = printed_by("freeze", 1, holder, "case 7", who=attacker, fails=True)
    assert re.search(f"transfer agent.*, which {attacker.address} does not have", output)
    assert printed_by("freeze", 1, holder, "case 7", fails=True).startswith("This needs the role")


def test_recover__confirmed_and_executed__prints_the_status_at_every_step(
    printed_by, recorded_scenario, holder, relayer, transfer_agent, trustee, attacker
):
    """The holder has 300 shares."""
    new_wallet = relayer
    assert printed_by("orders") == "There are no orders."
    printed_by("freeze", 1, holder, "case 7", who=transfer_agent)

    output = printed_by("recover", 1, holder, new_wallet, "case 7", who=transfer_agent)

    at = now() + RECOVERY_DELAY
    line = f"order 1, cluster 1: everything from {holder.address} to {new_wallet.address}; "
    window = f"can be executed from {utc(at)} until {utc(at + ORDER_LIFE)}"
    assert output == f"{line}needs the trustee's confirmation, then {window}"
    confirmed = f"{line}confirmed, {window}"
    assert printed_by("confirm", 1, who=trustee) == confirmed
    assert printed_by("orders") == confirmed
    refused = printed_by("execute", 1, who=attacker, fails=True)
    assert refused == f"The order cannot be executed until {utc(at)}."
    travel_to(at + DAY)
    assert printed_by("execute", 1, who=new_wallet) == f"{line}executed"
    system = recorded_scenario.system
    share = system.share_at(system.registry.cluster(1).share)
    assert share.balanceOf(new_wallet) == 300 * SHARE


@pytest.mark.parametrize("verb", ["confirm", "execute"])
def test_order__never_proposed__prints_an_error(printed_by, trustee, verb):
    assert "There is no order 7" in printed_by(verb, 7, who=trustee, fails=True)
