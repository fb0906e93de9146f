"""The parties of a platform, each with its own home, folder and Caddy, on one machine's chain."""

import json
import re
import shutil
from collections import deque

from rackstream.kit.processes import Program, is_listening
from tests.support.operating.machine import HERE, Machine
from tests.support.required import require
from tests.support.servers.inboxes import Webhook
from tests.support.servers.ports import standing_ports

GUIDE = HERE.parents[2] / "docs/guides/launch.md"

_QUICK = {
    "RACKSTREAM_KEEPER_POLL_MS": "3000",
    "RACKSTREAM_ORACLE_POLL_MS": "2000",
    "RACKSTREAM_GATEWAY_COLLECT_S": "5",
    "APE_ACCOUNTS_me_PASSPHRASE": "a long passphrase",
}

_LOOPBACK_ONLY = """{
	admin off
	default_bind 127.0.0.1
	auto_https disable_redirects
	local_certs
	skip_install_trust
	storage file_system STORAGE
}
"""


class Launch:
    """Hands out the guide's blocks in order. `words` replaces its placeholders."""

    def __init__(self, machine: Machine) -> None:
        require(shutil.which("caddy"), "Caddy is not installed")
        self.world, self.parties = machine, []
        blocks = re.findall(r"```sh\n(.*?)```", GUIDE.read_text().replace("\\\n", ""), re.DOTALL)
        self.blocks = deque(block.splitlines() for block in blocks)
        self.url = f"https://127.0.0.1:{standing_ports(1)[0]}"
        self.words = {
            "https://rpc.example": machine.provider.url,
            "https://invest.example": self.url,
            "http://127.0.0.1:8080": machine.model_server.url,
        }
        self.authorities = machine.root / "authorities.pem"
        shutil.copy(machine.provider.ca, self.authorities)

    def party(self, name: str) -> Party:
        self.parties.append(Party(self, name))
        return self.parties[-1]


class Party(Machine):
    def __init__(self, launch: Launch, name: str) -> None:
        machine = launch.world
        super().__init__(machine.root / name, forks=machine.forks)
        self.launch, self.name, self.python = launch, name, machine.python
        self.provider, self.http, self.node_url = machine.provider, machine.http, machine.node_url
        self.public_url = f"https://127.0.0.1:{standing_ports(1)[0]}"
        self.account, self.commands = None, 0
        homes = ("HOME", "XDG_CONFIG_HOME", "XDG_CACHE_HOME", "XDG_DATA_HOME")
        self.environment = machine.environment | _QUICK | dict.fromkeys(homes, str(self.root))
        self.environment["SSL_CERT_FILE"] = str(launch.authorities)
        self.inbox = machine.enter_context(Webhook())
        self.messages_read = 0
        machine.callback(self.stop)

    def watch_once(self) -> None:
        self.run(f"rackstream watch {self.account} --once --notify {self.inbox.url}")

    def hears(self, title: str, words: str = "") -> str:
        """Wait five minutes at most for a new message, from `serve` or else from a cron job."""

        def find():
            if self.serve is None:
                self.watch_once()
            for message in self.inbox.messages[self.messages_read :]:
                if message["title"].startswith(title) and words in message["message"]:
                    return message["message"]
            return None

        return self.until(find, f"message {title!r}", 300, 1)

    def new_problems(self) -> list[str]:
        """Mark all messages as read, and return the problems among the new ones."""
        new = self.inbox.messages[self.messages_read :]
        self.messages_read += len(new)
        return [message["message"] for message in new if message["type"] == "failure"]

    def follow(self, block: list[str], before_apply=lambda: None) -> str:
        """Run a block of the guide, and do what its text says in between."""
        own = dict.fromkeys(
            ("https://reporter.example", "https://gateway.example"), self.public_url
        )
        said = ""
        for line in block:
            for word, value in (own | self.launch.words).items():
                line = line.replace(word, value)
            self.commands += 1
            command, _, file = line.partition(" > ")
            if command == "rackstream serve":
                self.start()
                self.until(lambda: "Ctrl-C" in self.printed(), "start", 300)
                continue
            said += (output := self.run(command))
            if file:
                (self.folder / file).write_text(output)
            if file == "Caddyfile":
                self.start_caddy()
            elif " init " in command:
                ((coins, self.account),) = re.findall(r"Send ([\d.]+) coins .* to (0x\w+)", output)
                self.rpc("hardhat_setBalance", self.account, hex(int(float(coins) * 10**18)))
                self.edit(r"port = \d+", lambda _: f"port = {standing_ports(1)[0]}")
                notify = f'urls = ["{self.inbox.url}"]\nheartbeat = "{self.inbox.http_url}"'
                interval = 10 if self.name == "founder" else 60
                self.edit(r"\Z", f"\n[notify]\n{notify}\nintervalS = {interval}\n")
                before_apply()
            elif " account create " in command:
                (self.account,) = set(re.findall(r"0x[0-9a-fA-F]{40}", output))
                self.rpc("hardhat_setBalance", self.account, hex(10**17))
        return said

    def start_caddy(self) -> None:
        """All parties share Caddy's local certificate authority."""
        storage, text = self.launch.world.root / "caddy", (self.folder / "Caddyfile").read_text()
        (port,) = map(int, re.findall(r"(?m)^https://\S+:(\d+)", text))
        file = self.root / f"Caddyfile-{port}"
        file.write_text(_LOOPBACK_ONLY.replace("STORAGE", str(storage)) + text)
        command = ["caddy", "run", "--adapter", "caddyfile", "--config", str(file)]
        root = storage / "pki/authorities/local/root.crt"
        log, is_ready = self.root / "caddy.log", lambda: is_listening(port) and root.exists()
        self.caddy = Program("caddy", command, self.environment, log, is_ready)
        self.launch.world.callback(self.caddy.stop)
        self.caddy.start()
        self.launch.authorities.write_text(self.provider.ca.read_text() + root.read_text())

    def read(self, command: str):
        return json.loads(self.run(f"rackstream {command} --json"))
