"""A gateway on a chain where USDC does not take the settler's signatures yet."""

import httpx

from rackstream.domain.payments.x402 import PAYMENT_REQUIRED_HEADER, PaymentRequired
from tests.support.chain.own_node import older_usdc
from tests.support.gateway.x402_chain import USDC
from tests.support.gateway.x402_gateway import post_completion, selling


async def test_offers__usdc_before_version_2_2__are_for_vouchers_only(market, postgres, tmp_path):
    code = market.node.rpc("eth_getCode", USDC, "latest")
    market.node.rpc("anvil_setCode", USDC, older_usdc(code))
    try:
        with selling(market, tmp_path, postgres.migrated_url("x402older")) as gateway:
            async with httpx.AsyncClient(base_url=gateway.url) as http:
                unpaid = await post_completion(http, gateway)
                supported = await http.get("/supported")
    finally:
        market.node.rpc("anvil_setCode", USDC, code)

    required = PaymentRequired.from_header(unpaid.headers[PAYMENT_REQUIRED_HEADER])
    assert [offer.scheme for offer in required.accepts] == ["voucher"]
    assert supported.status_code == 404
    assert "EIP-3009" in supported.json()["error"]["message"]
