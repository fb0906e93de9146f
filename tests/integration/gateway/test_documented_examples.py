"""docs/inference.md: its examples are answered, and paid."""

import pytest

from tests.support.gateway.examples import (
    BY_CLIENT,
    BY_KEY,
    BY_VOUCHER,
    MESSAGES,
    RESPONSES,
    run_example,
)
from tests.support.gateway.selling import USD, until


@pytest.mark.parametrize(
    ("customer_number", "example"),
    enumerate([BY_VOUCHER, BY_KEY, BY_CLIENT, RESPONSES, MESSAGES], start=30),
    ids=["voucher", "key", "client", "responses", "messages"],
)
def test_example__as_printed__is_answered_and_collected(
    gateway_setup, tmp_path, customer_number, example
):
    customer = gateway_setup.customer(number=customer_number, balance_usd6=5 * USD)
    (tmp_path / "deployments").symlink_to(gateway_setup.folder)
    environment = {
        "RACKSTREAM_CLIENT_API_KEY": customer.api_key,
        "RACKSTREAM_CLIENT_GATEWAY": gateway_setup.gateway.address,
    }
    changes = {"http://127.0.0.1:8201": gateway_setup.gateway.url}
    if example is BY_CLIENT:
        changes["rk_…"] = customer.api_key
    printed = run_example(example, tmp_path, changes, environment)
    assert printed
    until(lambda: gateway_setup.collected(customer) > 0, "what was used collected")
