"""TestUsd.blacklist and pause: the flag shares the balance's slot and never touches the balance."""

import ape
import pytest

from tests.support.contracts.scenario import USD

ANY_ADDRESS = "0x" + "11" * 20


def test_blacklist__holder__keeps_balance_and_cannot_send_or_receive(
    usd, deployer, holder, customer
):
    """The holder starts with $100."""
    usd.transfer(customer, USD, sender=holder)
    receipt = usd.blacklist(holder, sender=deployer)

    assert [event.account for event in receipt.decode_logs(usd.Blacklisted)] == [holder.address]
    assert usd.isBlacklisted(holder)
    assert usd.balanceOf(holder) == 99 * USD
    for sender, receiver in ((holder, customer), (customer, holder)):
        with ape.reverts("Blacklistable: account is blacklisted"):
            usd.transfer(receiver, 1, sender=sender)


def test_un_blacklist__blacklisted__can_transfer_again(usd, deployer, holder, customer):
    """The holder starts with $100."""
    usd.blacklist(holder, sender=deployer)
    usd.unBlacklist(holder, sender=deployer)
    assert not usd.isBlacklisted(holder)

    usd.transfer(customer, 100 * USD, sender=holder)
    assert usd.balanceOf(holder) == 0
    assert usd.balanceOf(customer) == 100 * USD


def test_blacklist__one_account__does_not_affect_another(usd, deployer, holder, attacker):
    usd.blacklist(attacker, sender=deployer)
    assert not usd.isBlacklisted(holder)


def test_pause__everybody__stopped_until_unpaused(usd, deployer, holder, customer):
    usd.pause(sender=deployer)
    assert usd.paused()
    for call, arguments in (
        (usd.transfer, (customer, 1)),
        (usd.approve, (customer, 1)),
        (usd.increaseAllowance, (customer, 1)),
        (usd.decreaseAllowance, (customer, 0)),
        (usd.burn, (1,)),
    ):
        with ape.reverts("Pausable: paused"):
            call(*arguments, sender=holder)
    with ape.reverts("Pausable: paused"):
        usd.mint(holder, 1, sender=deployer)

    usd.unpause(sender=deployer)
    usd.transfer(customer, 1, sender=holder)
    assert usd.balanceOf(customer) == 1


@pytest.mark.parametrize(
    ("function", "arguments"),
    [
        ("blacklist", [ANY_ADDRESS]),
        ("unBlacklist", [ANY_ADDRESS]),
        ("pause", []),
        ("unpause", []),
        ("configureMinter", [ANY_ADDRESS, 1]),
    ],
)
def test_owner_functions__by_another__refused(usd, attacker, function, arguments):
    with ape.reverts("Ownable: caller is not the owner"):
        getattr(usd, function)(*arguments, sender=attacker)
