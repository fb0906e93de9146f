"""Applies for KYC admission or test dollars through a platform's admission service."""

from __future__ import annotations

import asyncio
from typing import Any, Final, Literal
from urllib.parse import urlsplit

import httpx

from rackstream.chain.signer import AccountSigner, KeySigner
from rackstream.domain.signing.codec import parse_json, parse_object, to_hex
from rackstream.errors import ConfigurationError, Conflict, Malformed, PeerUnavailable, reason_of
from rackstream.limited_http import AsyncLimitedClient
from rackstream.redaction import host_of

_TIMEOUT_SECONDS: Final = 30
_MAX_ANSWER_BYTES: Final = 65_536
_POLLS: Final = 90
_POLL_SECONDS: Final = 2


async def apply(
    page_url: str, signer: AccountSigner, kind: Literal["admission", "dollars"]
) -> dict[str, Any]:
    """Send an application. If it is approved at once, wait for its transaction. Returns its `code`,
    `state` and `checkUrl`. Raises Conflict if the service refuses, or PeerUnavailable."""
    from eth_account import Account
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
        signature = to_hex(Account.sign_message(encode_defunct(text=text), signer.key).signature)
        application = await ask("application", nonce=challenge.get("nonce"), signature=signature)
        for _ in range(_POLLS):
            if application.get("state") != "approved":
                break
            await asyncio.sleep(_POLL_SECONDS)
            application = await ask("status", code=application.get("code"))
    return application
