"""The gateway's responses match its OpenAPI document, for generated requests."""

from typing import Any

import pytest
import schemathesis
from hypothesis import given
from schemathesis import GenerationMode
from schemathesis.core.parameters import ParameterLocation
from schemathesis.core.result import Ok
from schemathesis.schemas import APIOperation
from schemathesis.specs.openapi.checks import (
    ignored_auth,
    negative_data_rejection,
    positive_data_acceptance,
)

from tests.support.search import searched
from tests.support.website.openapi import schema_of

HEADER = ParameterLocation.HEADER

EXAMPLES = 8
"""For each operation and mode."""


@pytest.mark.property
@pytest.mark.parametrize("is_paid", [False, True])
@pytest.mark.parametrize("mode", [GenerationMode.POSITIVE, GenerationMode.NEGATIVE])
def test_every_operation__any_request__gets_documented_response(gateway_setup, mode, is_paid):
    schema = schema_of(gateway_setup.gateway.url)
    found = list(schema.get_all_operations())
    operations = [result.ok() for result in found if isinstance(result, Ok)]
    assert len(operations) == len(found) == 27
    # Each mode has its own customer, because the gateway is shared.
    number = 25 + (mode is GenerationMode.POSITIVE)
    headers = (
        {"authorization": f"Bearer {gateway_setup.customer(number, balance_usd6=10**9).api_key}"}
        if is_paid
        else {}
    )
    for operation in operations:
        # An operation without parameters cannot get an invalid request.
        if mode is GenerationMode.POSITIVE or operation.body or any(operation.iter_parameters()):
            _assert_responses_match_schema(operation, mode, headers)


def _assert_responses_match_schema(
    operation: APIOperation[Any, Any, Any, Any], mode: GenerationMode, headers: dict[str, str]
) -> None:
    @searched(EXAMPLES)
    @given(operation.as_strategy(generation_mode=mode))
    def is_as_documented(case: schemathesis.Case[Any]) -> None:
        # The schema cannot express which requests are paid.
        excluded = [positive_data_acceptance]
        if headers:
            # The check of authentication would send the request again with this header.
            excluded.append(ignored_auth)
            if HEADER in case.meta.components and case.meta.components[HEADER].mode.is_negative:
                # The invalid header is replaced with a valid one.
                excluded.append(negative_data_rejection)
        case.call_and_validate(excluded_checks=excluded, headers=headers)

    is_as_documented()
