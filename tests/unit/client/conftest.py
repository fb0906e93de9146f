from collections.abc import Iterator

import pytest

from rackstream.client.voucher_channel import Terms, VoucherChannel
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address
from tests.unit.client.gateway_double import GatewayDouble, served

PAYER = Signer(b"\x01" * 32)
KEY = Signer(b"\x02" * 32)
TERMS = Terms(
    chain_id=31337,
    payments=Address("0x5FbDB2315678afecb367f032d93F642f64180aa3"),
    gateway=Address("0x15d34AAf54267DB7D7c367839AAf71A00a2C6A65"),
    stablecoin=Address("0x70997970C51812dc3A010C7d01b50e0d17dc79C8"),
)


def voucher_channel(
    *,
    limit_usd6: int = 1_000_000,
    step_usd6: int = 10_000,
    most_usd6: int | None = None,
    known_spent_usd6: int = 0,
) -> VoucherChannel:
    return VoucherChannel(
        TERMS,
        KEY,
        PAYER.address,
        limit_usd6=limit_usd6,
        step_usd6=step_usd6,
        most_usd6=most_usd6,
        known_spent_usd6=known_spent_usd6,
    )


@pytest.fixture
def gateway_double() -> GatewayDouble:
    return GatewayDouble(TERMS)


@pytest.fixture
def url(gateway_double: GatewayDouble) -> Iterator[str]:
    with served(gateway_double) as url:
        yield url
