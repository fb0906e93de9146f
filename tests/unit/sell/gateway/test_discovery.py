"""Directories of x402 services accept the description of each paid endpoint."""

import pytest
from pydantic_core import to_json
from x402.extensions.bazaar import (
    extract_discovery_info_from_extension,
    validate_discovery_extension,
    validate_discovery_extension_spec,
)

from rackstream.sell.gateway.inference.discovery import bazaar, example_request
from rackstream.sell.gateway.inference.request import Endpoint, InferenceRequest


@pytest.mark.parametrize("endpoint", Endpoint)
def test_bazaar__each_endpoint__is_valid_for_x402(endpoint):
    extension = bazaar(endpoint, "meta-llama/Llama-3")["bazaar"]

    assert validate_discovery_extension(extension).errors == []
    assert validate_discovery_extension_spec(extension).errors == []
    info = extract_discovery_info_from_extension(extension)
    assert info.input.method == "POST"
    assert info.input.body["model"] == "meta-llama/Llama-3"


@pytest.mark.parametrize("endpoint", Endpoint)
def test_example_request__each_endpoint__can_be_served(endpoint):
    request = InferenceRequest.parse(endpoint, to_json(example_request(endpoint, "m")))
    assert request.model == "m"
