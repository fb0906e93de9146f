from dataclasses import replace

import pytest

from rackstream.domain.errors import BadApiKey
from rackstream.domain.payments.prices import gateway_domain
from rackstream.domain.payments.receipts_token import MAX_TOKEN_SECONDS, ReceiptsToken
from rackstream.domain.signing.signatures import Signer

PAYER, KEY, GATEWAY = (Signer(bytes([number]) * 32) for number in (1, 2, 3))
DOMAIN = gateway_domain(31_337, PAYER.address)
NOW = 1_700_000_000
TOKEN = ReceiptsToken.signed(DOMAIN, KEY, PAYER.address, GATEWAY.address, NOW + 60)


def test_parse__text_of_a_token__returns_it():
    back = ReceiptsToken.parse(TOKEN.text())
    assert back == TOKEN
    assert back.payer == PAYER.address
    assert back.key == KEY.address
    # Neither check raises.
    back.require_current(NOW)
    back.require_signed(DOMAIN, GATEWAY.address)


@pytest.mark.parametrize("size", [65, 130, 2_048])
def test_parse__token_of_a_contract_account__has_its_whole_signature(size):
    token = ReceiptsToken(PAYER.address, PAYER.address, NOW + 60, b"\x07" * size)
    assert ReceiptsToken.parse(token.text()) == token


def test_parse__long_signature_of_a_session_key__is_refused():
    token = ReceiptsToken(PAYER.address, KEY.address, NOW + 60, b"\x07" * 66)
    with pytest.raises(BadApiKey, match="110 bytes in base64url"):
        ReceiptsToken.parse(token.text())


@pytest.mark.parametrize(
    "text", ["", "rr_", "rk_" + TOKEN.text()[3:], TOKEN.text()[:-2], "rr_ä"], ids=range(5)
)
def test_parse__wrong_format__is_refused_without_quoting_it(text):
    with pytest.raises(BadApiKey, match="110 bytes in base64url") as refusal:
        ReceiptsToken.parse(text)

    part_of_the_token = TOKEN.text()[3:20]
    assert part_of_the_token not in str(refusal.value)


def test_require_signed__for_another_gateway__is_refused():
    with pytest.raises(BadApiKey, match="not valid for this gateway"):
        TOKEN.require_signed(DOMAIN, KEY.address)


@pytest.mark.parametrize(
    "changes",
    [{"payer": GATEWAY.address}, {"key": PAYER.address}, {"expires_at": TOKEN.expires_at + 1}],
    ids=str,
)
def test_require_signed__changed_after_signing__is_refused(changes):
    """In particular, a session key cannot pass for its payer."""
    with pytest.raises(BadApiKey, match="not valid for this gateway"):
        replace(TOKEN, **changes).require_signed(DOMAIN, GATEWAY.address)  # type: ignore[arg-type]


@pytest.mark.parametrize("now", [TOKEN.expires_at, TOKEN.expires_at - MAX_TOKEN_SECONDS - 1])
def test_require_current__expired_or_valid_for_too_long__is_refused(now):
    with pytest.raises(BadApiKey, match=r"within the next .*, but its expiry time is .* UTC"):
        TOKEN.require_current(now)
