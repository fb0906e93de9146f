"""TestUsd.transfer, transferFrom, approve and allowances: as USDC, in its words of refusal."""

import ape
import pytest
from ape.utils import ZERO_ADDRESS

from tests.support.contracts.scenario import USD


def test_metadata__as_deployed__that_of_usdc(usd):
    assert usd.name() == "USDC"
    assert usd.symbol() == "USDC"
    assert usd.decimals() == 6
    assert usd.version() == "2"


def test_transfer__enough_balance__moves_it_and_logs_the_transfer(usd, holder, customer):
    """The holder starts with $100."""
    supply = usd.totalSupply()
    receipt = usd.transfer(customer, 40 * USD, sender=holder)

    assert usd.balanceOf(holder) == 60 * USD
    assert usd.balanceOf(customer) == 40 * USD
    assert usd.totalSupply() == supply
    [event] = receipt.decode_logs(usd.Transfer)
    assert tuple(event.event_arguments.values()) == (holder.address, customer.address, 40 * USD)


def test_transfer__to_oneself__nothing_changes(usd, holder):
    """The holder starts with $100."""
    usd.transfer(holder, 40 * USD, sender=holder)
    assert usd.balanceOf(holder) == 100 * USD


def test_transfer__more_than_the_balance__refused(usd, holder, customer):
    """The holder starts with $100."""
    with ape.reverts("ERC20: transfer amount exceeds balance"):
        usd.transfer(customer, 100 * USD + 1, sender=holder)


def test_transfer__to_the_zero_address__refused(usd, holder):
    with ape.reverts("ERC20: transfer to the zero address"):
        usd.transfer(ZERO_ADDRESS, 1, sender=holder)


def test_transfer_from__within_allowance__spends_it(usd, holder, customer, keeper):
    usd.approve(keeper, 50 * USD, sender=holder)
    usd.transferFrom(holder, customer, 20 * USD, sender=keeper)
    assert usd.balanceOf(customer) == 20 * USD
    assert usd.allowance(holder, keeper) == 30 * USD


def test_transfer_from__maximum_allowance__is_still_reduced(usd, holder, customer, keeper):
    """USDC knows no unlimited allowance."""
    usd.approve(keeper, 2**256 - 1, sender=holder)
    usd.transferFrom(holder, customer, 1, sender=keeper)
    assert usd.allowance(holder, keeper) == 2**256 - 2


def test_transfer_from__above_allowance__refused(usd, holder, customer, keeper):
    usd.approve(keeper, USD, sender=holder)
    with ape.reverts("ERC20: transfer amount exceeds allowance"):
        usd.transferFrom(holder, customer, USD + 1, sender=keeper)


def test_increase_and_decrease_allowance__by_steps__add_up(usd, holder, keeper):
    usd.increaseAllowance(keeper, 5, sender=holder)
    usd.increaseAllowance(keeper, 6, sender=holder)
    usd.decreaseAllowance(keeper, 1, sender=holder)
    assert usd.allowance(holder, keeper) == 10
    with ape.reverts("ERC20: decreased allowance below zero"):
        usd.decreaseAllowance(keeper, 11, sender=holder)


def test_approve__zero_address__refused(usd, holder):
    with ape.reverts("ERC20: approve to the zero address"):
        usd.approve(ZERO_ADDRESS, 1, sender=holder)


@pytest.mark.parametrize("listed", ["sender", "owner", "receiver"])
def test_transfer_from__party_blacklisted__refused(usd, deployer, holder, customer, keeper, listed):
    usd.approve(keeper, USD, sender=holder)
    party = {"sender": keeper, "owner": holder, "receiver": customer}[listed]
    usd.blacklist(party, sender=deployer)
    with ape.reverts("Blacklistable: account is blacklisted"):
        usd.transferFrom(holder, customer, 1, sender=keeper)
