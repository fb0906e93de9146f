"""Who is measured: a gateway, the same one for nothing, x402's own server and LiteLLM's proxy, all
before one language model's server and one chain.
"""

import json
import secrets
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from itertools import repeat
from pathlib import Path

import httpx

from rackstream.base.clock import SystemClock
from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.domain.payments.eip3009 import Authorization, ExactPayment
from rackstream.domain.payments.tokenizer import MESSAGE_TOKENS, PromptSource
from rackstream.domain.payments.x402 import PAYMENT_SIGNATURE_HEADER, Offer, Payment, network_of
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.types import LOCAL_CHAIN_ID, Digest
from rackstream.kit.processes import Program, service_environment
from rackstream.sell.ngram.corpus import load_corpus
from rackstream.simulate.localnet.anvil import rpc
from rackstream.simulate.localnet.dev_accounts import Account
from tests.bench.gateway import litellm_proxy
from tests.bench.gateway.official import Settings
from tests.support.gateway.selling import MODEL, USD, Customer, GatewayProcess, GatewaySetup
from tests.support.measuring.reporting import ROOT, ChainState
from tests.support.servers.ports import standing_ports

CUSTOMERS = 64
BALANCE_USD6 = 1_000 * USD
OFFICIAL_USD6 = 1_000
"""What a request costs at x402's own server, whatever it takes."""

SIGNED_AHEAD_USD6 = 50_000
"""Of each voucher more than the last: above what any request may come to."""

_MERCHANT, _FACILITATOR = Account(150, "merchant"), Account(151, "facilitator")


@dataclass(frozen=True)
class Shape:
    """A kind of request: a chat's, with so many tokens in and out."""

    name: str
    tokens_in: int
    tokens_out: int
    is_stream: bool

    def body(self, prompts: PromptSource, number: int) -> str:
        text = prompts.prompt(number, self.tokens_in - MESSAGE_TOKENS)
        return json.dumps(
            {
                "model": MODEL,
                "messages": [{"role": "user", "content": text}],
                "max_tokens": self.tokens_out,
                "ignore_eos": True,
                "seed": number,
                "stream": self.is_stream,
            }
        )


def prompts() -> PromptSource:
    """Of the project's own texts, which the model has learned from."""
    return PromptSource.of(load_corpus())


@dataclass
class Scene:
    shop: GatewaySetup
    database: EmbeddedPostgres
    closing: ExitStack = field(repr=False)
    litellm: Program | None
    """None if it is not measured, or the package index lacks it."""
    litellm_port: int
    free: GatewayProcess | None = None
    official: Sequence[Program] = ()
    official_port: int = 0

    @classmethod
    def open(
        cls, stage: ChainState, folder: Path, database: EmbeddedPostgres, *, has_litellm: bool
    ) -> Scene:
        """The gateway is up, and each customer has money and a session key.

        The gateways have the settings that they have by default, but the clock: the stage's chain
        begins long ago.
        """
        with ExitStack() as stack:
            gateway_setup = GatewaySetup.open(
                stage,
                folder,
                database.url("bench_paid"),
                slots=4 * CUSTOMERS,
                clock="system",
                poll_ms=500,
                collect_s=30,
            )
            stack.callback(gateway_setup.close)
            litellm, litellm_port = _litellm(gateway_setup, folder) if has_litellm else (None, 0)
            if litellm is not None:
                litellm.launch()
                stack.callback(litellm.stop)
            for number in range(CUSTOMERS):
                gateway_setup.customer(number, BALANCE_USD6)
                gateway_setup.mint(gateway_setup.customers[number].account.address, BALANCE_USD6)
            if litellm is not None:
                litellm.wait_until_ready()
            return cls(gateway_setup, database, stack.pop_all(), litellm, litellm_port)

    def start_free_and_official(self) -> None:
        self.free = _free(self.shop, self.shop.folder, self.database.url("bench_free"))
        self.official, self.official_port = _official(self.shop, self.shop.folder)
        for program in (self.free, *self.official):
            program.start()
            self.closing.callback(program.stop)

    def close(self) -> None:
        self.closing.close()

    @property
    def customers(self) -> Sequence[Customer]:
        return self.shop.customers

    def restart_gateway(self, **settings: object) -> None:
        """With other settings, by their names."""
        gateway = self.shop.gateway
        gateway.stop()
        for name, value in settings.items():
            gateway.environment[f"RACKSTREAM_GATEWAY_{name.upper()}"] = str(value)
        gateway.start()

    def vouchers(self, customer: Customer) -> Iterator[str]:
        """Payments by voucher, each for more than the last, without end."""
        while True:
            yield customer.pay(SIGNED_AHEAD_USD6)[PAYMENT_SIGNATURE_HEADER]

    def unread_vouchers(self, customer: Customer) -> Iterator[str]:
        """One voucher again and again, for a server that ignores it."""
        return repeat(next(self.vouchers(customer)))

    def exact_payments(self, customer: Customer) -> Iterator[str]:
        """Payments for a request at x402's own server, without end."""
        offer = Offer(
            "exact",
            network_of(LOCAL_CHAIN_ID),
            OFFICIAL_USD6,
            self.shop.stablecoin,
            _MERCHANT.address,
            600,
            {"name": "USDC", "version": "2"},
        )
        domain = Eip712Domain("USDC", "2", LOCAL_CHAIN_ID, self.shop.stablecoin)
        while True:
            authorization = Authorization(
                customer.account.address,
                offer.pay_to,
                offer.amount,
                0,
                SystemClock().now() + 600,
                Digest(secrets.token_bytes(32)),
            )
            signed = ExactPayment.signed(authorization, domain, customer.account.signer)
            yield Payment(offer, signed.to_payload()).to_header()


def _free(gateway_setup: GatewaySetup, folder: Path, database_url: str) -> GatewayProcess:
    (port,) = standing_ports(1)
    own = {
        "RACKSTREAM_GATEWAY_DATABASE_URL": database_url,
        "RACKSTREAM_GATEWAY_PORT": str(port),
    }
    environment = {**gateway_setup.gateway.environment, **own}
    return GatewayProcess(environment, port, folder / "free.log", "tests.bench.gateway.free")


def _litellm(gateway_setup: GatewaySetup, folder: Path) -> tuple[Program | None, int]:
    try:
        return litellm_proxy.proxy(gateway_setup.upstreams[0].url, folder)
    except subprocess.CalledProcessError as error:
        print(f"LiteLLM is not measured, because it cannot be installed: {error}")
        return None, 0


def _official(gateway_setup: GatewaySetup, folder: Path) -> tuple[list[Program], int]:
    server_port, facilitator_port = standing_ports(2)
    rpc(gateway_setup.anvil.port, "anvil_setBalance", _FACILITATOR.address, hex(10**22))
    settings = Settings(
        LOCAL_CHAIN_ID,
        gateway_setup.anvil.url,
        gateway_setup.upstreams[0].url,
        to_hex(_FACILITATOR.key),
        gateway_setup.stablecoin,
        _MERCHANT.address,
        OFFICIAL_USD6,
        server_port,
        facilitator_port,
    )

    def program(part: str, url: str) -> Program:
        def answers() -> bool:
            try:
                return httpx.get(url, timeout=2).status_code == 200
            except httpx.TransportError:
                return False

        command = [sys.executable, "-m", "tests.bench.gateway.official", part, settings.to_json()]
        environment = service_environment()
        return Program(part, command, environment, folder / f"{part}.log", answers, directory=ROOT)

    parts = [
        program("facilitator", f"http://127.0.0.1:{facilitator_port}/supported"),
        program("server", f"http://127.0.0.1:{server_port}/health"),
    ]
    return parts, server_port
