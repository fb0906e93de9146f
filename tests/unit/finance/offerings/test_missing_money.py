"""An offering whose loans exceed what the contracts lend: $60,000 of shares, $240,000 of debt."""

import pytest

from rackstream.own.clusters import cluster_file
from tests.support.contracts.scenario import USD
from tests.support.website.pages import text_of, visiting

MISSING_AMOUNT_TEXT = "$45,214.00 of the hardware’s price is missing"
"""After two days of five years, 65 % of $300,000 is $194,786."""


@pytest.fixture(scope="module")
def cluster(path):
    text = path.read_text().replace('"100,000.00"', '"190000"')
    text = text.replace("softCap = 750", "softCap = 600").replace('"1,500.0"', "600")
    path.write_text(text.replace('"$2.40"', '"$4.00"'))
    return cluster_file.read(path)


def test_create_and_finalize__money_is_missing__warn_with_the_amount(
    terminal, cluster, path, registrar, issuer, trustee
):
    parties = f"--sponsor {issuer} --trustee {trustee}"
    created = terminal.run(f"offering create --file {path} {parties}", registrar)
    finalized = terminal.run(f"offering finalize 1 --file {path}", issuer)

    for result in (created, finalized):
        assert result.exit_code == 0
        assert f"Warning: {MISSING_AMOUNT_TEXT}" in result.stderr


async def test_subscriber__money_is_missing__sees_a_risk_and_no_return(
    offered, record, scenario, holder
):
    scenario.attest(holder)
    scenario.give_usd(holder, 2_000 * USD)
    async with visiting(record.deployment) as site:
        outlook = (await site.get("/v1/clusters/1/outlook?rent=3")).json()
        page = text_of((await site.get("/cluster/1/offering")).text)
        order = (await site.get(f"/portfolio/{holder}/subscribe?clusters=1&shares=20")).json()

    assert outlook["cases"] == []
    assert MISSING_AMOUNT_TEXT in outlook["missing"]
    for text in (page, order["text"]):
        assert "Not fully financed" in text
        assert MISSING_AMOUNT_TEXT in text
