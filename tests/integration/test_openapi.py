"""The reporter behaves as its OpenAPI document says, for valid and invalid requests.

schemathesis generates the requests and checks status, media type and schema of the responses.
"""

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest
import pytest_asyncio
import schemathesis
from hypothesis import given
from schemathesis import GenerationMode
from schemathesis.core.result import Ok
from schemathesis.schemas import APIOperation
from schemathesis.specs.openapi.checks import negative_data_rejection, positive_data_acceptance

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.simulate.localnet import dev_accounts
from tests.support.measuring.reporting import FIRST_EPOCH, ChainState, ReporterNetwork, opened
from tests.support.search import searched
from tests.support.website.openapi import schema_of

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.property]

schemathesis.serializer.alias("application/x-ndjson", "text/plain")

EXAMPLES = 8
"""Requests for each operation and mode."""


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[ReporterNetwork]:
    """Four reporters, with one epoch on chain."""
    async with opened(chain_state, postgres, tmp_path_factory.mktemp("openapi")) as network:
        await network.up(dev_accounts.REPORTERS)
        await network.measure(FIRST_EPOCH)
        await network.reported(FIRST_EPOCH)
        yield network


@pytest.mark.parametrize("mode", [GenerationMode.POSITIVE, GenerationMode.NEGATIVE])
async def test_every_operation__any_request__answered_as_documented(network, mode):
    url = network.reporters[0].url
    schema = await asyncio.to_thread(schema_of, url)
    found = list(schema.get_all_operations())
    operations = [finding.ok() for finding in found if isinstance(finding, Ok)]
    assert len(operations) == len(found) >= 15
    for operation in operations:
        # Operations without parameters have no invalid requests.
        if mode is GenerationMode.POSITIVE or operation.body or any(operation.iter_parameters()):
            await asyncio.to_thread(_assert_answers_match_schema, operation, mode)


def _assert_answers_match_schema(
    operation: APIOperation[Any, Any, Any, Any], mode: GenerationMode
) -> None:
    @searched(EXAMPLES)
    @given(operation.as_strategy(generation_mode=mode))
    def is_as_documented(case: schemathesis.Case[Any]) -> None:
        # A schema cannot express that a signature must be valid, or that `from` is before `to`.
        excluded = [positive_data_acceptance]
        if operation.path == "/v1/samples/bulk":
            # It answers 200, with a status for each line.
            excluded.append(negative_data_rejection)
        case.call_and_validate(excluded_checks=excluded)

    is_as_documented()
