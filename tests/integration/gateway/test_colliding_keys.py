"""A payer with two session keys that the event VouchersCollected cannot distinguish."""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property

import httpx
import pytest

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.chain.abi import contract_abi
from rackstream.domain.signing.codec import to_hex
from rackstream.simulate.localnet.anvil import rpc
from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.gateway.selling import MODEL, USD, Customer, GatewaySetup, unmined, until

COLLIDING_SECRETS = (2**200 + 0x8514E, 2**200 + 0x11EA89)
"""Found in a minute, among a million keys."""


@dataclass(frozen=True)
class Twin(Account):
    """A key whose address has the same last 40 bits as the other one."""

    secret: int = 0

    @cached_property
    def key(self) -> bytes:
        return self.secret.to_bytes(32)


@pytest.fixture(scope="module")
def lenient_gateway(
    gateway_setup: GatewaySetup, postgres: EmbeddedPostgres
) -> Iterator[GatewaySetup]:
    """A gateway that collects at its start, and then not for a long time."""
    lenient_gateway = gateway_setup.beside(
        Account(112, "patient"), postgres.migrated_url("patient"), collect_s=3_600
    )
    yield lenient_gateway
    lenient_gateway.gateway.stop()


def buy(customer: Customer, tokens: int) -> int:
    """The charge of a request."""
    body = {"model": MODEL, "prompt": "A rack", "max_tokens": tokens, "seed": 7}
    url = f"{customer.shop.gateway.url}/v1/completions"
    answer = httpx.post(url, json=body, headers=customer.pay(), timeout=30)
    assert answer.status_code == 200, answer.text
    return int(customer.channel()["spentUsd6"])


def revoke_ahead_of_the_batch(customer: Customer) -> None:
    """Send a transaction that revokes the key and is mined before all pending ones."""
    gateway_setup = customer.shop
    payer = customer.account.address
    revoke = contract_abi("InferencePayments").functions["revoke"]
    transaction = {
        "from": payer,
        "to": gateway_setup.payments,
        "data": to_hex(revoke.encode([customer.session.address, gateway_setup.gateway.address])),
        "gas": hex(200_000),
        "maxFeePerGas": hex(500 * 10**9),
        "maxPriorityFeePerGas": hex(400 * 10**9),
    }
    rpc(gateway_setup.anvil.port, "eth_sendTransaction", transaction)


def has_pending_transaction(gateway_setup: GatewaySetup) -> bool:
    port = gateway_setup.anvil.port
    gateway = gateway_setup.gateway.address
    mined, sent = (
        int(rpc(port, "eth_getTransactionCount", gateway, at), 16) for at in ("latest", "pending")
    )
    return sent > mined


def test_collect__keys_with_colliding_ids_and_one_revoked__each_is_recorded_correctly(
    lenient_gateway,
):
    payer = lenient_gateway.customer(number=15, balance_usd6=USD)
    revoked, other = (
        Customer(payer.account, Twin(0, str(secret), secret=secret), lenient_gateway)
        for secret in COLLIDING_SECRETS
    )
    assert revoked.session.address[-10:].lower() == other.session.address[-10:].lower()
    for twin in (revoked, other):
        lenient_gateway.authorise(twin)
    charges = [buy(revoked, tokens=60), buy(other, tokens=5)]
    assert charges[0] > charges[1] > 0

    # One key is revoked while the batch that collects from both waits to be mined.
    lenient_gateway.gateway.stop()
    lenient_gateway.gateway.environment["RACKSTREAM_GATEWAY_COLLECT_S"] = "1"
    with unmined(lenient_gateway.anvil.port):
        lenient_gateway.gateway.start()
        until(lambda: has_pending_transaction(lenient_gateway), "a batch sent")
        revoke_ahead_of_the_batch(revoked)
    until(lambda: not has_pending_transaction(lenient_gateway), "mined")
    assert lenient_gateway.collected(revoked) == 0

    # All charges of that key stay due. A restarted gateway tries again at once.
    lenient_gateway.authorise(revoked)
    lenient_gateway.gateway.stop()
    lenient_gateway.gateway.start()
    until(
        lambda: [lenient_gateway.collected(each) for each in (revoked, other)] == charges,
        "collected",
    )
    until(lambda: lenient_gateway.gateway.figure("uncollected_usd6") == 0, "nothing due")
