"""A provider that omits events, lags and drops transactions, and commands that run behind it.

As a program, this is `rackstream` with short pauses, and with the test chain treated as public.
With `ape …` it is ape instead, and with `python CODE` a program that uses the library.
"""

import json
import math
import shlex
import shutil
import sys
import time
from pathlib import Path

from eth_account import Account

import rackstream
from rackstream.__main__ import main
from rackstream.chain import providers, signer
from rackstream.chain.node import ServerError
from rackstream.domain.errors import RackstreamError
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.kit.processes import service_environment
from tests.support.operating.hosted import Hosted
from tests.support.servers.forked import ForkedProgram

ALIAS = "payer"
PASSPHRASE = "long enough"


class Faulty(Hosted):
    """`omitted` is the chance that an answer lacks an event. `fates` says what happens to the next
    transactions: "sent", "dropped", or "hidden" until the next command is about to sign. The
    command is killed once it has sent the last of them. Events after the block `omitted_after` are
    always omitted."""

    def __init__(self, node_url: str, folder: Path, records: Path) -> None:
        super().__init__(node_url, folder)
        self.omitted = 0.0
        self.omitted_after = math.inf
        self.refuses_receipts = False
        self.fates: list[str] = []
        self.cache = folder / "cache"
        self._data = folder / "data"
        self._keystore = folder / "ape" / "accounts" / f"{ALIAS}.json"
        self._keystore.parent.mkdir(parents=True)
        self._due: list[str] = []
        self._log = folder / "command.log"
        self._environment = service_environment(
            XDG_CACHE_HOME=str(self.cache),
            XDG_DATA_HOME=str(self._data),
            APE_DATA_FOLDER=str(folder / "ape"),
            IPYTHONDIR=str(folder / "ipython"),
            REQUESTS_CA_BUNDLE=str(self.ca),
            SSL_CERT_FILE=str(self.ca),
            RACKSTREAM_RPC_URL=self.url,
            RACKSTREAM_DEPLOYMENTS_DIR=str(records),
            **{f"APE_ACCOUNTS_{ALIAS}_PASSPHRASE": PASSPHRASE},
        )

    def run(self, line: str, account) -> str:
        """Run a command that signs with a keystore."""
        self._store_key(account)
        return self._run([*shlex.split(line), "--yes", "--account", ALIAS])

    def console(self, call: str, account, who: str = repr(ALIAS)) -> str:
        """Call a verb in `ape console`, with an account from ape's keystore."""
        self._store_key(account)
        code = f"use({who}); {call.removesuffix(')')}, yes=True)"
        return self._run(["ape", "console", "--network", f"ethereum:local:{self.url}", "-c", code])

    def plugin(self, call: str, account) -> str:
        """Like `console`, but the account sends through ape's own provider."""
        return self.console(
            call, account, f"__import__({__name__!r}, fromlist=['']).sending_account()"
        )

    def library(self, call: str, account) -> str:
        """Send an order of the library, with an account of eth-account."""
        connect = f"rackstream.connect(account=Account.from_key({str(account.private_key)!r}))"
        return self._run(["python", f"platform = {connect}; platform.{call}.send()"])

    def client(self, line: str, account) -> str:
        """Run `rackstream client` with the payer's key."""
        return self._run(
            ["client", *shlex.split(line)],
            RACKSTREAM_CHAIN_ID=str(LOCAL_CHAIN_ID),
            RACKSTREAM_CLIENT_KEY=str(account.private_key),
            RACKSTREAM_CLIENT_GATEWAY=account.address,
        )

    def change_machine(self) -> None:
        """Delete the cache and the journal."""
        for folder in (self.cache, self._data):
            shutil.rmtree(folder, ignore_errors=True)

    def _store_key(self, account) -> None:
        keystore = Account.encrypt(account.private_key, PASSPHRASE, iterations=2)
        self._keystore.write_text(json.dumps(keystore))

    def _run(self, arguments: list[str], **variables: str) -> str:
        """Run a program until it ends or is killed, and return its output."""
        self._due += self.withheld
        self.withheld = []
        self._log.write_text("")
        command = [sys.executable, "-m", __name__, *arguments]
        environment = self._environment | variables
        self._program = ForkedProgram("command", command, environment, self._log, bool)
        self._program.launch()
        try:
            while self._program.is_alive():
                time.sleep(0.02)
        finally:
            self._program.stop()
        self.fates = []
        return self._log.read_text()

    def _answer(self, method: str, parameters: list) -> dict:
        if method == "web3_clientVersion":
            return {"result": "Geth"}
        if method == "eth_getTransactionReceipt" and self.refuses_receipts:
            return {"error": {"code": -32000, "message": "transaction indexing is in progress"}}
        if method == "eth_maxPriorityFeePerGas":
            while self._due:
                self._ask("eth_sendRawTransaction", self._due.pop(0))
                self._ask("evm_mine")
        if method == "eth_sendRawTransaction" and self.fates:
            return self._send(parameters[0], self.fates.pop(0))
        answer = super()._answer(method, parameters)
        # The event that shows that a node has its history is left alone.
        if method == "eth_getLogs" and "result" in answer and not _asks_for_history(parameters[0]):
            kept = [log for log in answer["result"] if self.draw.random() >= self.omitted]
            kept = [log for log in kept if int(log["blockNumber"], 16) <= self.omitted_after]
            return {"result": kept}
        return answer

    def _send(self, raw: str, fate: str) -> dict:
        answer = {"result": "0x" + keccak256(bytes.fromhex(raw[2:])).hex()}
        if fate == "sent":
            answer = self._ask("eth_sendRawTransaction", raw)
        if fate == "hidden":
            self.withheld.append(raw)
        if not self.fates:
            self._program._process.kill()
        return answer


def sending_account():
    """Load the keystore as a plugin's account, which signs and sends in one step."""
    from ape import accounts
    from ape_accounts.accounts import KeyfileAccount

    class SendingAccount(KeyfileAccount):
        def call(self, transaction, **options):
            return super().call(transaction, **options)

    account = SendingAccount(keyfile_path=accounts.load(ALIAS).keyfile_path)
    account.set_autosign(True, PASSPHRASE)
    return account


def _asks_for_history(wanted: dict) -> bool:
    return not wanted["topics"] and wanted.get("fromBlock") == wanted.get("toBlock")


def _program():
    if sys.argv[1] == "ape":
        from ape._cli import cli

        del sys.argv[0]
        return cli()
    if sys.argv[1] != "python":
        return main()
    try:
        exec(sys.argv[2], {"rackstream": rackstream, "Account": Account})
    except RackstreamError as error:
        return error.message
    return 0


if __name__ == "__main__":
    providers.LOCAL_CHAIN_ID = None
    providers.MAX_HEAD_AGE_SECONDS = 10**10
    providers.LAG_PAUSES = (0.005,) * 30
    providers.RETRY_PAUSES = {**providers.RETRY_PAUSES, ServerError: (0.005,) * 5}
    signer.RESEND_SECONDS = 0.5
    signer.MINING_SECONDS = 20
    sys.exit(_program())
