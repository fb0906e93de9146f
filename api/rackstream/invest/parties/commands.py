"""Defines `rackstream cluster parties` and `introduce`."""

from typing import TYPE_CHECKING

import click

from rackstream.kit.cli.options import cluster_argument
from rackstream.own.clusters.commands import cluster

if TYPE_CHECKING:
    from rackstream.chain.record.directory import Directory
    from rackstream.domain.signing.eip712 import TypedMessage
    from rackstream.invest.parties.reader import PartyReader
    from rackstream.kit.cli.run import Run
    from rackstream.own.clusters.reader.blocks import BlockReader


@cluster.reads("parties")
@cluster_argument
async def list_parties(run: Run, cluster_id: int) -> None:
    """Show who is behind a cluster, and its operator's record on chain."""
    from rackstream.invest.parties.schemas import PartiesAnswer
    from rackstream.invest.parties.tables import party_tables
    from rackstream.own.platform.joining import directory_of

    directory = directory_of(run.platform, run.connection)
    await directory.current("party")
    if directory.failure:
        run.warn(f"The names may be outdated: {directory.failure}")
    reader, reading = await _readers(run, directory)
    parties = await reader.read(reading, cluster_id)
    answer = PartiesAnswer.from_record(block=reading.block, parties=parties)
    run.show(answer, *party_tables(parties))


@cluster.idempotent("introduce", signer="the cluster's operator, sponsor, trustee or other officer")
@cluster_argument
@click.option("--name", required=True, help='Your name. "" withdraws what you have published.')
@click.option("--website", default="", metavar="URL", help="It must begin with https://.")
@click.option("--contact", default="", help="Contact details, such as an e-mail address.")
async def introduce(run: Run, cluster_id: int, name: str, website: str, contact: str) -> None:
    """Publish your name, website and contact. They appear beside your address in every cluster."""
    from rackstream.domain.signing.announcements import Announcement, parse_website, parse_words
    from rackstream.own.platform.joining import directory_of

    wanted = Announcement(
        service="party",
        signer=run.address,
        cluster_id=cluster_id,
        url=parse_website(website),
        number=await run.platform.now(),
        name=parse_words(name.strip(), "the name"),
        contact=parse_words(contact.strip(), "the contact"),
    )

    async def sign(message: TypedMessage) -> bytes:
        words = ", ".join(filter(None, (wanted.name, wanted.url, wanted.contact)))
        return run.sign(message.typed_data(), f"Publish beside your address: {words or 'nothing'}")

    directory = directory_of(run.platform, run.connection)
    reader, reading = await _readers(run, directory)
    await reader.require_office(reading, cluster_id, run.address)
    await directory.publish(await directory.announce(wanted, sign))
    if directory.url:
        run.say("Your words are published.")
    else:
        run.say(
            "Your words are saved for pages that you serve on this machine. To publish them"
            " elsewhere, name the platform with `rackstream profile add --platform`, and repeat."
        )


async def _readers(run: Run, directory: Directory) -> tuple[PartyReader, BlockReader]:
    from rackstream.invest.notices.reader import NoticeReader
    from rackstream.invest.parties.reader import PartyReader
    from rackstream.own.clusters.reader.blocks import ChainReader

    chain = ChainReader(run.platform, depth=0, cache_seconds=float("inf"))
    shared = NoticeReader(run.platform)
    reader = PartyReader(run.platform, chain=chain, shared=shared, directory=directory)
    return reader, await chain.latest()
