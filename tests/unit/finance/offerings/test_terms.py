"""A subscriber sees the same terms everywhere, and only the prospectus that is on chain."""

import asyncio
import re
from datetime import date, timedelta
from hashlib import sha256

import pytest

from rackstream.kit.web import filters
from rackstream.own.clusters.cluster_file import documents_root
from rackstream.own.clusters.documents import DocumentFolder
from tests.support.contracts.scenario import USD
from tests.support.website.pages import text_of, visiting

pytestmark = pytest.mark.usefixtures("offered")

PROSPECTUS = b"the prospectus"
PROSPECTUS_URL = f"/cluster/1/documents/{sha256(PROSPECTUS).hexdigest()}"


async def test_terms__page_rest_and_commands__are_one_list(record, terminal, scenario, holder):
    """The expected words are the terms of `SPONSORS_FILE`."""
    scenario.attest(holder)
    scenario.give_usd(holder, 2_000 * USD)
    async with visiting(record.deployment) as site:
        terms = (await site.get("/v1/offerings/1")).json()["terms"]
        page = text_of((await site.get("/cluster/1/offering")).text)
        first_page = text_of((await site.get("/")).text)
        wallet = await site.get(f"/portfolio/{holder}/subscribe?clusters=1&shares=20")
    viewed = await asyncio.to_thread(terminal.json, "offering view 1")
    asked = await asyncio.to_thread(
        terminal.run, "offering subscribe 1 --shares 20 --dry-run", holder
    )

    assert viewed["terms"] == terms
    for term in terms:
        # Only JSON numbers the promises.
        name = term["name"].lstrip("0123456789. ")
        written = text_of(filters.sentence(f"{name} {term['text']}"))
        assert written in page[: page.rindex("Subscribe")]
        assert asked.stderr.count(f"{name}: {term['text']}") == 1
    assert "only with the holders’ approval" in wallet.json()["text"]
    texts = {term["name"]: term["text"] for term in terms}
    for name, words in (
        ("Lock-up", "Retail investors cannot sell or transfer before 2031-01-01"),
        ("Holding limits", "at least 10. Each may hold at most 900"),
        ("Holding limits", "408"),  # The code of North Korea, which is excluded.
        ("Loans", "Loan 2: at most $50,000.00"),
        ("Running cost", "The trustee alone can raise it to $0.10 per kWh"),
        ("4. Loans stay as offered", "need at most $5,165.00 in 30 days"),
        ("Escrow", "50.00 % of your money leaves the escrow"),
    ):
        assert words in texts[name]
    assert "Shares are locked" in page
    assert "Shares are locked" not in first_page, "the list only counts ordinary risks"
    assert "cannot sell before 31 Dec 2030, 24:00 UTC" in page
    # Withdrawals end at midnight, so the last day for them is the day before.
    (day,) = re.findall(r"withdraw until (\S+) 00:00", texts["Closing"])
    last_day = date.fromisoformat(day) - timedelta(1)
    assert f"Withdraw until {filters.date_of(last_day)}, 24:00 UTC" in page
    assert f"Closes {filters.date_of(last_day + timedelta(2))}, 24:00 UTC" in page
    assert "The supplier gets 50 % in advance, which can be lost." in page


async def test_forecast__fixed_with_the_terms__is_in_them_and_served_by_its_hash(
    record, scenario, holder, cluster
):
    """The sponsor's forecast is $2.40 per GPU-hour, at 80 % utilisation."""
    scenario.attest(holder)
    scenario.give_usd(holder, 2_000 * USD)
    digest = sha256(cluster.forecast.published).hexdigest()
    async with visiting(record.deployment) as site:
        page = text_of((await site.get("/cluster/1/offering")).text)
        served = await site.get(f"/cluster/1/documents/{digest}")
        outlook = (await site.get("/v1/clusters/1/outlook")).json()
        wallet = await site.get(f"/portfolio/{holder}/subscribe?clusters=1&shares=20")

    assert f"Forecast SHA-256 {digest}" in page
    assert 'price = "$2.40/GPU-hour"' in served.text
    assert outlook["basis"] == "forecast"
    assert outlook["utilisationBps"] == 8_000
    for sentence in cluster.outlook().results():
        assert sentence in page
        assert sentence in wallet.json()["text"]


async def test_prospectus__in_the_folder__is_served_only_while_it_matches(record, tmp_path):
    file = tmp_path / "<img src=x>.html"
    other = tmp_path / "private.txt"
    file.write_bytes(PROSPECTUS)
    other.write_bytes(b"not on chain")
    async with visiting(record.deployment, documents_dir=tmp_path) as site:
        assert (await site.get("/v1/offerings/1")).json()["prospectusPath"] == PROSPECTUS_URL

        # The pages link to the file, without the markup in its name. It is served as a download.
        for path in ("/cluster/1", "/cluster/1/offering"):
            page = (await site.get(path)).text
            assert PROSPECTUS_URL in page
            assert "<img" not in page
        served = await site.get(PROSPECTUS_URL)
        assert served.content == PROSPECTUS
        assert served.headers["content-disposition"].startswith("attachment")

        # A file whose hash is not on chain is not served.
        unlisted = f"/cluster/1/documents/{sha256(other.read_bytes()).hexdigest()}"
        assert (await site.get(unlisted)).status_code == 404

        # Neither is the prospectus once it has changed.
        file.write_bytes(b"better terms")

        assert (await site.get(PROSPECTUS_URL)).status_code == 404
        assert "does not have the file" in (await site.get("/cluster/1/offering")).text


def test_subscribe__another_prospectus__is_refused(terminal, path, holder):
    """`path` is the cluster file, and the real prospectus lies beside it."""
    assert terminal.ok(f"offering view 1 --prospectus {path.with_name('prospectus.pdf')}")
    refusal = terminal.refused(f"offering subscribe 1 --shares 20 --prospectus {path}", holder)
    assert "is not the prospectus of cluster 1" in refusal


async def test_registered__one_file_changed__lists_none(tmp_path):
    """The files are in cluster 7's folder. Their digests must match its root on chain."""
    (tmp_path / "7").mkdir()
    title, insurance, prospectus = (tmp_path / "7" / name for name in ("a.pdf", "b.pdf", "c.pdf"))
    for file in (title, insurance, prospectus):
        file.write_text(file.name)
    on_chain = {"root": documents_root([title, insurance]), "prospectus": sha256(b"c.pdf").digest()}
    unchanged = await DocumentFolder(tmp_path).registered(cluster_id=7, **on_chain)
    assert [file.path for file in unchanged] == [title, insurance]

    title.write_text("another owner")

    assert await DocumentFolder(tmp_path).registered(cluster_id=7, **on_chain) == []
