"""Finds a platform's services from its URL, and shows a new user who controls the platform."""

from collections.abc import Callable

import click

from rackstream.chain.platform import Platform
from rackstream.chain.record.directory import PLATFORM_FILE_PATH, Directory
from rackstream.chain.roles import ADMIN_ROLE
from rackstream.domain.signing.announcements import Announcement, Service, parse_public_url
from rackstream.domain.signing.eip712 import TypedMessage
from rackstream.kit.cli.connection import Connection, open_platform
from rackstream.kit.cli.run import Run
from rackstream.own.platform.reader import members_of


def directory_of(platform: Platform, connection: Connection) -> Directory:
    """Return the directory of service URLs. If the connection has no URL of a `platform.json`, the
    directory knows only the URLs that are cached on disk."""
    url = connection.deployments
    is_file = "://" in url and url.endswith(PLATFORM_FILE_PATH)
    return Directory(platform.client, platform.oracle.address, url if is_file else None)


async def join(connection: Connection, say: Callable[[str], None], *, asks: bool) -> str | None:
    """Verify the platform and show its admins, for the user to confirm. Return the KYC URL."""
    platform = await open_platform(connection, "sources", say)
    try:
        admins = await members_of(platform, ADMIN_ROLE)
        pages = await directory_of(platform, connection).current("admissions")
    finally:
        await platform.client.close()
    say(
        f"The platform's admin is {' and '.join(admins) or 'nobody'}. An admin appoints all other"
        " roles. Compare this with an address that you have from the founder, not from this server."
    )
    if asks:
        click.confirm("Join?", abort=True, err=True)
    return pages[0].url if pages else None


async def reporter_urls(connection: Connection, say: Callable[[str], None]) -> list[str]:
    platform = await open_platform(connection, "none", say)
    try:
        return [one.url for one in await directory_of(platform, connection).current("reporter")]
    finally:
        await platform.client.close()


async def announce(
    run: Run, directory: Directory, service: Service, url: str, cluster_id: int = 0
) -> Announcement:
    """Sign an announcement of a service's URL, or reuse the existing one. Raises NotAuthorised."""
    url = parse_public_url(url, run.platform.chain_id)

    async def sign(message: TypedMessage) -> bytes:
        return run.sign(message.typed_data(), f"Publish {url} as the URL of your {service}.")

    wanted = Announcement(service, run.address, cluster_id, url, await run.platform.now())
    return await directory.announce(wanted, sign)
