"""Plays a story on a local platform, and tries the advice that each party gets on the way.

To add a story, write a test with the fixture `story`:

1. `cast` names and funds the parties.
2. `platform` and `send` move the story on. `follow` does what a party's notice says.
3. `stage` checks all notices of all parties. `notice` then returns one, to check what it says.

A command with a new placeholder, such as DATE, needs an entry in `_filled`.
"""

import json
import re
import shlex
from collections import defaultdict
from datetime import UTC, datetime
from decimal import Decimal

from click.testing import CliRunner

from rackstream.cli.root import rackstream as root
from tests.support.cli.command_tree import find_command

DAY = 86_400
SUCCESSOR = "TEST::17"

_LAST_MINUTES = 900
"""How many seconds before a deadline its order is tried. The clock runs on meanwhile."""


class Story:
    def __init__(self, platform):
        self.platform = platform
        self.chain_url = platform.urls["chain"]
        self.records = platform.deployments
        self._parties = {}
        self._notices = {}
        self._read_commands = set()

    def cast(self, **accounts):
        for name, account in accounts.items():
            self.platform.fund(account, 500_000)
            self._parties[account] = name

    @property
    def now(self):
        return self.platform.web3.eth.get_block("latest").timestamp

    def date(self, *, days_ahead):
        return f"{datetime.fromtimestamp(self.now + days_ahead * DAY, UTC):%Y-%m-%d}"

    def skip_to(self, time):
        """Move the clock. The GPUs are down meanwhile."""
        self.platform.advance(seconds=max(time - self.now, 1))

    def send(self, line, account=None):
        """Run a command that succeeds. Returns all that it says, on one line."""
        result = self.run(line, account, "--yes")
        assert result.exit_code == 0, said_by(result)
        return said_by(result)

    def output(self, line, account=None):
        """Run a command that succeeds. Returns its standard output."""
        result = self.run(line, account, "--yes")
        assert result.exit_code == 0, said_by(result)
        return result.stdout

    def review(self, line, account):
        """Return what an order shows, or why it is refused. Nothing is sent."""
        return said_by(self.run(line, account, "--dry-run"))

    def kinds(self, account):
        """The kinds of the account's notices at the last stage."""
        return {notice.kind for notice in self._notices[account]}

    def notice(self, account, kind):
        """The account's most urgent notice of this kind at the last stage."""
        assert kind in self.kinds(account)
        return next(notice for notice in self._notices[account] if notice.kind == kind)

    def losses(self, account):
        """The dollars of each loss in the account's statement for the last 300 days."""
        days = {"first_day": self.date(days_ahead=-300), "last_day": self.date(days_ahead=0)}
        losses = self.platform.statement(owner=account, **days).losses
        return [Decimal(row["usd"]) for row in losses.rows]

    def follow(self, account, kind):
        """Run the command of a notice that the account has now."""
        self._notices[account] = self.platform.notices(account)
        return self.send(self.notice(account, kind).command, account)

    def approve_request(self, holder, wait):
        """Win the vote on a request, up to its execution. `wait` lets a number of days pass."""
        self.follow(holder, "request")
        self.stage("the request is put to the vote")
        wait(4)
        proposal = re.search(r"vote cast \d+ 0x\w+", self.follow(holder, "vote"))[0]
        self.send(f"{proposal} for", holder)
        wait(7)
        self.stage("the vote is won")
        self.follow(holder, "won-vote")
        self.stage("all have agreed")

    def stage(self, name, *, is_healthy=False):
        """Check that each advised order is accepted, now and just before its deadline."""
        self._notices = {account: self.platform.notices(account) for account in self._parties}
        faults = []
        orders = {}
        by_deadline = defaultdict(dict)
        for account, notices in self._notices.items():
            for notice in notices:
                label = f"{self._parties[account]}, {notice.kind}"
                deadline = notice.deadline
                if is_healthy and notice.weight != "info":
                    faults.append(f"{label}: a false alarm: {notice.text}")
                if deadline and deadline <= self.now:
                    faults.append(f"{label}: its deadline has passed")
                if is_order(notice.command):
                    orders[notice.command, account] = label
                    if deadline:
                        by_deadline[deadline][notice.command, account] = f"{label}, at its deadline"
                elif notice.command not in self._read_commands:
                    self._read_commands.add(notice.command)
                    self.send(notice.command, account)
        faults += self._refusals(orders)
        if by_deadline:
            with self.platform.branch():
                for deadline in sorted(by_deadline):
                    self.skip_to(deadline - _LAST_MINUTES)
                    faults += self._refusals(by_deadline[deadline])
        assert not faults, "\n".join([f"At the stage “{name}”:", *faults])

    def _refusals(self, orders):
        """An order also fails if it does nothing, or starts a vote that ends too late."""
        for (line, account), label in orders.items():
            result = self.run(line, account, "--dry-run", "--json")
            is_accepted = result.exit_code == 0 and json.loads(result.stdout).get("steps")
            if not is_accepted or "comes too late" in said_by(result):
                yield f"{label}: `{line}`: {said_by(result)[-400:]}"

    def _filled(self, line):
        values = {"DATE": self.date(days_ahead=90), "DOCUMENT": "note", "SUCCESSOR": SUCCESSOR}
        return [values.get(word, word) for word in _words(line)]

    def run(self, line, account, *flags):
        """Run a command, with those of the flags that it has."""
        options = _options(line)
        words = [*self._filled(line), *(flag for flag in flags if flag in options)]
        if account and "--account" in options:
            words += ["--account", account]
        environment = {
            "RACKSTREAM_RPC_URL": self.chain_url,
            "RACKSTREAM_DEPLOYMENTS_DIR": str(self.records),
            "COLUMNS": "200",
        }
        runner = CliRunner(mix_stderr=False)
        return runner.invoke(root, words, env=environment, catch_exceptions=False)


def _words(line):
    return shlex.split(line.removeprefix("rackstream "))


def _options(line):
    command, _ = find_command(_words(line))
    return {name for option in command.params for name in option.opts}


def is_order(line):
    """Whether a command sends or signs something."""
    return "--dry-run" in _options(line)


def said_by(result):
    return " ".join((result.stderr + result.stdout).split())
