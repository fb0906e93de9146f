"""The client refuses a mistyped address before it asks the chain."""

import pytest

from rackstream.client.voucher_channel import Terms
from rackstream.client.wallet import Wallet
from rackstream.domain.errors import MistypedAddress
from rackstream.domain.signing.signatures import Signer

RIGHT = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed"
MISTYPED = RIGHT.replace("6053", "6035")


async def test_wallet__mistyped_address__is_refused(tmp_path):
    wallet = Wallet(None, Signer(bytes(31) + b"\x01"), Terms(1, RIGHT, RIGHT, RIGHT))

    for call in (
        wallet.deposit(amount_usd6=1, payer=MISTYPED),
        wallet.authorise(MISTYPED, limit_usd6=1, expires_at=1),
        wallet.sign_session(MISTYPED, limit_usd6=1, expires_at=1, deadline=1),
        wallet.revoke(MISTYPED),
    ):
        with pytest.raises(MistypedAddress):
            await call
    with pytest.raises(MistypedAddress):
        Terms.from_record(tmp_path, chain_id=1, gateway=MISTYPED)
