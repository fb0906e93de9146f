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

from rackstream.base.settings import AdmissionsSettings
from rackstream.chain.client import ChainClient
from rackstream.domain.errors import ConfigurationError, NodeRefused
from rackstream.domain.signing.signatures import Signer
from rackstream.host.admissions import decisions, sign_in
from rackstream.host.admissions.app import create_app
from rackstream.host.admissions.service import Admissions
from tests.support.chain import built
from tests.support.cli.terminal import Terminal
from tests.support.clock import ManualClock
from tests.support.contracts.scenario import SHARE, USD
from tests.support.website.admissions import CHECK_URL, signature_of

ORIGIN = "https://invest.example"
TOKEN = "t" * 32
INVESTOR_ID = "0x" + "a1" * 16
GERMANY = 276
RETAIL_CLASS = 1
DAY_MS = 86_400_000
CREATE2 = "0x4e59b44847b379578588920cA78FbF26c0B4956C"


@dataclass
class AdmissionsClient:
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
        body = {"investorId": INVESTOR_ID, "country": GERMANY, "investorClass": "retail"} | changes
        path = f"/v1/applications/{application['code']}/approval"
        return (await self.http.post(path, json=body)).json()

    async def send_and_get_status(self, application):
        """The application after the service has sent what it can."""
        while await self.service.store.find(state="approved"):
            await self.service.send_approved()
        return await self.public("status", code=application["code"])

    async def admit(self, account, **changes):
        application = await self.apply(account)
        assert (await self.approve(application, **changes))["state"] == "approved"
        assert (await self.send_and_get_status(application))["state"] == "done"


@pytest.fixture
def identity(marketplace):
    return marketplace.scenario.system.identity


@pytest.fixture
async def open_admissions(marketplace, postgres, kyc_provider):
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
        return AdmissionsClient(service, await stack.enter_async_context(http), clock)

    async with AsyncExitStack() as stack:
        yield opened


@pytest.fixture
async def admissions(open_admissions):
    return await open_admissions()


@pytest.fixture
def applicant():
    return Account.create()


def key_of(account):
    return Account.from_key(account.private_key)


async def test_apply__repeated_before_approval__stays_one_pending_application(
    admissions, applicant, identity
):
    application = await admissions.apply(applicant, investorClass="institution")
    assert application["checkUrl"] == CHECK_URL.format(code=application["code"])
    assert await admissions.apply(applicant) == application
    assert (await admissions.send_and_get_status(application))["state"] == "pending"
    assert not identity.canReceive(applicant.address)


async def test_apply__approved__is_admitted_on_the_providers_terms(admissions, applicant, identity):
    application = await admissions.apply(applicant, investorClass="institution")

    await admissions.approve(
        application, investorId=INVESTOR_ID, country=GERMANY, investorClass="retail", days=10
    )

    assert (await admissions.send_and_get_status(application))["state"] == "done"
    attestation = identity.attestationOf(applicant.address)
    assert attestation.investorId.hex() == INVESTOR_ID[2:]
    assert attestation.country == GERMANY
    assert attestation.investorClass == RETAIL_CLASS
    assert attestation.expiresAt - attestation.issuedAt == 10 * 86_400


async def test_apply__forged_replayed_or_late__is_refused(admissions, applicant, monkeypatch):
    forged = await admissions.challenge(applicant.address)
    for_dollars = await admissions.challenge(applicant.address, "dollars")
    swapped = await admissions.challenge(applicant.address)
    used = await admissions.challenge(applicant.address)
    await admissions.answer(used, signature_of(applicant, used["message"]))
    monkeypatch.setattr(sign_in, "_VALID", timedelta(0))
    late = await admissions.challenge(applicant.address)

    wrong_signer = await admissions.answer(
        forged, signature_of(Account.create(), forged["message"])
    )
    wrong_message = await admissions.answer(
        swapped, signature_of(applicant, for_dollars["message"])
    )
    replayed = await admissions.answer(used, signature_of(applicant, used["message"]))
    expired = await admissions.answer(late, signature_of(applicant, late["message"]))
    wrong_origin = await admissions.challenge(applicant.address, origin="https://other.example")

    assert wrong_signer["status"] == wrong_message["status"] == 422
    assert replayed["status"] == expired["status"] == wrong_origin["status"] == 403
    assert len(await admissions.service.store.find()) == 1


@pytest.mark.parametrize("is_deployed", [True, False])
async def test_apply__smart_wallet__needs_its_owners_signature(
    admissions, applicant, deployer, is_deployed
):
    """An undeployed wallet wraps its signature with its deployment, as ERC-6492 describes."""
    code = bytes(built.ERC1271Wallet.contract_type.get_deployment_bytecode())
    code += encode(["address"], [applicant.address])
    # The address at which the CREATE2 factory deploys this code, with a salt of zero.
    wallet = to_checksum_address(
        keccak(b"\xff" + bytes.fromhex(CREATE2[2:]) + bytes(32) + keccak(code))[12:]
    )
    if is_deployed:
        deployer.transfer(CREATE2, 0, data=bytes(32) + code)

    async def signed_by(account):
        challenge = await admissions.challenge(wallet)
        signature = signature_of(account, challenge["message"])
        if not is_deployed:
            signature = encode(
                ["address", "bytes", "bytes"], [CREATE2, bytes(32) + code, signature]
            )
            signature += b"\x64\x92" * 16  # the suffix of ERC-6492
        return await admissions.answer(challenge, signature)

    assert (await signed_by(Account.create()))["code"] == "bad-signature"
    application = await signed_by(applicant)
    assert application["state"] == "pending"
    assert (await admissions.approve(application, investorId=INVESTOR_ID))["state"] == "approved"


async def test_approve__contract_that_is_no_wallet__needs_the_option(admissions, applicant):
    application = await admissions.apply(applicant)
    networks.active_provider.make_request("anvil_setCode", [applicant.address, "0x5f5ffd"])

    refusal = await admissions.approve(application, investorId=INVESTOR_ID)
    approval = await admissions.approve(application, investorId=INVESTOR_ID, allowContract=True)

    assert "--allow-contract" in refusal["detail"]
    assert approval["state"] == "approved"


async def test_apply__precompile_that_echoes__is_refused(admissions):
    """The precompile at address 4 returns its input, which can look like a valid answer."""
    challenge = await admissions.challenge(f"{4:#042x}")
    wrapped = encode(["address", "bytes", "bytes"], [CREATE2, b"", b""]) + b"\x64\x92" * 16

    assert (await admissions.answer(challenge, wrapped))["code"] == "bad-signature"


@pytest.mark.parametrize("token", ["", "Bearer wrong"])
async def test_decide__without_the_token__is_refused(admissions, applicant, token):
    code = (await admissions.apply(applicant))["code"]
    admissions.http.headers["Authorization"] = token

    assert (await admissions.approve({"code": code}))["status"] == 401
    assert (await admissions.http.post(f"/v1/applications/{code}/rejection")).status_code == 401
    assert (await admissions.http.get(f"/v1/applications/{code}")).status_code == 401
    assert (await admissions.http.get("/v1/applications")).status_code == 401


async def test_approve__after_a_rejection__is_refused(admissions, applicant):
    application = await admissions.apply(applicant)
    await admissions.http.post(f"/v1/applications/{application['code']}/rejection")

    assert "already rejected" in (await admissions.approve(application))["detail"]


async def test_approve__renewal__keeps_the_investor(admissions, marketplace, identity):
    before = identity.attestationOf(marketplace.holder)
    application = await admissions.apply(key_of(marketplace.holder))
    (listed,) = (await admissions.http.get("/v1/applications?state=pending")).json()
    assert listed["investorId"] == before.investorId.to_0x_hex()
    assert not listed["isRevoked"]
    as_another_investor = await admissions.approve(application, investorId=INVESTOR_ID)
    assert "belongs to investor" in as_another_investor["detail"]

    await admissions.admit(key_of(marketplace.holder), investorId=None, days=1_000)

    after = identity.attestationOf(marketplace.holder)
    assert after.investorId == before.investorId
    assert after.expiresAt > before.expiresAt


async def test_approve__second_wallet__needs_the_providers_decision(
    admissions, applicant, identity
):
    first = await admissions.apply(applicant)
    second = await admissions.apply(other := Account.create())
    await admissions.approve(first, investorId=INVESTOR_ID)

    # A second wallet is refused, both before and after the first admission is on chain.
    assert "--add-wallet" in (await admissions.approve(second, investorId=INVESTOR_ID))["detail"]
    await admissions.send_and_get_status(first)
    assert "--add-wallet" in (await admissions.approve(second, investorId=INVESTOR_ID))["detail"]

    await admissions.admit(other, investorId=INVESTOR_ID, addWallet=True)

    assert identity.walletsOf(INVESTOR_ID) == [applicant.address, other.address]


@pytest.mark.parametrize("revokes_investor", [True, False])
async def test_approve__revoked__needs_the_providers_decision(
    open_admissions, applicant, identity, compliance, revokes_investor
):
    admissions = await open_admissions(admit_all=True)
    await admissions.send_and_get_status(await admissions.apply(applicant))
    investor_id = identity.attestationOf(applicant.address).investorId
    if revokes_investor:
        identity.revokeInvestor(investor_id, sender=compliance)
    else:
        identity.revokeWallet(applicant.address, sender=compliance)

    # Even with `admit_all`, a revoked wallet gets nothing until it is reinstated.
    application = await admissions.apply(applicant)
    viewed = (await admissions.http.get(f"/v1/applications/{application['code']}")).json()
    assert viewed["wallet"] == applicant.address
    assert viewed["isRevoked"] is True
    assert "--reinstate" in (await admissions.approve(application, investorId=None))["detail"]
    loan_wallet = await admissions.apply(applicant, "loan-wallet", clusterId=1)
    assert "cannot borrow" in loan_wallet["detail"]
    chain.mine()
    await admissions.admit(applicant, investorId=None, reinstate=True)

    assert identity.canReceive(applicant.address)


async def test_send__revoked_after_the_approval__admits_nobody(
    admissions, applicant, identity, compliance
):
    application = await admissions.apply(applicant)
    await admissions.approve(application, investorId=INVESTOR_ID)
    identity.revokeInvestor(INVESTOR_ID, sender=compliance)

    failed = await admissions.send_and_get_status(application)

    assert failed["state"] == "failed"
    assert "not newer" in failed["reason"]
    assert not identity.canReceive(applicant.address)


async def test_send__restarted_at_each_step__admits_once(
    open_admissions, applicant, identity, kyc_provider
):
    admissions = await open_admissions()
    nonce = kyc_provider.nonce
    application = await admissions.apply(applicant)
    await admissions.approve(application)
    for _ in range(2):
        await admissions.service.close()
        admissions = await open_admissions()
        await admissions.service.send_approved()

    assert (await admissions.send_and_get_status(application))["state"] == "done"
    assert identity.canReceive(applicant.address)
    assert kyc_provider.nonce == nonce + 1


async def test_apply__loan_wallet__copies_the_owners_admission(
    admissions, marketplace, identity, compliance
):
    """The other holder is revoked after applying, so there is no admission to copy."""
    loans = marketplace.scenario.system.share_loans
    application = await admissions.apply(key_of(marketplace.holder), "loan-wallet", clusterId=1)
    late = await admissions.apply(key_of(marketplace.other_holder), "loan-wallet", clusterId=1)
    identity.revokeWallet(marketplace.other_holder, sender=compliance)

    assert (await admissions.send_and_get_status(application))["state"] == "done"
    own = identity.attestationOf(marketplace.holder)
    copy = identity.attestationOf(loans.walletOf(1, marketplace.holder))
    assert copy.investorId == own.investorId
    assert copy.expiresAt == own.expiresAt
    assert (await admissions.send_and_get_status(late))["state"] == "failed"
    assert not identity.canReceive(loans.walletOf(1, marketplace.other_holder))
    repeated = await admissions.apply(key_of(marketplace.holder), "loan-wallet", clusterId=1)
    assert "already admitted" in repeated["detail"]


async def test_apply__loan_wallet_of_a_crowded_investor__is_refused(
    admissions, marketplace, monkeypatch
):
    """The holder's own wallet and its first loan wallet reach the limit."""
    monkeypatch.setattr(decisions, "_MAX_WALLETS", 2)
    await admissions.apply(key_of(marketplace.holder), "loan-wallet", clusterId=1)
    other_id, _ = marketplace.scenario.live_cluster([marketplace.holder], [SHARE])

    refused = await admissions.apply(key_of(marketplace.holder), "loan-wallet", clusterId=other_id)

    assert "you already have 2 wallets" in refused["detail"]


@pytest.mark.parametrize("limit", ["day_applications", "ip_applications"])
async def test_apply__too_many__is_refused_until_tomorrow(open_admissions, applicant, limit):
    admissions = await open_admissions(**{limit: 1})
    await admissions.apply(Account.create())

    assert "too many applications" in (await admissions.apply(applicant))["detail"]
    admissions.clock.advance_ms(DAY_MS + 1_000)
    assert (await admissions.apply(applicant))["state"] == "pending"


async def test_faucet__made_a_minter__pays_up_to_the_daily_limit(
    open_admissions, marketplace, applicant, deployer, kyc_provider
):
    """Each applicant gets $10,000, so the daily limit allows two."""
    command = Terminal(marketplace.folder).ok
    output = await asyncio.to_thread(command, f"dev minter {kyc_provider.address}", deployer)
    assert "can mint test dollars" in output
    admissions = await open_admissions(faucet_day_usd=25_000)

    await admissions.send_and_get_status(await admissions.apply(applicant, "dollars"))
    assert "already got" in (await admissions.apply(applicant, "dollars"))["detail"]
    await admissions.send_and_get_status(await admissions.apply(Account.create(), "dollars"))

    assert "used up" in (await admissions.apply(Account.create(), "dollars"))["detail"]
    assert marketplace.stablecoin.balanceOf(applicant.address) == 10_000 * USD
    assert chain.get_balance(applicant.address) > 0
    default_allowance = 10**9 * USD
    assert marketplace.stablecoin.minterAllowance(kyc_provider) == default_allowance - 20_000 * USD


async def test_failures__missing_right_is_granted__ends_at_once(
    open_admissions, marketplace, deployer, kyc_provider
):
    service = (await open_admissions(faucet_day_usd=25_000)).service
    assert "dev minter" in (await service.failures())["faucet"]

    command = Terminal(marketplace.folder).ok
    await asyncio.to_thread(command, f"dev minter {kyc_provider.address}", deployer)

    assert "faucet" not in await service.failures()


@pytest.mark.parametrize("gift", [{"admit_all": True}, {"faucet_day_usd": 1}])
async def test_start__gifts_with_real_money__is_refused(open_admissions, marketplace, gift):
    deployment = marketplace.record.deployment
    contracts = {name: one for name, one in deployment.contracts.items() if name != "TestUsd"}

    with pytest.raises(ConfigurationError, match="work only with test money"):
        await open_admissions(replace(deployment, contracts=contracts), **gift)


async def test_gas__restarted__pays_once_and_keeps_the_budget(open_admissions, applicant):
    """After the restart, the daily budget is 1.25 gifts: enough for one, but not for two."""
    admissions = await open_admissions(faucet_day_gwei=10**9)
    application = await admissions.apply(applicant, "gas")
    (gift,) = await admissions.service.store.find(kind="gas")
    await admissions.service.send_approved()
    await admissions.service.close()
    admissions = await open_admissions(faucet_day_gwei=gift.gwei * 5 // 4)

    assert (await admissions.send_and_get_status(application))["state"] == "done"
    assert chain.get_balance(applicant.address) == gift.wei
    assert "has enough" in (await admissions.apply(applicant, "gas"))["detail"]

    # The first gift still counts, so another applicant must wait a day.
    assert "used up" in (await admissions.apply(Account.create(), "gas"))["detail"]
    admissions.clock.advance_ms(DAY_MS + 1_000)
    assert (await admissions.apply(Account.create(), "gas"))["state"] == "approved"


async def test_gas__providers_balance_is_low__refuses_the_gift_but_still_admits(
    open_admissions, applicant, kyc_provider
):
    admissions = await open_admissions(faucet_day_gwei=10**9)
    application = await admissions.apply(applicant, "gas")
    (gift,) = await admissions.service.store.find(kind="gas")
    chain.set_balance(kyc_provider.address, 3 * gift.wei)

    assert "no test ETH to spare" in (await admissions.send_and_get_status(application))["reason"]
    await admissions.admit(applicant)  # asserts that the admission is done


@pytest.mark.parametrize("code", ["0x5f5ffd", "0xfe"], ids=["reverts", "burns all gas"])
async def test_gas__wallet_refuses_coins__does_not_block_the_queue(
    open_admissions, applicant, code
):
    admissions = await open_admissions(faucet_day_gwei=10**9)
    application = await admissions.apply(applicant, "gas")
    networks.active_provider.make_request("anvil_setCode", [applicant.address, code])

    assert "does not accept" in (await admissions.send_and_get_status(application))["reason"]


@pytest.mark.parametrize("code", ["0x", "0x00"], ids=["a key", "a smart wallet"])
async def test_gas__node_fails__is_paid_later(open_admissions, applicant, monkeypatch, code):
    admissions = await open_admissions(faucet_day_gwei=10**9)
    application = await admissions.apply(applicant, "gas")
    networks.active_provider.make_request("anvil_setCode", [applicant.address, code])

    async def refuse(*_):
        raise NodeRefused("eth_estimateGas", -32000, "missing trie node")

    with monkeypatch.context() as failing:
        failing.setattr(ChainClient, "estimate", refuse)
        with pytest.raises(NodeRefused):
            await admissions.service.send_approved()

    assert (await admissions.send_and_get_status(application))["state"] == "done"


@pytest.mark.parametrize("chain_id", [8453, 7_777_777])
async def test_start__gas_faucet_on_base_or_an_unknown_chain__is_refused(
    open_admissions, marketplace, chain_id
):
    with pytest.raises(ConfigurationError, match="needs a test network"):
        await open_admissions(
            replace(marketplace.record.deployment, chain_id=chain_id), faucet_day_gwei=1
        )
