"""Routes for the local chain's built-in test account, test dollars, and investor admission.

These routes sign with keys of the public test mnemonic. They exist only on the local chain, and
answer only requests from this server's own pages.
"""

import asyncio
from dataclasses import dataclass, field
from functools import cache
from ipaddress import ip_address
from typing import Annotated, Final

from fastapi import APIRouter, Body, Depends, Request, Response

from rackstream.base.keys import well_known_key
from rackstream.chain.abi import record_of
from rackstream.chain.deployments import Deployment
from rackstream.chain.plan import Step
from rackstream.chain.sending.plans import send_plan
from rackstream.chain.signer import KeySigner
from rackstream.chain.views import Attestation
from rackstream.domain.errors import NotAuthorised
from rackstream.domain.formatting import dollars
from rackstream.domain.signing.codec import parse_address, to_hex
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import LOCAL_CHAIN_ID, UINT32_MAX, YEAR_SECONDS, Address
from rackstream.invest.share_loans.plans.borrower_plans import wallet_attestation
from rackstream.invest.share_loans.plans.context import ShareLoanContext
from rackstream.kit.web.site import site_of
from rackstream.kit.web.wallet import WalletRoute, wallet_answer
from rackstream.own.platform.plans import TEST_DOLLARS_USD6, mint
from rackstream.own.shares.contract import TEST_COUNTRY, InvestorClass, investor_id_of
from rackstream.own.shares.plans import admit
from rackstream.own.shares.reader import new_attestation

_DEPLOYER = 0
_KYC_PROVIDER = 4
_VISITOR = 99
"""Indexes of accounts in the test mnemonic. In `rackstream up`, account 0 is the deployer and
account 4 is the KYC provider."""

_GAS_WEI: Final = 10**20
_ADMITTED_SECONDS: Final = YEAR_SECONDS

_Wallet = Annotated[str, Body(embed=True)]


@dataclass(frozen=True)
class TrialAccount:
    """A lock around the test accounts' transactions, so that no two get the same nonce."""

    turn: asyncio.Lock = field(default_factory=asyncio.Lock)


def has_trial_account(deployment: Deployment) -> bool:
    return deployment.chain_id == LOCAL_CHAIN_ID and deployment.is_test_money


def _require_own_page(request: Request) -> None:
    """Refuse a POST whose `Origin` is not this server. The host must also be localhost or an IP
    address. Otherwise another site could point its own name at this machine (DNS rebinding)."""
    host = request.url.hostname or ""
    is_own = request.headers.get("origin") == f"{request.url.scheme}://{request.url.netloc}"
    if not (is_own and (host.rpartition(".")[2] == "localhost" or _is_ip_address(host))):
        raise NotAuthorised(
            "Only this server’s own pages can use the test account. Open them at localhost or at an"
            " IP address."
        )


def _is_ip_address(host: str) -> bool:
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


router: Final = APIRouter(
    prefix="/test-account",
    route_class=WalletRoute,
    dependencies=[Depends(_require_own_page)],
    include_in_schema=False,
)


@router.post("/address")
async def post_address() -> Response:
    return wallet_answer(address=_signer(_VISITOR).address)


@router.post("/send")
async def post_send(
    request: Request,
    to: Annotated[str, Body()],
    data: Annotated[str, Body(pattern="^0x([0-9a-f]{2})*$", max_length=16_384)],
) -> Response:
    """Sign and send a transaction, as a browser wallet would."""
    site = site_of(request)
    visitor = _signer(_VISITOR)
    step = Step(parse_address(to, "to"), bytes.fromhex(data[2:]), "")
    async with site.get(TrialAccount).turn:
        await _give_gas(request, visitor.address)
        receipt = await visitor.send(site.platform.client, step)
    return wallet_answer(hash=to_hex(receipt.tx_hash))


@router.post("/dollars")
async def post_dollars(request: Request, address: _Wallet) -> Response:
    """Send test dollars, and ETH for gas, to any wallet."""
    site = site_of(request)
    wallet = parse_address(address, "address")
    deployer = _signer(_DEPLOYER)
    async with site.get(TrialAccount).turn:
        await _give_gas(request, wallet)
        plan = await mint(site.platform, deployer.address, wallet, TEST_DOLLARS_USD6)
        await send_plan(site.platform, plan, deployer)
    return wallet_answer(text=f"You got {dollars(TEST_DOLLARS_USD6)} in test dollars.")


@router.post("/admission")
async def post_admission(request: Request, address: _Wallet) -> Response:
    """Admit any wallet as a professional investor, unless it is already admitted."""
    site = site_of(request)
    wallet = parse_address(address, "address")
    platform = site.platform
    provider = _signer(_KYC_PROVIDER)
    async with site.get(TrialAccount).turn:
        if not await platform.identity.can_receive(wallet):
            known = await platform.identity.attestation_of(wallet)
            investor_id = known.investor_id if known else investor_id_of(wallet, "test account")
            attestation = await new_attestation(
                platform,
                wallet,
                investor_id,
                TEST_COUNTRY,
                InvestorClass.PROFESSIONAL,
                _ADMITTED_SECONDS,
            )
            plan = await admit(platform, provider.address, attestation, provider.sign)
            await send_plan(platform, plan, provider)
    return wallet_answer(text="You are admitted as an investor, and can buy shares and lend.")


@router.post("/loan-wallet")
async def post_loan_wallet(
    request: Request, address: _Wallet, cluster: Annotated[int, Body(ge=1, le=UINT32_MAX)]
) -> Response:
    """Admit the wallet that holds an admitted investor's collateral, as a KYC provider would."""
    site = site_of(request)
    borrower = parse_address(address, "address")
    platform = site.platform
    provider = _signer(_KYC_PROVIDER)
    async with site.get(TrialAccount).turn:
        context = await ShareLoanContext.open(platform, borrower)
        _, attestation = await wallet_attestation(context, await context.loan_id(cluster, borrower))
        if attestation is not None:
            record = record_of(Attestation, attestation)
            await send_plan(
                platform, await admit(platform, provider.address, record, provider.sign), provider
            )
    return wallet_answer(text="Your loan wallet is admitted.")


async def _give_gas(request: Request, wallet: Address) -> None:
    client = site_of(request).platform.client
    if await client.balance_of(wallet) < _GAS_WEI // 2:
        await client.request("anvil_setBalance", [wallet, hex(_GAS_WEI)])


@cache
def _signer(index: int) -> KeySigner:
    key = well_known_key(index)
    return KeySigner(Signer(key).address, lambda: key)
