"""Vouchers that a contract account validates by ERC-1271. The package only reads them."""

from rackstream.domain.payments.vouchers import _BY_CONTRACT, _VOUCHER_FIELDS, _packed
from rackstream.domain.signing.eip712 import TypedMessage


def account_voucher_message(domain, payer, gateway, cumulative_usd6):
    return TypedMessage(
        domain, "AccountVoucher", _VOUCHER_FIELDS, (payer, gateway, cumulative_usd6)
    )


def pack_account_voucher(payer, cumulative_usd6, signature, allocation):
    signed = len(signature).to_bytes(2) + signature
    return _packed(payer, cumulative_usd6, signed, allocation, _BY_CONTRACT)
