"""The admission service's routes, with a chain and a database."""

import asyncio
import secrets
from contextlib import AsyncExitStack
from dataclasses import dataclass, replace
from datetime import timedelta

import httpx
import pytest
from ape import chain, networks
from eth_abi import encode
from eth_account import Account
from eth_utils import keccak, to_checksum_address

from rackstream.admissions import decisions, sign_in
from rackstream.admissions.app import create_app
from rackstream.admissions.service import Admissions
from rackstream.chain.client import ChainClient
from rackstream.domain.signing.signatures import Signer
from rackstream.errors import ConfigurationError, NodeRefused
from rackstream.settings import AdmissionsSettings
from tests.support.chain import built
from tests.support.cli.terminal import Terminal
from tests.support.clock import ManualClock
from tests.support.contracts.scenario import SHARE, USD
from tests.support.website.admissions import CHECK_URL, signature_of

ORIGIN = "https://invest.example"
TOKEN = "t" * 32
ALICE = "0x" + "a1" * 16
DAY_MS = 86_400_000
CREATE2 = "0x4e59b44847b379578588920cA78FbF26c0B4956C"


@dataclass
class Desk:
    service: Admissions
    http: httpx.AsyncClient
    clock: ManualClock

    async def public(self, step, **body):
        return (await self.http.post(f"/v1/public/{step}", json=body)).json()

    async def challenge(self, wallet, kind="admission", **more):
        return await self.public(
            "challenge", **{"kind": kind, "wallet": wallet, "origin": ORIGIN} | more
        )

    async def answer(self, challenge, signature):
        return await self.public(
            "application", nonce=challenge["nonce"], signature=f"0x{bytes(signature).hex()}"
        )

    async def apply(self, account, kind="admission", **more):
        challenge = await self.challenge(account.address, kind, **more)
        return await self.answer(challenge, signature_of(account, challenge["message"]))

    async def approve(self, application, **changes):
        body = {"investorId": ALICE, "country": 276, "investorClass": "retail"} | changes
        path = f"/v1/applications/{application['code']}/approval"
        return (await self.http.post(path, json=body)).json()

    async def settled(self, application):
        """The application after the service has sent what it can."""
        while await self.service.store.find(state="approved"):
            await self.service.send_approved()
        return await self.public("status", code=application["code"])

    async def admit(self, account, **changes):
        application = await self.apply(account)
        assert (await self.approve(application, **changes))["state"] == "approved"
        assert (await self.settled(application))["state"] == "done"


@pytest.fixture
def identity(marketplace):
    return marketplace.scenario.system.identity


@pytest.fixture
async def open_desk(marketplace, postgres, kyc_provider):
    """Services that are opened in one test share a database."""
    url = postgres.migrated_url(f"t{secrets.token_hex(6)}")

    async def opened(deployment=marketplace.record.deployment, **given):
        node = networks.active_provider.http_uri
        settings = AdmissionsSettings(
            chain_id=31_337, rpc_urls=node, origins=ORIGIN, check_url=CHECK_URL, **given
        )
        clock = ManualClock(100 * DAY_MS)
        service = Admissions(
            settings, Signer.from_hex(kyc_provider.private_key), deployment, url, clock
        )
        stack.push_async_callback(service.close)
        await service.start()
        transport = httpx.ASGITransport(create_app(service, TOKEN))
        headers = {"Authorization": f"Bearer {TOKEN}"}
        http = httpx.AsyncClient(transport=transport, base_url="http://service", headers=headers)
        return Desk(service, await stack.enter_async_context(http), clock)

    async with AsyncExitStack() as stack:
        yield opened


@pytest.fixture
async def desk(open_desk):
    return await open_desk()


@pytest.fixture
def applicant():
    return Account.create()


def key_of(account):
    return Account.from_key(account.private_key)


async def test_apply__approved__is_admitted_on_the_providers_terms(desk, applicant, identity):
    application = await desk.apply(applicant, investorClass="institution")
    assert application["checkUrl"] == CHECK_URL.format(code=application["code"])
    assert await desk.apply(applicant) == application
    assert (await desk.settled(application))["state"] == "pending"
    assert not identity.canReceive(applicant.address)

    await desk.approve(application, days=10)

    assert (await desk.settled(application))["state"] == "done"
    known = identity.attestationOf(applicant.address)
    assert known.investorId.hex() == ALICE[2:]
    assert known.country == 276
    assert known.investorClass == 1
    assert known.expiresAt - known.issuedAt == 10 * 86_400


async def test_apply__forged_replayed_or_late__is_refused(desk, applicant, monkeypatch):
    forged = await desk.challenge(applicant.address)
    for_dollars = await desk.challenge(applicant.address, "dollars")
    swapped = await desk.challenge(applicant.address)
    used = await desk.challenge(applicant.address)
    await desk.answer(used, signature_of(applicant, used["message"]))
    monkeypatch.setattr(sign_in, "_VALID", timedelta(0))
    late = await desk.challenge(applicant.address)

    answers = [
        await desk.answer(forged, signature_of(Account.create(), forged["message"])),
        await desk.answer(swapped, signature_of(applicant, for_dollars["message"])),
        await desk.answer(used, signature_of(applicant, used["message"])),
        await desk.answer(late, signature_of(applicant, late["message"])),
        await desk.challenge(applicant.address, origin="https://other.example"),
    ]

    assert [answer["status"] for answer in answers] == [422, 422, 403, 403, 403]
    assert len(await desk.service.store.find()) == 1


@pytest.mark.parametrize("is_deployed", [True, False])
async def test_apply__smart_wallet__needs_its_owners_signature(
    desk, applicant, deployer, is_deployed
):
    code = bytes(built.ERC1271Wallet.contract_type.get_deployment_bytecode())
    code += encode(["address"], [applicant.address])
    wallet = to_checksum_address(
        keccak(b"\xff" + bytes.fromhex(CREATE2[2:]) + bytes(32) + keccak(code))[12:]
    )
    if is_deployed:
        deployer.transfer(CREATE2, 0, data=bytes(32) + code)

    async def signed_by(account):
        challenge = await desk.challenge(wallet)
        signature = signature_of(account, challenge["message"])
        if not is_deployed:
            signature = encode(
                ["address", "bytes", "bytes"], [CREATE2, bytes(32) + code, signature]
            )
            signature += b"\x64\x92" * 16
        return await desk.answer(challenge, signature)

    assert (await signed_by(Account.create()))["code"] == "bad-signature"
    assert (await signed_by(applicant))["state"] == "pending"


async def test_apply__precompile_that_echoes__is_refused(desk):
    challenge = await desk.challenge(f"{4:#042x}")
    wrapped = encode(["address", "bytes", "bytes"], [CREATE2, b"", b""]) + b"\x64\x92" * 16

    assert (await desk.answer(challenge, wrapped))["code"] == "bad-signature"


@pytest.mark.parametrize("token", ["", "Bearer wrong"])
async def test_decide__without_the_token__is_refused(desk, applicant, token):
    code = (await desk.apply(applicant))["code"]
    desk.http.headers["Authorization"] = token

    assert (await desk.approve({"code": code}))["status"] == 401
    assert (await desk.http.post(f"/v1/applications/{code}/rejection")).status_code == 401
    assert (await desk.http.get(f"/v1/applications/{code}")).status_code == 401
    assert (await desk.http.get("/v1/applications")).status_code == 401


async def test_approve__after_a_rejection__is_refused(desk, applicant):
    application = await desk.apply(applicant)
    await desk.http.post(f"/v1/applications/{application['code']}/rejection")

    assert "already rejected" in (await desk.approve(application))["detail"]


async def test_approve__renewal__keeps_the_investor(desk, marketplace, identity):
    before = identity.attestationOf(marketplace.holder)
    application = await desk.apply(key_of(marketplace.holder))
    (listed,) = (await desk.http.get("/v1/applications?state=pending")).json()
    assert listed["investorId"] == before.investorId.to_0x_hex()
    assert not listed["isRevoked"]
    assert "belongs to investor" in (await desk.approve(application))["detail"]

    await desk.admit(key_of(marketplace.holder), investorId=None, days=1_000)

    after = identity.attestationOf(marketplace.holder)
    assert after.investorId == before.investorId
    assert after.expiresAt > before.expiresAt


async def test_approve__second_wallet__needs_the_providers_decision(desk, applicant, identity):
    first = await desk.apply(applicant)
    second = await desk.apply(other := Account.create())
    await desk.approve(first)
    assert "--add-wallet" in (await desk.approve(second))["detail"]
    await desk.settled(first)
    assert "--add-wallet" in (await desk.approve(second))["detail"]

    await desk.admit(other, addWallet=True)

    assert identity.walletsOf(ALICE) == [applicant.address, other.address]


@pytest.mark.parametrize("is_whole", [True, False])
async def test_approve__revoked__needs_the_providers_decision(
    open_desk, applicant, identity, compliance, is_whole
):
    desk = await open_desk(admit_all=True)
    await desk.settled(await desk.apply(applicant))
    investor_id = identity.attestationOf(applicant.address).investorId
    if is_whole:
        identity.revokeInvestor(investor_id, sender=compliance)
    else:
        identity.revokeWallet(applicant.address, sender=compliance)

    application = await desk.apply(applicant)
    viewed = (await desk.http.get(f"/v1/applications/{application['code']}")).json()
    assert viewed["wallet"] == applicant.address
    assert viewed["isRevoked"] is True
    assert "--reinstate" in (await desk.approve(application, investorId=None))["detail"]
    assert "cannot borrow" in (await desk.apply(applicant, "loan-wallet", clusterId=1))["detail"]
    chain.mine()
    await desk.admit(applicant, investorId=None, reinstate=True)

    assert identity.canReceive(applicant.address)


async def test_send__revoked_after_the_approval__admits_nobody(
    desk, applicant, identity, compliance
):
    application = await desk.apply(applicant)
    await desk.approve(application)
    identity.revokeInvestor(ALICE, sender=compliance)

    failed = await desk.settled(application)

    assert failed["state"] == "failed"
    assert "not newer" in failed["reason"]
    assert not identity.canReceive(applicant.address)


async def test_send__restarted_at_each_step__admits_once(
    open_desk, applicant, identity, kyc_provider
):
    desk = await open_desk()
    nonce = kyc_provider.nonce
    application = await desk.apply(applicant)
    await desk.approve(application)
    for _ in range(2):
        await desk.service.close()
        desk = await open_desk()
        await desk.service.send_approved()

    assert (await desk.settled(application))["state"] == "done"
    assert identity.canReceive(applicant.address)
    assert kyc_provider.nonce == nonce + 1


async def test_apply__loan_wallet__copies_the_owners_admission(
    desk, marketplace, identity, compliance
):
    loans = marketplace.scenario.system.share_loans
    application = await desk.apply(key_of(marketplace.holder), "loan-wallet", clusterId=1)
    late = await desk.apply(key_of(marketplace.other_holder), "loan-wallet", clusterId=1)
    identity.revokeWallet(marketplace.other_holder, sender=compliance)

    assert (await desk.settled(application))["state"] == "done"
    own, copy = map(
        identity.attestationOf, (marketplace.holder, loans.walletOf(1, marketplace.holder))
    )
    assert copy.investorId == own.investorId
    assert copy.expiresAt == own.expiresAt
    assert (await desk.settled(late))["state"] == "failed"
    assert not identity.canReceive(loans.walletOf(1, marketplace.other_holder))
    assert (
        "already admitted"
        in (await desk.apply(key_of(marketplace.holder), "loan-wallet", clusterId=1))["detail"]
    )


async def test_apply__loan_wallet_of_a_crowded_investor__is_refused(desk, marketplace, monkeypatch):
    monkeypatch.setattr(decisions, "_MAX_WALLETS", 2)
    await desk.apply(key_of(marketplace.holder), "loan-wallet", clusterId=1)
    other_id, _ = marketplace.scenario.live_cluster([marketplace.holder], [SHARE])

    refused = await desk.apply(key_of(marketplace.holder), "loan-wallet", clusterId=other_id)

    assert "you already have 2 wallets" in refused["detail"]


@pytest.mark.parametrize("limit", ["day_applications", "ip_applications"])
async def test_apply__too_many__is_refused_until_tomorrow(open_desk, applicant, limit):
    desk = await open_desk(**{limit: 1})
    await desk.apply(Account.create())

    assert "too many applications" in (await desk.apply(applicant))["detail"]
    desk.clock.advance_ms(DAY_MS + 1_000)
    assert (await desk.apply(applicant))["state"] == "pending"


async def test_faucet__made_a_minter__pays_up_to_the_daily_limit(
    open_desk, marketplace, applicant, deployer, kyc_provider
):
    command = Terminal(marketplace.folder).ok
    said = await asyncio.to_thread(command, f"dev minter {kyc_provider.address}", deployer)
    assert "can mint test dollars" in said
    desk = await open_desk(faucet_day_usd=25_000)

    await desk.settled(await desk.apply(applicant, "dollars"))
    assert "already got" in (await desk.apply(applicant, "dollars"))["detail"]
    await desk.settled(await desk.apply(Account.create(), "dollars"))

    assert "used up" in (await desk.apply(Account.create(), "dollars"))["detail"]
    assert marketplace.stablecoin.balanceOf(applicant.address) == 10_000 * USD
    assert chain.get_balance(applicant.address) > 0
    assert marketplace.stablecoin.minterAllowance(kyc_provider) == 10**15 - 20_000 * USD


@pytest.mark.parametrize("gift", [{"admit_all": True}, {"faucet_day_usd": 1}])
async def test_start__gifts_with_real_money__is_refused(open_desk, marketplace, gift):
    deployment = marketplace.record.deployment
    contracts = {name: one for name, one in deployment.contracts.items() if name != "TestUsd"}

    with pytest.raises(ConfigurationError, match="work only with test money"):
        await open_desk(replace(deployment, contracts=contracts), **gift)


async def test_gas__restarted__pays_once_and_keeps_the_budget(open_desk, applicant):
    desk = await open_desk(faucet_day_gwei=10**9)
    application = await desk.apply(applicant, "gas")
    (gift,) = await desk.service.store.find(kind="gas")
    await desk.service.send_approved()
    await desk.service.close()
    desk = await open_desk(faucet_day_gwei=gift.gwei * 5 // 4)

    assert (await desk.settled(application))["state"] == "done"
    assert chain.get_balance(applicant.address) == gift.wei
    assert "has enough" in (await desk.apply(applicant, "gas"))["detail"]
    assert "used up" in (await desk.apply(Account.create(), "gas"))["detail"]
    desk.clock.advance_ms(DAY_MS + 1_000)
    assert (await desk.apply(Account.create(), "gas"))["state"] == "approved"


async def test_gas__account_is_low__is_kept_for_admissions(open_desk, applicant, kyc_provider):
    desk = await open_desk(faucet_day_gwei=10**9)
    application = await desk.apply(applicant, "gas")
    (gift,) = await desk.service.store.find(kind="gas")
    chain.set_balance(kyc_provider.address, 3 * gift.wei)

    assert "no test ETH to spare" in (await desk.settled(application))["reason"]
    await desk.admit(applicant)


@pytest.mark.parametrize("code", ["0x5f5ffd", "0xfe"], ids=["reverts", "burns all gas"])
async def test_gas__wallet_refuses_coins__does_not_block_the_queue(open_desk, applicant, code):
    desk = await open_desk(faucet_day_gwei=10**9)
    application = await desk.apply(applicant, "gas")
    networks.active_provider.make_request("anvil_setCode", [applicant.address, code])

    assert "does not accept" in (await desk.settled(application))["reason"]


@pytest.mark.parametrize("code", ["0x", "0x00"], ids=["a key", "a smart wallet"])
async def test_gas__node_fails__is_paid_later(open_desk, applicant, monkeypatch, code):
    desk = await open_desk(faucet_day_gwei=10**9)
    application = await desk.apply(applicant, "gas")
    networks.active_provider.make_request("anvil_setCode", [applicant.address, code])

    async def refuse(*_):
        raise NodeRefused("eth_estimateGas", -32000, "missing trie node")

    with monkeypatch.context() as failing:
        failing.setattr(ChainClient, "estimate", refuse)
        with pytest.raises(NodeRefused):
            await desk.service.send_approved()

    assert (await desk.settled(application))["state"] == "done"


@pytest.mark.parametrize("chain_id", [8453, 7_777_777])
async def test_start__gas_that_may_be_money__is_refused(open_desk, marketplace, chain_id):
    with pytest.raises(ConfigurationError, match="needs a test network"):
        await open_desk(
            replace(marketplace.record.deployment, chain_id=chain_id), faucet_day_gwei=1
        )
