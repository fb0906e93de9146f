"""Implements `[notify]`: sends a machine's problems and its party's notices, and a heartbeat."""

import asyncio
import socket
from collections.abc import Callable, Sequence
from hashlib import sha256
from typing import Final

from rackstream.chain.platform import Platform
from rackstream.domain.errors import reason_of
from rackstream.host.machine.checks import duties
from rackstream.host.machine.checks.leases import ACCESS, LEASES
from rackstream.host.machine.config import Config
from rackstream.host.notify.destinations import beat
from rackstream.host.notify.notifier import GRACE_SECONDS, Alarm, Message, Notifier
from rackstream.host.notify.watcher import Watcher
from rackstream.kit.service.preflight.findings import Finding, Verdict, bad, good, noted

_STATE_FILE: Final = "messages.json"
_DELIVERY_SECONDS: Final = 2
_RETRY_SECONDS: Final = 60
_APPLICATIONS: Final = "applications/"
_REMARKS: Final = "remarks/"


def check_messages(config: Config) -> Finding:
    if config.notify is None or not config.notify.destinations:
        return noted("messages", f"are not sent: add [notify] with urls to {config.path.name}")
    notifier = Notifier(config.notify.destinations, config.data / _STATE_FILE, lambda _: None)
    if failing := notifier.failing():
        remedy = "correct the URL in [notify], and restart `rackstream serve`"
        return bad("messages", f"cannot be delivered to {', '.join(failing)}", remedy)
    return noted("messages", "no delivery is failing. `rackstream watch --test` tries a URL")


class Alarms:
    """The messages of one `serve`. The configuration must have a section `[notify]`."""

    def __init__(self, config: Config, say: Callable[[str], None]) -> None:
        assert config.notify is not None
        self._config = config
        self._settings = config.notify
        self._say = say
        self._notifier = Notifier(config.notify.destinations, config.data / _STATE_FILE, say)
        self._is_well = dict.fromkeys(("machine", "chain", "notices", "delivery"), False)

    def report(
        self, source: str, findings: Sequence[Finding], grace_seconds: int = GRACE_SECONDS
    ) -> None:
        """Record the newest findings of a group of checks. Each subject is one alarm."""
        problems: dict[str, list[Finding]] = {}
        for finding in findings:
            if finding.verdict is Verdict.BAD:
                problems.setdefault(finding.subject, []).append(finding)
        self._is_well[source] = not problems
        checked = [
            finding.subject for finding in findings if finding.verdict is not Verdict.UNCHECKED
        ]
        self._notifier.update(
            [self._alarm(found, grace_seconds) for found in problems.values()],
            checked=[f"status/{subject}/" for subject in checked],
        )
        if source == LEASES:
            self._remark_on_leases(findings)

    def _remark_on_leases(self, findings: Sequence[Finding]) -> None:
        """Send each remark about leased GPUs once. Remarks do not stop the heartbeat."""
        if any(finding.verdict is Verdict.UNCHECKED for finding in findings):
            return
        remarks = [
            Alarm(
                id=_REMARKS + sha256(finding.text.encode()).hexdigest()[:16],
                message=Message("Check your leases", self._signed([finding.text]), "warning"),
                grace_seconds=GRACE_SECONDS,
            )
            for finding in findings
            if finding.verdict is Verdict.NOTED and finding.subject == LEASES
        ]
        # After the last lease, there is no finding that could end a problem.
        ended = {LEASES, ACCESS} - {finding.subject for finding in findings}
        self._notifier.update(remarks, checked=[_REMARKS, *(f"status/{name}/" for name in ended)])

    def _signed(self, lines: Sequence[str]) -> str:
        return "\n".join([*lines, f"Machine: {socket.gethostname()}, {self._config.path.parent}"])

    def _alarm(self, problems: Sequence[Finding], grace_seconds: int) -> Alarm:
        subject = problems[0].subject
        lines = [f"{subject}: {problem.text}\nRemedy: {problem.remedy}" for problem in problems]
        return Alarm(
            id=f"status/{subject}/",
            message=Message(f"Problem: {subject}", self._signed(lines), "failure"),
            level=sum(problem.extent for problem in problems),
            grace_seconds=grace_seconds,
            tells_end=True,
        )

    async def report_exit(self, reason: str) -> None:
        remedy = "read var/logs, and start `rackstream serve` again"
        self.report("serve", [bad("serve", f"has stopped: {reason}", remedy)], grace_seconds=0)
        await self._notifier.deliver()

    async def deliver(self) -> None:
        while True:
            is_delivered = await self._notifier.deliver()
            self._is_well["delivery"] = is_delivered
            await asyncio.sleep(_DELIVERY_SECONDS if is_delivered else _RETRY_SECONDS)

    async def watch(self, platform: Platform) -> None:
        """Poll notices and applications, and call the heartbeat URL while all is well."""

        async def connect() -> Platform:
            return platform

        watcher = Watcher(connect=connect, accounts=(), notifier=self._notifier, say=self._say)
        while True:
            found = good("duties", "are watched")
            try:
                watcher.accounts = duties.accounts_of(self._config)
                self._is_well["notices"] = await watcher.poll()
                await self._poll_applications()
            except Exception as error:  # noqa: BLE001
                # Not even a bug in reading notices may stop the services.
                found = bad("duties", f"are not watched: {reason_of(error)}", "`rackstream status`")
            self.report("serve", [good("serve", "runs"), found])
            heartbeat = self._settings.heartbeat
            is_all_well = all(self._is_well.values())
            if heartbeat and is_all_well and not await beat(heartbeat):
                self._say("warning: the heartbeat URL does not answer")
            await asyncio.sleep(self._settings.interval_seconds)

    async def _poll_applications(self) -> None:
        """Report pending applications. Anybody can apply, so they share one alarm. Its level is the
        time of the newest application, so each new one raises it."""
        alarms = []
        if times := await duties.pending_applications(self._config):
            message = Message("New applications", duties.describe_applications(len(times)), "info")
            alarms.append(Alarm(id=_APPLICATIONS, message=message, level=max(times)))
        self._notifier.update(alarms, checked=[_APPLICATIONS])
