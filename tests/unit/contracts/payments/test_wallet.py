"""The client's wallet and its commands, on the deployed contracts."""

import itertools
import subprocess
import sys
from collections.abc import AsyncIterator
from dataclasses import replace
from unittest.mock import AsyncMock
from urllib.parse import urlsplit

import pytest
from ape import chain, networks
from ape.api import AccountAPI
from eth_account.signers.local import LocalAccount

from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.client.__main__ import main
from rackstream.client.voucher_channel import Terms
from rackstream.client.wallet import Wallet
from rackstream.domain.errors import ChainTimeout, ContractReverted, NodeRefused
from rackstream.domain.payments.api_key import ApiKey
from rackstream.domain.payments.deposits import deposit_nonce
from rackstream.domain.payments.vouchers import Lock, Split, pack_voucher
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address
from tests.support.chain.lagging import Lagging, relayed
from tests.support.contracts.payments import DAY, CollectingGateway, key_of
from tests.support.contracts.scenario import USD, Scenario
from tests.support.features.crowd import held_back
from tests.unit.client.gateway_double import GatewayDouble, served

OWNER_DOLLARS = 1_000 * USD


def _address(account: object) -> Address:
    return parse_address(str(getattr(account, "address", account)), "account")


@pytest.fixture
def terms(collector: CollectingGateway) -> Terms:
    payments = _address(collector.payments)
    coin = _address(collector.payments.STABLECOIN())
    return Terms(int(chain.chain_id), payments, _address(collector.gateway), coin)


@pytest.fixture
def owner(scenario: Scenario, collector: CollectingGateway, deployer: AccountAPI) -> LocalAccount:
    """An account that ape does not know, with dollars and something for gas."""
    owner = key_of("owner")
    scenario.give_usd(owner.address, OWNER_DOLLARS)
    deployer.transfer(owner.address, "1 ether")
    return owner


@pytest.fixture
async def client() -> AsyncIterator[ChainClient]:
    uri = str(networks.active_provider.http_uri)
    client = ChainClient(uri, chain_id=int(chain.chain_id))
    yield client
    await client.close()


@pytest.fixture
def wallet(client: ChainClient, owner: LocalAccount, terms: Terms) -> Wallet:
    return Wallet(client, Signer(bytes(owner.key)), terms)


async def test_deposit__no_gas__is_refused_by_the_node(wallet):
    networks.active_provider.make_request("anvil_setBalance", [wallet.address, "0x0"])
    with pytest.raises(NodeRefused):
        await wallet.deposit(USD)


async def test_deposit__never_mined__times_out_with_its_hash(wallet, client, monkeypatch):
    monkeypatch.setattr(client, "send_raw", AsyncMock())
    monkeypatch.setattr("rackstream.client.wallet.MINED_SECONDS", 0)
    with pytest.raises(ChainTimeout, match=r"transaction 0x\w{64}"):
        await wallet.deposit(USD)


async def test_deposit__for_itself_and_another__is_approved_and_arrives(wallet, collector, terms):
    await wallet.deposit(30 * USD)
    await wallet.deposit(5 * USD, _address(key_of("friend")))
    assert (await wallet.account()).balance_usd6 == 30 * USD == collector.balance(wallet.address)
    assert collector.balance(key_of("friend")) == 5 * USD
    assert await wallet.dollars() == OWNER_DOLLARS - (30 + 5) * USD


async def test_deposit__node_returns_receipts_before_their_blocks__balance_is_up_to_date(
    wallet, client
):
    """After each transaction, the node's next three answers are one block behind."""
    node = client.nodes[0]
    flashblocks = Lagging([], early_receipts=True, receipt_hash="0x" + "00" * 32)

    async def seal_late(request, forward):
        response = await flashblocks(request, forward)
        if b"eth_sendRawTransaction" in request.body:
            flashblocks.lags = itertools.chain([1] * 3, itertools.repeat(0))
        return response

    async with relayed(urlsplit(node.url).port, seal_late) as relay:
        node.url = relay.url
        await wallet.deposit(25 * USD)
        assert (await wallet.account()).balance_usd6 == 25 * USD


async def test_bring_deposit__owner_with_an_eip7702_delegation__error_names_the_delegate(
    wallet, client, terms, scenario
):
    token = Eip712Domain(
        str(scenario.system.stablecoin.name()), "2", terms.chain_id, terms.stablecoin
    )
    signed = wallet.sign_deposit(USD, valid_before=await wallet.now() + DAY, token=token)
    delegation_to_payments = "0xef0100" + terms.payments[2:]
    await client.request("anvil_setCode", [wallet.address, delegation_to_payments])

    with pytest.raises(ContractReverted, match=f"delegated to the contract {terms.payments}"):
        await wallet.bring_deposit(*signed)


async def test_deposit__more_than_it_has__reverts(wallet):
    with pytest.raises(ContractReverted):
        await wallet.deposit(OWNER_DOLLARS + 1)


async def test_deposit__signed__another_wallet_can_submit_it_but_not_redirect_it(
    wallet, collector, terms, client, scenario
):
    coin = scenario.system.stablecoin
    token = Eip712Domain(str(coin.name()), "2", terms.chain_id, terms.stablecoin)
    authorization, signature = wallet.sign_deposit(
        7 * USD, valid_before=await wallet.now() + DAY, token=token
    )
    nonce = collector.payments.depositNonce(wallet.address, authorization.salt)
    assert deposit_nonce(wallet.address, authorization.salt) == nonce
    courier_key = key_of("courier")
    scenario.deployer.transfer(courier_key.address, "1 ether")
    courier = Wallet(client, Signer(bytes(courier_key.key)), terms)
    redirected_to_courier = replace(authorization, payer=courier.address)
    with pytest.raises(ContractReverted):
        await courier.bring_deposit(redirected_to_courier, signature)

    await courier.bring_deposit(authorization, signature)
    assert collector.balance(wallet.address) == 7 * USD
    assert await wallet.dollars() == OWNER_DOLLARS - 7 * USD


async def test_session__by_transaction_and_by_signature__may_spend_until_revoked(
    wallet, collector, terms, client, scenario
):
    until = await wallet.now() + DAY
    first = _address(key_of("first"))
    second = _address(key_of("second"))
    await wallet.authorise(first, 3 * USD, until)
    authorization, signature = await wallet.sign_session(second, 4 * USD, until, deadline=until)
    await wallet.bring_session(authorization, signature)
    channels = [collector.channel(wallet.address, key) for key in (first, second)]
    assert [one.limitUsd6 for one in channels] == [3 * USD, 4 * USD]
    assert [one.expiresAt for one in channels] == [until, until]
    with pytest.raises(ContractReverted, match="WrongNonce"):
        await wallet.bring_session(authorization, signature)

    await wallet.revoke(first)
    assert collector.channel(wallet.address, first).limitUsd6 == 0


async def test_withdrawal__announced__is_paid_a_day_later_and_not_before(wallet):
    await wallet.deposit(10 * USD)
    await wallet.request_withdrawal(4 * USD)
    account = await wallet.account()
    assert account.requested_usd6 == 4 * USD
    with pytest.raises(ContractReverted, match="TooEarly"):
        await wallet.withdraw()

    chain.mine(timestamp=account.withdrawable_at)
    await wallet.withdraw()
    assert (await wallet.account()).balance_usd6 == (10 - 4) * USD
    assert await wallet.dollars() == OWNER_DOLLARS - (10 - 4) * USD


@pytest.fixture
def run_client(terms, tmp_path, monkeypatch, capsys):
    """Runs `rackstream client` in this process, against the deployed contract."""
    record = ContractRecord(
        terms.payments, 1, "0x" + "00" * 32, {}, "0x" + "00" * 32, "0x" + "00" * 32
    )
    deployments.save(
        tmp_path, Deployment(terms.chain_id, terms.stablecoin, {"InferencePayments": record})
    )

    def run(*arguments: str, **settings: str) -> subprocess.CompletedProcess[str]:
        environment = {
            "RACKSTREAM_CHAIN_ID": str(terms.chain_id),
            "RACKSTREAM_RPC_URL": str(networks.active_provider.http_uri),
            "RACKSTREAM_CLIENT_DEPLOYMENTS_DIR": str(tmp_path),
            "RACKSTREAM_CLIENT_GATEWAY": terms.gateway,
            **{f"RACKSTREAM_CLIENT_{name}": value for name, value in settings.items()},
        }
        capsys.readouterr()
        with monkeypatch.context() as patch:
            patch.setattr(sys, "argv", ["rackstream client", *arguments])
            # It would change the logging of all later tests.
            patch.setattr("rackstream.client.__main__.redact_libraries", lambda: None)
            for name, value in environment.items():
                patch.setenv(name, value)
            try:
                status = main()
            except SystemExit as ended:
                status = ended.code
        return subprocess.CompletedProcess(arguments, status, *capsys.readouterr())

    return run


def test_balance_command__a_gateway_has_locked_money__names_it(run_client, owner, collector, terms):
    key = "0x" + bytes(owner.key).hex()
    run_client("deposit", "10", KEY=key)
    payer, until = _address(owner), chain.pending_timestamp + 600
    lock = Lock.signed(terms.domain, Signer(bytes(owner.key)), payer, terms.gateway, 4 * USD, until)
    collector.payments.lock(payer, payer, 4 * USD, until, lock.signature, sender=collector.gateway)

    shown = run_client("balance", KEY=key).stdout

    assert "$6.000000 for inference" in shown
    assert "$4.000000 that a gateway has locked until" in shown


def test_deposit_command__repeated__needs_the_option_again(run_client, owner):
    key = "0x" + bytes(owner.key).hex()
    result = run_client("deposit", "12.5", KEY=key)
    assert result.returncode == 0, result
    assert "$12.500000 for inference" in result.stdout, result

    result = run_client("deposit", "12.5", KEY=key)
    assert result.returncode == 1, result
    assert "Add --again" in result.stderr, result

    result = run_client("deposit", "12.5", "--again", KEY=key)
    assert result.returncode == 0, result
    assert "$25.000000 for inference" in result.stdout, result

    # The same deposit is also refused while the first is still unmined.
    with held_back(lambda: run_client("deposit", "3", KEY=key)):
        result = run_client("deposit", "3", KEY=key)
    assert result.returncode == 1, result
    assert "plan it again" in result.stderr, result


def test_commands__from_deposit_to_an_answer__pay_what_the_contract_collects(
    run_client, collector, owner, terms
):
    """The gateway asks for $1 in advance for this request, and charges $0.50."""
    key = "0x" + bytes(owner.key).hex()

    # Deposit and open a session. The wallet's key is never printed.
    assert run_client("deposit", "25", KEY=key).returncode == 0
    result = run_client("session", "--limit", "2", "--days", "1", KEY=key)
    assert result.returncode == 0, result
    api_key = result.stdout.strip()
    session = ApiKey.parse(api_key).signer.address
    assert collector.channel(owner, session).limitUsd6 == 2 * USD
    assert key[2:] not in result.stdout + result.stderr

    # A request is answered only if `--limit` covers the $1 advance.
    gateway = GatewayDouble(terms, limit_usd6=2 * USD)
    with served(gateway) as url:
        chat = ("chat", "--gateway", url, "--model", "m", "--max-tokens", str(USD))
        result = run_client(*chat, "--limit", "1.50", "Why?", API_KEY=api_key)
        assert result.returncode == 0, result
        assert result.stdout == f"paid {USD // 2}\n"
        assert result.stderr == "charge $0.500000, receipt receipt-1\n"
        result = run_client(*chat, "--limit", "0.999999", "Why?", API_KEY=api_key)
        assert result.returncode == 1, result
        assert result.stderr.startswith("spend-limit-reached"), result

    # The gateway has stopped.
    result = run_client(
        "chat", "--gateway", url, "--limit", "1.50", "--model", "m", "Why?", API_KEY=api_key
    )
    assert result.returncode == 1, result
    assert result.stderr.startswith("gateway-unavailable"), result

    # A malformed API key is refused without being printed.
    result = run_client("chat", "--gateway", url, "--limit", "1", "Why?", API_KEY=api_key[:-1])
    assert result.returncode == 2, result
    assert api_key[3:30] not in result.stderr, result

    # The contract collects the charge for the one answer.
    assert gateway.best is not None
    first_cluster = 0
    only_spent = Split(collected_usd6=0, parts=[(first_cluster, gateway.spent_usd6)])
    collector.collect(pack_voucher(gateway.best, only_spent))
    assert collector.collected(owner, session) == USD // 2 == gateway.spent_usd6
