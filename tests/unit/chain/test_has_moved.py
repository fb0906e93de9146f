"""`Stablecoin.has_moved`: whether an EIP-3009 authorisation executed its transfer."""

import pytest

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import Stablecoin
from rackstream.chain.views import Log
from rackstream.domain.payments.eip3009 import Authorization
from rackstream.domain.signing.eip712 import address_word, word
from rackstream.domain.types import Address, Digest

USD, PAYER, SHOP = (Address("0x" + digit * 40) for digit in "123")
PAY_SHOP_1000, PAY_SHOP_1000_AGAIN = (
    Authorization(PAYER, SHOP, 1_000, 0, 2**40 - 1, Digest(bytes([number]) * 32))
    for number in (7, 8)
)


@pytest.fixture
def coin() -> Stablecoin:
    return Stablecoin(ChainClient("http://127.0.0.1:1", chain_id=1), USD)


def event_log(
    coin: Stablecoin, name: str, *topics: bytes, data: bytes = b"", emitter: Address = USD
) -> Log:
    topic = coin.abi.events[name].topic
    return Log(emitter, (topic, *topics), data, 1, bytes(32), bytes(32), 0, removed=False)


def authorization_log(coin: Stablecoin, authorization: Authorization) -> Log:
    return event_log(
        coin, "AuthorizationUsed", address_word(authorization.payer), authorization.nonce
    )


def transfer_log(coin: Stablecoin, to: Address, amount: int, *, emitter: Address = USD) -> Log:
    return event_log(
        coin, "Transfer", address_word(PAYER), address_word(to), data=word(amount), emitter=emitter
    )


def test_has_moved__transfer_follows_the_authorisation__is_true(coin):
    logs = [authorization_log(coin, PAY_SHOP_1000), transfer_log(coin, SHOP, amount=1_000)]
    assert coin.has_moved(logs, PAY_SHOP_1000)
    assert not coin.has_moved(logs, PAY_SHOP_1000_AGAIN)


def test_has_moved__transfer_is_separate_from_two_authorisations__counts_for_neither(coin):
    """The payer uses the nonces for transfers of zero to itself, and pays only once."""
    logs = [
        authorization_log(coin, PAY_SHOP_1000),
        transfer_log(coin, PAYER, amount=0),
        authorization_log(coin, PAY_SHOP_1000_AGAIN),
        transfer_log(coin, PAYER, amount=0),
        transfer_log(coin, SHOP, amount=1_000),
    ]
    assert not coin.has_moved(logs, PAY_SHOP_1000)
    assert not coin.has_moved(logs, PAY_SHOP_1000_AGAIN)


@pytest.mark.parametrize("amount", [999, 1_001])
def test_has_moved__another_amount__is_false(coin, amount):
    logs = [authorization_log(coin, PAY_SHOP_1000), transfer_log(coin, SHOP, amount)]
    assert not coin.has_moved(logs, PAY_SHOP_1000)


def test_has_moved__transfer_of_another_contract__is_false(coin):
    logs = [
        authorization_log(coin, PAY_SHOP_1000),
        transfer_log(coin, SHOP, amount=1_000, emitter=SHOP),
    ]
    assert not coin.has_moved(logs, PAY_SHOP_1000)
