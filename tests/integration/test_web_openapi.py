"""`rackstream web` behaves as its OpenAPI document says, for valid and invalid requests.

schemathesis generates the requests and checks status, media type and schema of the responses.
"""

import json
import re
import shlex
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
import schemathesis
from ape.api import AccountAPI
from hypothesis import given
from schemathesis import GenerationMode
from schemathesis.core.result import Ok
from schemathesis.schemas import APIOperation
from schemathesis.specs.openapi.checks import positive_data_acceptance

from rackstream.base.store.embedded import EmbeddedPostgres
from tests.architecture.tree import ROOT
from tests.support.contracts.scenario import Scenario
from tests.support.search import searched
from tests.support.website.openapi import schema_of
from tests.support.website.server import WebServer, open_market, serving

pytestmark = pytest.mark.property

EXAMPLES = 8
"""Requests for each operation and mode."""


@pytest.fixture(scope="module")
def server(
    scenario: Scenario,
    oracle_admin: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
    customer: AccountAPI,
    relayer: AccountAPI,
    postgres: EmbeddedPostgres,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[WebServer]:
    holders = (holder, other_holder)
    market = open_market(scenario, oracle_admin, holders, customer, relayer)
    folder: Path = tmp_path_factory.mktemp("openapi")
    url = postgres.url("web_openapi")
    with serving(market.deployment, folder, CACHE_MS="1000", DATABASE_URL=url) as server:
        deadline = time.monotonic() + 60
        while not httpx.get(f"{server.url}/v1/clusters/1/holders").is_success:
            assert time.monotonic() < deadline
        yield server


@pytest.mark.parametrize("mode", [GenerationMode.POSITIVE, GenerationMode.NEGATIVE])
def test_every_operation__any_request__answered_as_documented(server, mode):
    schema = schema_of(server.url)
    found = list(schema.get_all_operations())
    operations = [finding.ok() for finding in found if isinstance(finding, Ok)]
    assert len(operations) == len(found) >= 6
    for operation in operations:
        # Event streams have no end; `test_web_events.py` reads them.
        if not operation.path.endswith("/events"):
            _assert_answers_match_schema(operation, mode)


def _assert_answers_match_schema(
    operation: APIOperation[Any, Any, Any, Any], mode: GenerationMode
) -> None:
    @searched(EXAMPLES)
    @given(operation.as_strategy(generation_mode=mode))
    def is_as_documented(case: schemathesis.Case[Any]) -> None:
        # A schema cannot express that a cluster must exist, or an address's checksum.
        case.call_and_validate(excluded_checks=[positive_data_acceptance])

    is_as_documented()


def test_docs__of_the_api__have_an_example_for_every_path(server):
    document = httpx.get(f"{server.url}/openapi.json").json()

    for operations in document["paths"].values():
        for content in operations["get"]["responses"]["200"]["content"].values():
            assert content["example"]


async def test_docs__in_a_browser_without_internet__send_a_request(server):
    from playwright.async_api import async_playwright, expect

    from tests.browser.conftest import chromium_path

    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=chromium_path())
        page = await browser.new_page()
        asked = []
        page.on("request", lambda request: asked.append(request.url))
        await page.goto(f"{server.url}/docs")
        await page.locator('[data-path="/v1/clusters"]').click()
        await page.get_by_role("button", name="Execute").click()
        answer = page.locator(".live-responses-table")
        await expect(answer).to_contain_text('"clusterId": 1', timeout=60_000)
        await browser.close()

    assert all(url.startswith((server.url, "data:")) for url in asked)


def test_commands__in_the_manual__return_answers(server):
    manual = (ROOT / "docs" / "api.md").read_text()
    commands = re.findall(r"^curl .*127\.0\.0\.1:8500.*$", manual, re.MULTILINE)
    assert len(commands) >= 5
    for command in commands:
        words = shlex.split(command.replace("http://127.0.0.1:8500", server.url))
        answer = subprocess.run([*words, "--silent", "--fail"], capture_output=True, check=False)
        if "--max-time" in words:
            assert answer.returncode == 28, "curl's exit code for a timeout"
            assert b"\ndata: {" in answer.stdout
        else:
            assert json.loads(answer.stdout)["block"]["number"] > 0
