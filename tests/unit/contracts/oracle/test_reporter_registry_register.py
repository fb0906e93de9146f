"""ReporterRegistry: operators, their keys and their bonds."""

import ape
import pytest
from ape import chain
from eth_account import Account
from eth_utils import keccak

from tests.support.chain import built
from tests.support.contracts.hostile import Vice
from tests.support.contracts.oracle import malleated
from tests.support.contracts.reporters import BOND, key_of, possession
from tests.support.contracts.scenario import travel_to

ZERO_ADDRESS = "0x" + "00" * 20
EMPTY_RECORD = (ZERO_ADDRESS, 0, ZERO_ADDRESS, 0, 0)


def test_register__key_proved_and_bond_paid__stores_the_reporter_and_takes_the_bond(
    operators, stablecoin
):
    registry = operators.registry
    operator = operators.accounts[0]
    key = key_of("first")
    before = stablecoin.balanceOf(operator)
    receipt = operators.register(operator, key, bond=BOND + 1)
    reporter = registry.reporter(operator)
    assert reporter.signer == key.address
    assert reporter.bondUsd6 == BOND + 1
    assert reporter.nextSigner == ZERO_ADDRESS
    assert reporter.exitAt == reporter.nextSignerAt == 0
    assert registry.operatorOf(key.address) == operator.address
    assert stablecoin.balanceOf(operator) == before - BOND - 1
    assert stablecoin.balanceOf(registry) == BOND + 1

    (event,) = receipt.decode_logs(registry.ReporterRegistered)
    assert event.operator == operator
    assert event.signer == key.address
    assert event.bondUsd6 == BOND + 1
    assert registry.operators() == []


def test_possession_digest__any__as_eip_712_says(operators):
    registry = operators.registry
    operator = operators.addresses[0]
    key = key_of("any")
    digest = bytes(registry.possessionDigest(operator, key.address))
    signature = possession(registry, operator, key)
    assert Account._recover_hash(digest, signature=signature) == key.address


def test_eip712_domain__as_deployed__names_the_registry_and_its_chain(operators):
    registry = operators.registry
    domain = registry.eip712Domain()
    assert domain.name == "Rackstream ReporterRegistry"
    assert domain.version == "1"
    assert domain.chainId == chain.chain_id
    assert domain.verifyingContract == registry.address


@pytest.mark.parametrize("fault", ["another key", "another operator", "malleated", "short"])
def test_register__key_not_possessed__refused(operators, fault):
    registry = operators.registry
    operator = operators.accounts[0]
    key = key_of("own")
    other = key_of("other")
    proof = {
        "another key": possession(registry, operators.addresses[0], other),
        "another operator": possession(registry, operators.addresses[1], key),
        "malleated": malleated(possession(registry, operators.addresses[0], key)),
        "short": possession(registry, operators.addresses[0], key)[:64],
    }[fault]
    with ape.reverts(registry.ReporterRegistry_NotPossessed, signer=key.address):
        registry.register(key.address, proof, BOND, sender=operator)


def test_register__zero_key_with_a_bad_signature__refused(operators):
    registry = operators.registry
    with ape.reverts(
        registry.ReporterRegistry_NotPossessed, signer=ZERO_ADDRESS, recovered=ZERO_ADDRESS
    ):
        registry.register(ZERO_ADDRESS, bytes(65), BOND, sender=operators.accounts[0])


def test_register__bond_a_millionth_short__refused_and_nothing_taken(operators, stablecoin):
    registry = operators.registry
    operator = operators.accounts[0]
    with ape.reverts(
        registry.ReporterRegistry_BondTooSmall,
        operator=operator.address,
        bondUsd6=BOND - 1,
        minimumUsd6=BOND,
    ):
        operators.register(operator, bond=BOND - 1)
    assert stablecoin.balanceOf(registry) == 0


def test_register__twice__refused(operators):
    registry = operators.registry
    operator = operators.accounts[0]
    operators.register(operator, key_of("own"))
    with ape.reverts(
        registry.ReporterRegistry_AlreadyRegistered,
        operator=operator.address,
        signer=key_of("own").address,
    ):
        operators.register(operator, key_of("other"))


def test_register__current_or_former_key_of_another_operator__refused(operators):
    registry = operators.registry
    first, second = operators.accounts[:2]
    operators.register(first, key_of("shared"))
    operators.rotate(first, key_of("newer"))
    for name in ("shared", "newer"):
        with ape.reverts(
            registry.ReporterRegistry_SignerTaken,
            signer=key_of(name).address,
            operator=first.address,
        ):
            operators.register(second, key_of(name))


def test_add_bond__registered__grows(operators):
    registry = operators.registry
    operator = operators.accounts[0]
    operators.register(operator)
    receipt = registry.addBond(7, sender=operator)

    (event,) = receipt.decode_logs(registry.BondAdded)
    assert event.amountUsd6 == 7
    assert event.bondUsd6 == BOND + 7
    assert registry.reporter(operator).bondUsd6 == BOND + 7


def test_add_bond__more_than_fits__refused(operators):
    registry = operators.registry
    operator = operators.accounts[0]
    operators.register(operator)
    limit = 2**64 - 1
    with ape.reverts(registry.ReporterRegistry_BondTooLarge, bondUsd6=limit + 1, limitUsd6=limit):
        registry.addBond(limit + 1 - BOND, sender=operator)


@pytest.mark.parametrize(
    "call",
    [
        lambda registry, account: registry.addBond(1, sender=account),
        lambda registry, account: registry.requestExit(sender=account),
        lambda registry, account: registry.withdrawBond(sender=account),
        lambda registry, account: registry.scheduleSigner(account, bytes(65), sender=account),
    ],
    ids=["addBond", "requestExit", "withdrawBond", "scheduleSigner"],
)
def test_calls_of_operators__not_registered__refused(operators, call):
    registry = operators.registry
    stranger = operators.accounts[0]
    assert callable(call)
    with ape.reverts(registry.ReporterRegistry_NotRegistered, operator=stranger.address):
        call(registry, stranger)


def test_withdraw_bond__after_the_exit__pays_the_bond_and_keeps_the_key_reserved(
    operators, stablecoin
):
    registry = operators.registry
    operator = operators.accounts[0]
    before = stablecoin.balanceOf(operator)
    operators.register(operator, key_of("own"))
    requested = registry.requestExit(sender=operator)
    free_at = requested.timestamp + registry.EXIT_SECONDS()
    assert registry.reporter(operator).exitAt == free_at

    chain.pending_timestamp = free_at - 1
    with ape.reverts(
        registry.ReporterRegistry_NotExited, operator=operator.address, exitAt=free_at
    ):
        registry.withdrawBond(sender=operator)

    travel_to(free_at)
    assert registry.withdrawBond(sender=operator).return_value == BOND
    assert stablecoin.balanceOf(operator) == before
    assert registry.reporter(operator) == EMPTY_RECORD
    assert registry.operatorOf(key_of("own").address) == operator.address
    # The same operator may use the key again.
    operators.register(operator, key_of("own"))


def test_withdraw_bond__no_exit_requested__refused(operators):
    registry = operators.registry
    operator = operators.accounts[0]
    operators.register(operator)
    with ape.reverts(registry.ReporterRegistry_NotExited, operator=operator.address, exitAt=0):
        registry.withdrawBond(sender=operator)


def test_request_exit__twice__refused(operators):
    registry = operators.registry
    operator = operators.accounts[0]
    operators.register(operator)
    registry.requestExit(sender=operator)
    with ape.reverts(registry.ReporterRegistry_Exiting, operator=operator.address):
        registry.requestExit(sender=operator)


@pytest.mark.parametrize(
    ("vice", "received"),
    [(Vice.FEE, BOND - BOND // 100), (Vice.FEE_OF_ALL, 0), (Vice.MOVES_NOTHING, 0)],
)
def test_register__stablecoin_delivers_less__refused(system, deployer, operators, vice, received):
    """`Vice.FEE` makes the stablecoin keep 1 % of each transfer."""
    operator = operators.accounts[0]
    key = key_of("own")
    usd = deployer.deploy(built.HostileUsd, 6)
    registry = deployer.deploy(
        built.ReporterRegistry, deployer, system.authority, system.oracle, usd
    )
    usd.rebase(operator, BOND, sender=deployer)
    usd.approve(registry, BOND, sender=operator)
    usd.setVice(vice, sender=deployer)
    proof = possession(registry, str(operator.address), key)
    with ape.reverts(registry.ReporterRegistry_Short, amountUsd6=BOND, receivedUsd6=received):
        registry.register(key.address, proof, BOND, sender=operator)
    assert registry.reporter(operator).bondUsd6 == 0


def test_add_bond__stablecoin_reenters__inner_call_is_refused(system, deployer, operators):
    """While `register` takes the bond, the stablecoin calls `addBond` and records the answer."""
    operator = operators.accounts[0]
    key = key_of("own")
    usd = deployer.deploy(built.HostileUsd, 6)
    registry = deployer.deploy(
        built.ReporterRegistry, deployer, system.authority, system.oracle, usd
    )
    usd.rebase(operator, BOND, sender=deployer)
    usd.approve(registry, BOND, sender=operator)
    usd.callBack(registry, registry.addBond.encode_input(0), sender=deployer)
    proof = possession(registry, str(operator.address), key)
    registry.register(key.address, proof, BOND, sender=operator)
    (answer,) = usd.answers()
    assert answer.result == keccak(text="ReentrancyGuardReentrantCall()")[:4]


def test_constructor__stablecoin_of_other_decimals__refused(system, deployer):
    usd = deployer.deploy(built.HostileUsd, 18)
    with ape.reverts(
        built.ReporterRegistry.ReporterRegistry_UnsupportedStablecoin, decimals=18, supported=6
    ):
        deployer.deploy(built.ReporterRegistry, deployer, system.authority, system.oracle, usd)


def test_constructor__no_treasury__refused(system, deployer, stablecoin):
    with ape.reverts(built.ReporterRegistry.ReporterRegistry_ZeroAddress):
        deployer.deploy(
            built.ReporterRegistry, ZERO_ADDRESS, system.authority, system.oracle, stablecoin
        )
