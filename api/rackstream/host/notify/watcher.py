"""Reads accounts' notices, and passes them to a notifier as alarms."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.chain.platform import Platform
from rackstream.domain.errors import RackstreamError, reason_of
from rackstream.domain.formatting import utc
from rackstream.domain.redaction import redacted
from rackstream.domain.types import DAY_SECONDS, Address
from rackstream.host.notify.notifier import GRACE_SECONDS, Alarm, Message, Notifier, Tone
from rackstream.invest.notices.notice import ALERT, INFO, WARNING, Kind, Notice, Severity
from rackstream.invest.portfolios.account import AccountReader
from rackstream.invest.portfolios.notices import WalletNotices
from rackstream.own.income.reader import newest_block

REMINDERS: Final = (7 * DAY_SECONDS, 2 * DAY_SECONDS, 3 * 3_600)
"""How long before a deadline a notice is sent again, in seconds. The calendar has the same."""

_TONES: Final[dict[Severity, Tone]] = {INFO: "info", WARNING: "warning", ALERT: "failure"}
_READING: Final = "reading/"


@dataclass(kw_only=True, eq=False)
class Watcher:
    """Watches accounts. `connect` is called at each poll, until it succeeds."""

    connect: Callable[[], Awaitable[Platform]]
    accounts: Sequence[Address]
    notifier: Notifier
    say: Callable[[str], None]
    grace_seconds: int = GRACE_SECONDS

    def __post_init__(self) -> None:
        self._readers: tuple[AccountReader, WalletNotices] | None = None

    async def poll(self) -> bool:
        """Update the accounts' alarms. Returns False if the chain could not be read."""
        try:
            await self._read()
        except (RackstreamError, OSError) as error:
            text = f"Notices are not checked, so you may miss a deadline: {reason_of(error)}"
            message = Message("The chain cannot be read", redacted(text), "failure")
            alarm = Alarm(
                id=_READING, message=message, grace_seconds=self.grace_seconds, tells_end=True
            )
            self.say(f"warning: {message.text}")
            self.notifier.update([alarm], checked=())
            return False
        self.notifier.update([], checked=[_READING])
        return True

    async def close(self) -> None:
        if self._readers is not None:
            await self._readers[0].platform.client.close()

    async def _read(self) -> None:
        if self._readers is None:
            accounts = AccountReader(await self.connect())
            self._readers = accounts, WalletNotices(accounts)
        accounts, wallets = self._readers
        if accounts.platform.client.is_public:
            # This raises if the node is stuck. Its old blocks would hide every new notice.
            await accounts.platform.client.head()
        reading = await newest_block(accounts.platform)
        for owner in self.accounts:
            notices = await wallets.read(reading, await accounts.read(reading, owner))
            unknown = {notice.cluster_id for notice in notices if notice.kind is Kind.NOT_CHECKED}
            clusters = set(range(reading.cluster_count + 1)) - unknown
            news = (notice for notice in notices if notice.kind is not Kind.WAITING_LOAN)
            self.notifier.update(
                [alarm_of(notice, owner, reading.block.time) for notice in news],
                checked=[f"{owner}/{cluster_id}-" for cluster_id in clusters],
            )


def alarm_of(notice: Notice, owner: Address, now: int) -> Alarm:
    lines = [notice.text]
    reminders = 0
    if notice.deadline:
        lines.append(f"Deadline: {utc(notice.deadline)}")
        reminders = sum(notice.deadline - now <= before for before in REMINDERS)
    lines += [f"{notice.action.label}: {notice.action.command}", f"Account: {owner}"]
    return Alarm(
        id=f"{owner}/{notice.id}",
        message=Message(notice.title, "\n".join(lines), _TONES[notice.severity]),
        level=notice.severity * (len(REMINDERS) + 1) + reminders,
        step=notice.step or ("lasting" if notice.is_lasting else ""),
        deadline=notice.deadline or 0,
        tells_end=notice.kind is Kind.OUTAGE,
    )
