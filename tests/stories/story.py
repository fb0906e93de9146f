"""The parties of a random story, and the ways in which they act and read."""

import json
import re
from collections import defaultdict
from contextlib import suppress
from functools import cache

import httpx

from rackstream import NewTerms
from rackstream.invest.portfolios.schemas import ListedPosition
from tests.e2e.advice.story import Story, is_order, said_by
from tests.stories.findings import Findings

OFFERED, DIRECT, PLANNED = 1, 2, 3
INVESTORS = {name: f"TEST::{n}" for n, name in enumerate(["ann", "bob", "cy", "dan", "eve"], 1)}
OFFICERS = {"issuer": "TEST::0", "trustee": "TEST::61", "agent": "TEST::62", "deputy": "TEST::15"}
"""The deputy is at times the direct cluster's operator, or its second transfer agent."""

_MARKUP = re.compile(r"(?s)<(script|svg).*?</\1>|<[^>]+>")


class RandomStory(Story):
    """Parties go by their names. An order may be refused, but once it is accepted it must work."""

    def __init__(self, platform):
        super().__init__(platform)
        self.findings = Findings()
        self.accounts = INVESTORS | OFFICERS
        self.lost_wallets = defaultdict(list)
        self.first_day = self.date(days_ahead=-1)
        self.contract = cache(platform.contract)
        self._client = cache(platform.as_account)
        self._web = httpx.Client(timeout=120, follow_redirects=True)

    def start_pages(self):
        self._web.base_url = self.platform.start_pages()

    def close(self):
        self._web.close()

    def address(self, name):
        return self._client(self.accounts[name]).address

    def wallets(self, name):
        return [self.address(name), *self.lost_wallets[name]]

    def change_wallet(self, name, account):
        self.lost_wallets[name].append(self.address(name))
        self.accounts[name] = account

    def running_clusters(self):
        epochs_of = self.contract("ClusterRegistry").functions.epochRange
        return [cluster for cluster in (OFFERED, DIRECT) if not epochs_of(cluster).call()[1]]

    def order(self, name, verb, *arguments, **keywords):
        """Plan and send an order in the library. Returns whether it was sent."""
        findings = self.findings
        planner = getattr(self._client(self.accounts[name]), verb)
        plan = findings.attempt(f"plan {verb}", planner, *arguments, **keywords)
        if plan is None or not plan.transactions:
            return False
        findings.log.append(f"{name}: {_as_call(verb, arguments, keywords)}")
        outcome = findings.attempt(f"send {verb}", self._send, verb, plan, may_refuse=False)
        findings.done[verb] += 1
        return outcome is not None

    def _send(self, verb, plan):
        """An order in several stages shows the terms of each, as `library.md` describes."""
        while True:
            self.findings.check_text(f"review of {verb}", repr(plan))
            with suppress(NewTerms):
                return plan.send()

    def shortcut(self, verb, *arguments, **keywords):
        """Call one of the local platform's shortcuts, such as `simulate`."""
        findings = self.findings
        result = findings.attempt(verb, getattr(self.platform, verb), *arguments, **keywords)
        line = _as_call(verb, arguments, keywords)
        if result is None:
            line += f"  # refused: {findings.last_refusal[:150]}"
        else:
            findings.done[verb] += 1
        findings.log.append(line)

    def refusal(self, name, line):
        """Return why a command fails, or would do nothing; None if it works. Nothing is sent."""
        result = self.run(line, self.accounts[name], "--dry-run", "--json")
        said = said_by(result)
        self.findings.check("Traceback" not in said, f"no traceback in {_verb(line)}", said[-300:])
        if result.exit_code:
            return said
        if not is_order(line) or json.loads(result.stdout).get("steps"):
            return None
        # An admission is a signed message, and has no steps.
        return None if "Nothing was signed" in said else said

    def command(self, name, line):
        """Like `order`, on the command line."""
        if not is_order(line) or self.refusal(name, line) is not None:
            return False
        verb = _verb(line)
        result = self.run(line, self.accounts[name], "--yes")
        is_sent = result.exit_code == 0
        self.findings.log.append(f"{name}: {line}")
        self.findings.check(is_sent, f"accepted {verb} is sent", said_by(result)[-400:])
        self.findings.done[verb] += 1
        return is_sent

    def read_json(self, line):
        return json.loads(self.output(f"{line} --json"))

    def get(self, path):
        answer = self._web.get(path)
        route = re.sub(r"0x\w+|(?<=/)\d+", "N", path)
        detail = f"{path}: {answer.text[:200]}"
        self.findings.check(not answer.is_server_error, f"no 5xx at {route}", detail)
        if "html" in answer.headers.get("content-type", ""):
            self.findings.check_text(route, _MARKUP.sub(" ", answer.text))
        return answer

    def positions(self, name):
        """Read `--json`, which is exact at its block. The library's amounts count up with time."""
        return [
            ListedPosition.model_validate(row)
            for wallet in self.wallets(name)
            for row in self.read_json(f"portfolio view {wallet}")["positions"]
        ]


def _verb(line):
    return " ".join(line.removeprefix("rackstream ").split()[:2])


def _as_call(verb, arguments, keywords):
    words = [*map(repr, arguments), *(f"{name}={value!r}" for name, value in keywords.items())]
    return f"{verb}({', '.join(words)})"
