"""What OpenAI's client promised over the paying transport, collected by the contract."""

from typing import Any

import httpx
import openai
import pytest
from ape import chain

from rackstream.client.transport import PayingTransport
from rackstream.client.voucher_channel import Terms, VoucherChannel
from rackstream.domain.payments.vouchers import Split, pack_voucher
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.signing.signatures import Signer
from tests.support.contracts.payments import CollectingGateway
from tests.support.contracts.scenario import USD
from tests.unit.client.gateway_double import GatewayDouble, served
from tests.unit.contracts.payments.conftest import KEY_LIMIT


@pytest.fixture
def terms(collector: CollectingGateway) -> Terms:
    addresses = (collector.payments, collector.gateway, collector.payments.STABLECOIN())
    payments, gateway, stablecoin = (
        parse_address(str(getattr(one, "address", one)), "address") for one in addresses
    )
    return Terms(int(chain.chain_id), payments, gateway, stablecoin)


def test_vouchers__of_a_paying_client__are_accepted_by_the_contract(
    collector, customer, session_key, terms
):
    """The gateway charges $0.50 per request. The last voucher covers the first two charges, the
    third request's maximum of $1, and one step.
    """
    payer = parse_address(str(customer.address), "payer")
    gateway = GatewayDouble(terms, limit_usd6=KEY_LIMIT, price_usd6=USD)
    promises = VoucherChannel(
        terms, Signer(bytes(session_key.key)), payer, limit_usd6=5 * USD, step_usd6=100
    )
    question: list[Any] = [{"role": "user", "content": "?"}]
    with served(gateway) as url, httpx.Client(transport=PayingTransport(url, promises)) as http:
        given: Any = http
        client = openai.OpenAI(base_url=f"{url}/v1", api_key="-", http_client=given)
        for _ in range(3):
            client.chat.completions.create(model="m", messages=question, max_tokens=USD)
    spent = 3 * USD // 2
    assert gateway.spent_usd6 == spent
    assert gateway.promised_usd6 == 2 * USD + 100
    assert gateway.best is not None

    # A split collects only what was spent. Without one, the whole promise is collected.
    first_cluster = 0
    only_spent = Split(collected_usd6=0, parts=[(first_cluster, spent)])
    collector.collect(pack_voucher(gateway.best, only_spent))
    assert collector.collected(customer, session_key) == spent
    collector.collect(pack_voucher(gateway.best, first_cluster))
    assert collector.collected(customer, session_key) == gateway.promised_usd6
