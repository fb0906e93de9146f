"""Applies for KYC admission or test dollars through a platform's admission service."""

import asyncio
from typing import Any, Final, Literal
from urllib.parse import urlsplit

import httpx

from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.chain.platform import Platform
from rackstream.chain.roles import KYC_PROVIDER_ROLE
from rackstream.chain.signer import AccountSigner, KeySigner
from rackstream.domain.errors import (
    ConfigurationError,
    Conflict,
    Malformed,
    PeerUnavailable,
    reason_of,
)
from rackstream.domain.redaction import host_of
from rackstream.domain.signing.codec import parse_json, parse_object, to_hex
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address
from rackstream.kit.cli.connection import Connection
from rackstream.own.platform.joining import directory_of
from rackstream.own.platform.reader import members_of
from rackstream.own.shares.contract import InvestorClass

_TIMEOUT_SECONDS: Final = 30
_MAX_ANSWER_BYTES: Final = 65_536
_POLLS: Final = 90
_POLL_SECONDS: Final = 2


async def find_page(platform: Platform, connection: Connection) -> str | None:
    """Return the page for applications that the profile names, or that the platform publishes."""
    if connection.apply_url:
        return connection.apply_url
    pages = await directory_of(platform, connection).current("admissions")
    return pages[0].url if pages else None


async def ask_provider(platform: Platform, wallet: Address) -> str:
    """Tell an applicant who has no page to apply on how a KYC provider admits the wallet."""
    details = "--reference REFERENCE --salt SALT --country COUNTRY --class CLASS"
    if known := await platform.identity.attestation_of(wallet):
        details = (
            f"--investor-id {to_hex(known.investor_id)} --country {known.country}"
            f" --class {InvestorClass(known.investor_class).name.lower()} --renew"
        )
    providers = " or ".join(await members_of(platform, KYC_PROVIDER_ROLE)) or "none is appointed"
    return (
        "No application was sent, because no page for applications is known. If the platform has"
        " one, add it to your profile with --apply-url. Otherwise ask a KYC provider"
        f" ({providers}) to run `rackstream investor admit --wallet {wallet} {details}`"
    )


async def apply(
    page_url: str, signer: AccountSigner, kind: Literal["admission", "dollars"]
) -> dict[str, Any]:
    """Send an application. If it is approved at once, wait for its transaction. Returns its `code`,
    `state` and `checkUrl`. Raises Conflict if the service refuses, or PeerUnavailable."""
    from eth_account.messages import encode_defunct

    if not isinstance(signer, KeySigner):
        raise ConfigurationError(
            f"this account has no local key to sign in with: apply at {page_url}"
        )
    scheme, host, *_ = urlsplit(page_url)
    origin = f"{scheme}://{host}"
    async with AsyncLimitedClient(max_bytes=_MAX_ANSWER_BYTES, timeout=_TIMEOUT_SECONDS) as http:

        async def ask(step: str, **body: object) -> dict[str, Any]:
            try:
                response = await http.post(f"{origin}/admission/{step}", json=body)
                answer = dict(parse_object(parse_json(response.content, "answer"), "answer"))
            except (httpx.HTTPError, Malformed) as error:
                failure = PeerUnavailable(host_of(origin), reason_of(error))
                failure.reword(
                    f"no usable answer from the platform at {host_of(origin)}: {reason_of(error)}"
                )
                raise failure from error
            if not response.is_success or answer.get("state") == "failed":
                raise Conflict(
                    f"{host} refused the application:"
                    f" {answer.get('detail') or answer.get('reason')}"
                )
            return answer

        challenge = await ask("challenge", kind=kind, wallet=signer.address, origin=origin)
        # The server chooses the text to sign, so check that it is not a sign-in for another site.
        text = str(challenge.get("message"))
        expected = f"{host} wants you to sign in"
        if not text.removeprefix(f"{scheme}://").startswith(expected):
            raise Malformed("the message to sign", text, f"a sign-in for {host}")
        signature = to_hex(Signer(signer.key).sign_message(encode_defunct(text=text)))
        application = await ask("application", nonce=challenge.get("nonce"), signature=signature)
        for _ in range(_POLLS):
            if application.get("state") != "approved":
                break
            await asyncio.sleep(_POLL_SECONDS)
            application = await ask("status", code=application.get("code"))
    return application
