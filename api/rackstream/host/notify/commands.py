"""Defines the command `rackstream watch`."""

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from rackstream.kit.cli.nouns import SETTINGS, PlainCommand, connection_options
from rackstream.kit.cli.options import Wallet

if TYPE_CHECKING:
    from rackstream.domain.types import Address
    from rackstream.host.notify.destinations import Destination
    from rackstream.host.notify.watcher import Watcher
    from rackstream.kit.cli.connection import Connection

_say: Final = partial(click.echo, err=True)


@click.command(cls=PlainCommand, context_settings=SETTINGS)
@click.argument("accounts", metavar="ACCOUNT...", type=Wallet(), nargs=-1, required=True)
@click.option(
    "--notify",
    "urls",
    metavar="URL",
    multiple=True,
    required=True,
    envvar="RACKSTREAM_NOTIFY",
    show_envvar=True,
    help="An Apprise URL, such as mailtos://USER:PASSWORD@HOST, tgram://TOKEN/CHAT or, for a"
    " webhook, jsons://HOST/PATH. Repeatable. The variable hides it from other users.",
)
@click.option("--once", is_flag=True, help="Check once. Exit with 1 if reading or sending fails.")
@click.option("--test", is_flag=True, help="Only send a test message.")
@click.option(
    "--interval",
    type=click.IntRange(1, 3_600),
    default=120,
    show_default=True,
    metavar="SECONDS",
    help="The pause between two checks.",
)
@click.option(
    "--state",
    type=click.Path(dir_okay=False, path_type=Path),
    help="The file that records sent messages. Default: one in your data folder.",
)
def watch(
    *,
    accounts: Sequence[Address],
    urls: Sequence[str],
    once: bool,
    test: bool,
    interval: int,
    state: Path | None,
    **chain: str | None,
) -> None:
    """Send these accounts' new notices and duties as messages, with deadline reminders.

    It needs no key, and sends no transaction.
    """
    import asyncio

    from rackstream.host.notify.destinations import destinations_of
    from rackstream.host.notify.notifier import GRACE_SECONDS, Notifier
    from rackstream.host.notify.watcher import Watcher
    from rackstream.kit.cli.connection import choose_connection, open_platform

    destinations = destinations_of(urls)
    if test:
        _send_test(destinations)
        return
    connection = choose_connection(**chain, account=None, announce=_say)
    related: list[Path] = []
    if state is None:
        state, related = _default_state(connection, accounts, [each.id for each in destinations])
    with _locked(state), suppress(KeyboardInterrupt):
        notifier = Notifier(destinations, state, _say)
        notifier.adopt(related, [f"{account}/" for account in accounts])
        watcher = Watcher(
            connect=partial(open_platform, connection, "code", _say),
            accounts=accounts,
            notifier=notifier,
            say=_say,
            grace_seconds=0 if once else GRACE_SECONDS,
        )
        if not once:
            _say(f"Checking every {interval} s. Ctrl-C stops.")
        sys.exit(asyncio.run(_run(watcher, None if once else interval)))


watch.params += connection_options()


async def _run(watcher: Watcher, interval: int | None) -> int:
    """Poll until interrupted. Without an interval, poll once and return the exit status."""
    import asyncio

    try:
        while True:
            is_read = await watcher.poll()
            is_delivered = await watcher.notifier.deliver()
            if interval is None:
                return 0 if is_read and is_delivered else 1
            await asyncio.sleep(interval)
    finally:
        await watcher.close()


def _send_test(destinations: Sequence[Destination]) -> None:
    failures = []
    for destination in destinations:
        if reason := destination.send("Rackstream: test", "Your notices will arrive here.", "info"):
            failures.append(f"{destination.name} did not accept the message: {reason}")
        else:
            _say(f"Sent to {destination.name}.")
    if failures:
        raise click.ClickException("\n".join(failures))


def _default_state(
    connection: Connection, accounts: Sequence[str], destinations: Sequence[str]
) -> tuple[Path, list[Path]]:
    """Return this watch's file, and those of all watches with the same chain and destinations."""
    from hashlib import sha256

    from platformdirs import user_data_path

    def digest(*subjects: str) -> str:
        identity = repr([connection.chain_id, connection.deployments, *sorted(set(subjects))])
        return sha256(identity.encode()).hexdigest()[:16]

    folder = user_data_path("rackstream") / "watch"
    group = digest(*destinations)
    name = f"{digest(*accounts, *destinations)}.json"
    # Existing files may be named without the prefix of their destinations.
    related = [*folder.glob(name), *folder.glob(f"{group}-*.json")]
    return folder / f"{group}-{name}", related


@contextmanager
def _locked(state: Path) -> Iterator[None]:
    """Keep a second process, such as an overlapping cron job, from sending the same messages."""
    import fcntl

    try:
        state.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        with state.with_name(f"{state.name}.lock").open("a") as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            yield
    except BlockingIOError:
        raise click.ClickException(
            f"another `rackstream watch` uses {state}: stop that process first"
        ) from None
    except OSError as error:
        raise click.ClickException(f"{state}: {error.strerror}") from None
