"""`rackstream gateway check` on a real deployment, with one problem at a time."""

import asyncio
import json
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from rackstream.base.settings import ClockKind, GatewaySettings
from rackstream.base.store.database import Database
from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.chain import deployments
from rackstream.chain.deployments import Deployment
from rackstream.domain.formatting import exact_dollars
from rackstream.domain.payments.prices import Quote, SignedQuote, gateway_domain
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import LOCAL_CHAIN_ID, ClusterId
from rackstream.kit.service.preflight.findings import Finding, Verdict
from rackstream.sell.gateway.preflight.checks import Setup, examine
from rackstream.simulate.localnet.anvil import rpc
from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.chain.own_node import older_usdc
from tests.support.gateway.selling import (
    CEILING,
    FLOOR,
    FOREVER,
    MODEL,
    MODEL_OWNER,
    OPERATOR,
    USD,
    GatewaySetup,
)
from tests.support.measuring.reporting import CLUSTER
from tests.support.servers.forked import run_forked
from tests.support.servers.ports import standing_ports

GOOD, BAD, NOTED = Verdict.GOOD, Verdict.BAD, Verdict.NOTED
ACCOUNT = Account(113, "checked")
POOR = Account(114, "poor")
GUARDIAN = Account(1, "guardian")
COLLECTION_GAS, X402_GAS = 243_000, 244_000


def write_fleet(
    path: Path,
    gateway_setup: GatewaySetup,
    url: str | None = None,
    *,
    cluster: ClusterId = CLUSTER,
    operator: Account = OPERATOR,
    since: int = 0,
    until: int = FOREVER,
    owner: Account | None = None,
) -> Path:
    """Write a fleet file with one quote and one server."""
    domain = gateway_domain(LOCAL_CHAIN_ID, gateway_setup.payments)
    model_owner = None if owner is None else owner.address
    asked = Quote(cluster, MODEL, FLOOR, CEILING, since, until, model_owner)
    signature = operator.signer.sign(asked.message(domain).digest)
    quote = SignedQuote(asked, operator.address, signature).to_json()
    server = {
        "clusterId": int(cluster),
        "url": url or gateway_setup.upstreams[0].url,
        "slots": 1,
        "models": {MODEL: MODEL},
    }
    path.write_text(json.dumps({"quotes": [quote], "upstreams": [server]}))
    return path


@pytest.fixture(scope="module")
def deployment(gateway_setup: GatewaySetup) -> Deployment:
    """A deployment record with the hashes of the deployed code."""

    def code(address: str) -> bytes:
        return bytes.fromhex(rpc(gateway_setup.anvil.port, "eth_getCode", address, "latest")[2:])

    known = gateway_setup.deployment
    return replace(
        known,
        contracts={
            name: replace(contract, code_hash=to_hex(keccak256(code(contract.address))))
            for name, contract in known.contracts.items()
        },
    )


@pytest.fixture(scope="module")
def database_url(postgres: EmbeddedPostgres) -> str:
    return postgres.url("checked")


@pytest.fixture
def check_setup(
    gateway_setup: GatewaySetup, deployment: Deployment, database_url: str, tmp_path: Path
) -> Setup:
    """The plan of a second gateway without any problem."""
    rpc(gateway_setup.anvil.port, "anvil_setBalance", ACCOUNT.address, hex(10**20))
    settings = GatewaySettings.model_construct(
        rpc_urls=(gateway_setup.anvil.url,),
        chain_id=LOCAL_CHAIN_ID,
        fleet=write_fleet(tmp_path / "fleet.json", gateway_setup),
        database_url=database_url,
        data_dir=tmp_path,
        port=standing_ports(1)[0],
        clock=ClockKind.CHAIN,
        refund_day_usd6=USD,
    )
    return Setup(settings, ACCOUNT.address, deployment)


def with_settings(check_setup: Setup, **settings: object) -> Setup:
    return replace(check_setup, settings=check_setup.settings.model_copy(update=settings))


def all_findings(check_setup: Setup) -> list[Finding]:
    async def collect() -> list[Finding]:
        return [finding async for finding in examine(check_setup)]

    return asyncio.run(collect())


def findings_about(check_setup: Setup, subject: str) -> list[Finding]:
    return [finding for finding in all_findings(check_setup) if finding.subject == subject]


def finding_texts(check_setup: Setup, verdict: Verdict, subject: str) -> list[str]:
    findings = findings_about(check_setup, subject)
    return [finding.text for finding in findings if finding.verdict is verdict]


def finding_text(check_setup: Setup, verdict: Verdict, subject: str) -> str:
    """The only finding with this subject and verdict."""
    (text,) = finding_texts(check_setup, verdict, subject)
    return text


def bad_subjects(check_setup: Setup) -> list[str]:
    return [finding.subject for finding in all_findings(check_setup) if finding.verdict is BAD]


def test_examine__correct_setup__reports_every_step_and_no_problem(check_setup, gateway_setup):
    findings = all_findings(check_setup)
    assert [finding for finding in findings if finding.verdict is BAD] == []
    assert {finding.subject for finding in findings} == {
        "account", "node", "contracts", "events", "blocks", "signing", "balance", "gas", "clock",
        "stablecoin", "inflow", "refunds", "port", "database", "fleet", "cluster", "quote", "x402",
        "server",
    }  # fmt: skip
    assert gateway_setup.upstreams[0].url.removeprefix("http://") in finding_text(
        check_setup, GOOD, "server"
    )


def test_examine__any_setup__does_not_change_chain_or_database(check_setup, gateway_setup):
    def state() -> tuple[str, str]:
        port = gateway_setup.anvil.port
        account = ACCOUNT.address
        return (
            rpc(port, "eth_getTransactionCount", account, "pending"),
            rpc(port, "eth_getBalance", account, "latest"),
        )

    async def revision() -> str | None:
        assert check_setup.settings.database_url is not None
        database = Database(check_setup.settings.database_url)
        try:
            return (await database.inspect()).revision
        finally:
            await database.close()

    before = state()
    all_findings(check_setup)
    assert state() == before
    assert asyncio.run(revision()) is None


def test_nodes__unreachable__is_a_problem_and_other_checks_run(check_setup):
    (closed_port,) = standing_ports(1)
    check_setup = with_settings(check_setup, rpc_urls=(f"http://127.0.0.1:{closed_port}/key",))
    findings = all_findings(check_setup)
    assert [finding.subject for finding in findings if finding.verdict is BAD] == ["node"]
    assert {"port", "database", "fleet", "server"} <= {finding.subject for finding in findings}
    assert "RACKSTREAM_GATEWAY_RPC_URL" in finding_text(check_setup, BAD, "node")
    # The URL's path can be an API key, so it is never shown.
    assert not any("/key" in str(finding) for finding in findings)


def test_contracts__of_another_deployment__each_use_is_a_problem(check_setup):
    contracts = dict(check_setup.deployment.contracts)
    contracts["InferencePayments"] = contracts["ClusterRegistry"]
    check_setup = replace(
        check_setup, deployment=replace(check_setup.deployment, contracts=contracts)
    )
    assert {"signing", "stablecoin"} <= set(bad_subjects(check_setup))


@pytest.mark.parametrize(("days", "verdict"), [(0.9, BAD), (2.0, NOTED), (4.0, GOOD)])
def test_balance__some_days__reports_them_and_the_cost_of_a_day(
    check_setup, gateway_setup, days, verdict
):
    """Gas for less than one day is a problem, and for less than three days is noted."""
    port = gateway_setup.anvil.port
    newest = rpc(port, "eth_getBlockByNumber", "latest", False)
    tip = int(rpc(port, "eth_maxPriorityFeePerGas"), 16)
    gas_price = int(newest["baseFeePerGas"], 16) + tip
    rounding_margin = 10**6
    wei = int(days * 24 * COLLECTION_GAS * gas_price) + rounding_margin
    rpc(port, "anvil_setBalance", POOR.address, hex(wei))
    text = finding_text(replace(check_setup, account=POOR.address), verdict, "balance")
    assert f"(planned: 24 collections of ten vouchers), so it lasts for {days} days" in text
    assert (f"to {POOR.address} for 30 days" in text) == (verdict is not GOOD)


def test_gas__native_coin_has_a_price__reports_minimum_amounts(check_setup, gateway_setup):
    """The gateway collects once the charges are worth 20 times the gas."""
    assert "cost is ignored" in finding_text(check_setup, GOOD, "gas")
    port = gateway_setup.anvil.port
    newest = rpc(port, "eth_getBlockByNumber", "latest", False)
    wei = int(newest["baseFeePerGas"], 16) + int(rpc(port, "eth_maxPriorityFeePerGas"), 16)
    # In 10⁻⁶ dollars, rounded up.
    collection, x402 = (-(-gas * wei * 5_000 // 10**12) for gas in (COLLECTION_GAS, X402_GAS))

    check_setup = with_settings(check_setup, coin_usd=5_000)
    text = finding_text(check_setup, GOOD, "gas")
    assert f"costs {exact_dollars(collection)} and an x402 payment {exact_dollars(x402)}" in text
    assert f"when {exact_dollars(20 * collection)} are due" in text
    assert f"can cost {exact_dollars(x402)} or more" in text
    # A minimum below the cost of gas loses money.
    check_setup = with_settings(check_setup, collect_least_usd6=1)
    assert "You pay the difference" in finding_text(check_setup, NOTED, "gas")


def test_gas__credit_below_a_collection__is_noted(check_setup):
    check_setup = with_settings(check_setup, coin_usd=5_000, credit_usd6=1)
    assert "RACKSTREAM_GATEWAY_CREDIT_USD6 to at least" in finding_text(check_setup, NOTED, "gas")


def test_stablecoin__paused__is_a_problem(check_setup, gateway_setup):
    with gateway_setup.paused():
        assert "is paused" in finding_text(check_setup, BAD, "stablecoin")
    assert "is not paused" in finding_text(check_setup, GOOD, "stablecoin")


def test_stablecoin__gateway_or_payment_address_blacklisted__is_a_problem(
    check_setup, gateway_setup
):
    settler = gateway_setup.deployment.address_of("X402Settler")
    blacklisted = Account(115, "stopped").address
    gateway_setup.blacklist(blacklisted)
    assert f"this gateway, {blacklisted}" in finding_text(
        replace(check_setup, account=blacklisted), BAD, "stablecoin"
    )
    other = Account(116, "other").address
    pay_to = gateway_setup.read("X402Settler", settler, "payTo", CLUSTER, other)
    gateway_setup.blacklist(pay_to)
    assert f"cluster 1 is paid at {pay_to}" in finding_text(
        replace(check_setup, account=other), BAD, "x402"
    )


def test_stablecoin__without_optional_functions__is_noted_and_x402_is_unavailable(
    check_setup, gateway_setup
):
    """Any ERC-20 without the optional functions will do, such as a cluster's share."""
    registry = gateway_setup.deployment.address_of("ClusterRegistry")
    *_, share = gateway_setup.read("ClusterRegistry", registry, "cluster", CLUSTER)
    check_setup = replace(check_setup, deployment=replace(check_setup.deployment, stablecoin=share))
    assert "does not report" in finding_text(check_setup, Verdict.UNCHECKED, "stablecoin")
    assert "does not support EIP-3009" in finding_text(check_setup, NOTED, "x402")


def test_stablecoin__usdc_before_version_2_2__makes_x402_unavailable(check_setup, gateway_setup):
    code = rpc(gateway_setup.anvil.port, "eth_getCode", gateway_setup.stablecoin, "latest")
    older = Account(119, "older").address
    rpc(gateway_setup.anvil.port, "anvil_setCode", older, older_usdc(code))

    check_setup = replace(check_setup, deployment=replace(check_setup.deployment, stablecoin=older))

    assert "does not support EIP-3009 with signatures as bytes" in finding_text(
        check_setup, NOTED, "x402"
    )


def test_inflow__paused__is_noted(check_setup, gateway_setup):
    guardian = GUARDIAN.address
    waterfall = gateway_setup.deployment.address_of("Waterfall")
    contracts = {"InferencePayments": gateway_setup.payments, "Waterfall": waterfall}
    for contract, address in contracts.items():
        gateway_setup.transact(guardian, contract, address, "pauseInflow", 3_600)
    try:
        payments_note, waterfall_note = finding_texts(check_setup, NOTED, "inflow")
        assert "deposits" in payments_note
        assert "deposits" not in waterfall_note
    finally:
        for contract, address in contracts.items():
            gateway_setup.transact(guardian, contract, address, "resumeInflow")
    assert "are not paused" in finding_text(check_setup, GOOD, "inflow")


def test_refunds__own_balance__is_compared_with_daily_limit(check_setup, gateway_setup):
    """The daily limit for refunds is $1, and the gateway's account has no dollars."""
    assert "has $0.000000 for refunds" in finding_text(check_setup, NOTED, "refunds")
    rich = Account(117, "rich").address
    gateway_setup.mint(rich, USD)
    assert "has $1.000000 for refunds" in finding_text(
        replace(check_setup, account=rich), GOOD, "refunds"
    )


def test_port_and_database__in_use__is_noted_for_same_gateway_and_a_problem_for_another(
    check_setup, gateway_setup
):
    url = gateway_setup.gateway.environment["RACKSTREAM_GATEWAY_DATABASE_URL"]
    same = with_settings(
        replace(check_setup, account=gateway_setup.gateway.address),
        port=gateway_setup.gateway.port,
        database_url=url,
    )
    assert "this gateway is running" in finding_text(same, NOTED, "port")
    assert "the running gateway uses it" in finding_text(same, NOTED, "database")
    other = with_settings(check_setup, port=gateway_setup.gateway.port, database_url=url)
    assert "RACKSTREAM_GATEWAY_PORT" in finding_text(other, BAD, "port")
    texts = finding_texts(other, BAD, "database")
    assert "another process uses it" in texts[0]
    assert f"belongs to account {gateway_setup.gateway.address}" in texts[1]


def test_database__unreachable_or_embedded__is_reported(check_setup, tmp_path):
    (closed_port,) = standing_ports(1)
    url = f"postgresql+psycopg://user:hidden@127.0.0.1:{closed_port}/x"
    words = finding_text(with_settings(check_setup, database_url=url), BAD, "database")
    assert "RACKSTREAM_GATEWAY_DATABASE_URL" in words
    assert "hidden" not in words
    check_setup = with_settings(check_setup, database_url=None, data_dir=tmp_path / "new")
    assert "will be started in" in finding_text(check_setup, GOOD, "database")


def test_fleet__unreadable_or_wrong_signature__is_a_problem(check_setup, gateway_setup, tmp_path):
    missing = with_settings(check_setup, fleet=tmp_path / "missing.json")
    assert "RACKSTREAM_GATEWAY_FLEET" in finding_text(missing, BAD, "fleet")
    forged = json.loads(check_setup.settings.fleet.read_text())
    forged["quotes"][0]["operator"] = POOR.address
    check_setup.settings.fleet.write_text(json.dumps(forged))
    assert f"not by {POOR.address}" in finding_text(check_setup, BAD, "fleet")


def test_cluster__not_registered_or_of_another_operator__is_a_problem(check_setup, gateway_setup):
    write_fleet(check_setup.settings.fleet, gateway_setup, cluster=ClusterId(9))
    texts = finding_texts(check_setup, BAD, "cluster")
    assert "cluster 9 is not registered" in texts[0]
    assert "no request can be served" in texts[1]
    write_fleet(check_setup.settings.fleet, gateway_setup, operator=POOR)
    texts = finding_texts(check_setup, BAD, "cluster")
    assert f"{POOR.address} signed a quote but is not its operator" in texts[0]
    assert len(texts) == 2


def test_cluster__suspended__is_noted_and_no_cluster_is_a_problem(check_setup, gateway_setup):
    registry = gateway_setup.deployment.address_of("ClusterRegistry")
    gateway_setup.transact(GUARDIAN.address, "ClusterRegistry", registry, "suspend", CLUSTER)
    try:
        assert "cluster 1 is suspended" in finding_text(check_setup, NOTED, "cluster")
        assert "no request can be served" in finding_text(check_setup, BAD, "cluster")
    finally:
        gateway_setup.transact(GUARDIAN.address, "ClusterRegistry", registry, "resume", CLUSTER)


def test_quote__expired_expiring_or_not_valid_yet__is_reported(check_setup, gateway_setup):
    """In the expected texts, "20" is the beginning of a year."""
    newest = rpc(gateway_setup.anvil.port, "eth_getBlockByNumber", "latest", False)
    now = int(newest["timestamp"], 16)
    write_fleet(check_setup.settings.fleet, gateway_setup, until=now)
    assert "expired 20" in finding_text(check_setup, BAD, "quote")
    write_fleet(check_setup.settings.fleet, gateway_setup, until=now + 86_400)
    assert "expires soon, 20" in finding_text(check_setup, NOTED, "quote")
    write_fleet(check_setup.settings.fleet, gateway_setup, since=now + 86_400)
    assert "valid only from 20" in finding_text(check_setup, NOTED, "quote")
    write_fleet(check_setup.settings.fleet, gateway_setup)
    assert "until after the year 9999" in finding_text(check_setup, GOOD, "quote")


def test_model__with_owner__is_a_problem_until_registered(check_setup, gateway_setup):
    write_fleet(check_setup.settings.fleet, gateway_setup, owner=MODEL_OWNER)
    assert "names a model owner who has not registered that model" in finding_text(
        check_setup, BAD, "model"
    )
    gateway_setup.register_model(MODEL, royalty_bps=100)
    assert f"is registered by {MODEL_OWNER.address}" in finding_text(check_setup, GOOD, "model")


@contextmanager
def model_server_answering(
    status: int, content: object
) -> Iterator[tuple[str, list[Mapping[str, str]]]]:
    """A server that always gives this response. Yields the headers of the requests that it got."""
    request_headers: list[Mapping[str, str]] = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            request_headers.append({name.lower(): value for name, value in self.headers.items()})
            body = json.dumps(content).encode()
            self.send_response(status)
            self.send_header("content-length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: Any) -> None:
            """Silence the server's log."""

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    thread = threading.Thread(target=server.serve_forever, daemon=True)
    thread.start()
    try:
        yield f"http://user:hidden@127.0.0.1:{server.server_port}", request_headers
    finally:
        server.shutdown()
        server.server_close()
        thread.join(10)


@pytest.mark.parametrize(
    ("status", "content", "verdicts", "words"),
    [
        (200, {"data": [{"id": MODEL}]}, [GOOD], f"serves {MODEL}"),
        (200, {"data": [{"id": f"{MODEL}:latest"}]}, [GOOD], f"serves {MODEL}"),
        (200, {"data": [{"id": "another"}]}, [NOTED, BAD], f"does not list {MODEL}"),
        (200, ["odd"], [NOTED, BAD], f"does not list {MODEL}"),
        (401, {}, [BAD, BAD], "apiKeyFile"),
        (503, {}, [NOTED, BAD], "answered 503"),
    ],
    ids=["listed", "listed with a tag", "another model", "malformed", "needs a key", "down"],
)
def test_server__lists_its_models__is_reported(
    check_setup, gateway_setup, status, content, verdicts, words
):
    """The first finding is about the server. A second follows if no server has the model."""
    with model_server_answering(status, content) as (url, _):
        write_fleet(check_setup.settings.fleet, gateway_setup, url)
        findings = findings_about(check_setup, "server")
    assert [finding.verdict for finding in findings] == verdicts
    assert words in findings[0].text
    # "hidden" is the password in the server's URL.
    assert not any("hidden" in finding.text for finding in findings)


def test_server__requires_api_key__gets_it(check_setup, gateway_setup, tmp_path):
    (tmp_path / "key").write_text("secret\n")
    with model_server_answering(200, {"data": [{"id": MODEL}]}) as (url, request_headers):
        plain = url.replace("user:hidden@", "")
        fleet = json.loads(
            write_fleet(check_setup.settings.fleet, gateway_setup, plain).read_text()
        )
        fleet["upstreams"][0]["apiKeyFile"] = str(tmp_path / "key")
        check_setup.settings.fleet.write_text(json.dumps(fleet))
        findings = all_findings(check_setup)
    assert request_headers[0]["authorization"] == "Bearer secret"
    assert not any("secret" in finding.text for finding in findings)


def test_server__unreachable__is_noted_and_its_model_is_a_problem(check_setup, gateway_setup):
    (closed_port,) = standing_ports(1)
    write_fleet(check_setup.settings.fleet, gateway_setup, f"http://127.0.0.1:{closed_port}")
    assert f"127.0.0.1:{closed_port} does not answer" in finding_text(check_setup, NOTED, "server")
    assert MODEL in finding_text(check_setup, BAD, "server")


# -- the command ----------------------------------------------------------------------------------


def run_check(environment: Mapping[str, str], **changes: str | None) -> tuple[int, str]:
    """Run the command. Returns its exit status and output."""
    variables = dict(environment) | {name: v for name, v in changes.items() if v is not None}
    for name in (name for name, value in changes.items() if value is None):
        variables.pop(name, None)
    done = run_forked("rackstream.sell.gateway", "check", env=variables)
    assert ACCOUNT.key.hex() not in done.stdout + done.stderr
    return done.returncode, done.stdout


@pytest.fixture
def environment(
    check_setup: Setup, gateway_setup: GatewaySetup, tmp_path: Path
) -> Mapping[str, str]:
    """The plan as environment variables."""
    folder = tmp_path / "deployments"
    folder.mkdir()
    deployments.save(folder, check_setup.deployment)
    return gateway_setup.gateway.environment | {
        "RACKSTREAM_GATEWAY_KEY": "0x" + ACCOUNT.key.hex(),
        "RACKSTREAM_GATEWAY_DEPLOYMENTS_DIR": str(folder),
        "RACKSTREAM_GATEWAY_DATABASE_URL": str(check_setup.settings.database_url),
        "RACKSTREAM_GATEWAY_PORT": str(check_setup.settings.port),
        "RACKSTREAM_GATEWAY_FLEET": str(check_setup.settings.fleet),
    }


def test_main__correct_setup__exits_with_0(environment):
    status, output = run_check(environment)
    assert status == 0
    assert output.splitlines()[-1] == "no problems found"
    assert all(line[0] in "✓–" for line in output.splitlines()[:-1])


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"RACKSTREAM_RPC_URL": None, "RACKSTREAM_CHAIN_ID": None}, "RACKSTREAM_GATEWAY_CHAIN_ID"),
        ({"RACKSTREAM_GATEWAY_FLEET": None}, "RACKSTREAM_GATEWAY_FLEET"),
        ({"RACKSTREAM_GATEWAY_KEY": None}, "either a key"),
        ({"RACKSTREAM_GATEWAY_DEPLOYMENTS_DIR": "/nowhere"}, "not deployed on chain"),
    ],
)
def test_main__invalid_settings__names_them_and_exits_with_1(environment, changes, words):
    status, output = run_check(environment, **changes)
    assert status == 1
    assert words in output
    assert all(line.startswith("✗ settings") for line in output.splitlines())


def test_main__problem_found__exits_with_1(environment):
    status, output = run_check(environment, RACKSTREAM_GATEWAY_FLEET="/nowhere.json")
    assert status == 1
    assert output.splitlines()[-1] == "1 to be solved before the start"


def test_refunds__account_with_a_delegation__names_it(check_setup, gateway_setup):
    rpc(gateway_setup.anvil.port, "anvil_setCode", POOR.address, "0xef0100" + GUARDIAN.address[2:])

    words = finding_text(replace(check_setup, account=POOR.address), NOTED, "refunds")

    rpc(gateway_setup.anvil.port, "anvil_setCode", POOR.address, "0x")
    assert f"delegated to {GUARDIAN.address} (EIP-7702)" in words
