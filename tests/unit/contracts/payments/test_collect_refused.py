"""Vouchers that are worth nothing, beside good ones, and batches that are refused as a whole."""

from dataclasses import replace
from typing import Any

import pytest
from ape import chain, reverts
from ape.api import AccountAPI
from eth_account.signers.local import LocalAccount

from rackstream.domain.payments.work import NO_MODEL
from tests.support.chain import built
from tests.support.contracts.hostile import WalletVice
from tests.support.contracts.payments import (
    FIRST_CLUSTER,
    SECOND_CLUSTER,
    CollectingGateway,
    Parts,
    ShortReason,
    events,
    key_of,
    pack_voucher,
)
from tests.support.contracts.scenario import USD
from tests.unit.contracts.payments.conftest import INITIAL_BALANCE, KEY_LIMIT

WITH_AND_WITHOUT_SPLIT = pytest.mark.parametrize(
    "parts", [FIRST_CLUSTER, [(FIRST_CLUSTER, 2**56 - 1)]], ids=["plain", "parts"]
)


def forged_one_dollar_voucher(
    collector: CollectingGateway, payer: AccountAPI, key: LocalAccount, fault: str, parts: Parts
) -> bytes:
    """A voucher over a dollar that the hot key has not signed as it stands there."""
    if fault == "stranger":
        return collector.voucher(payer, key_of("stranger"), USD, parts)
    if fault == "other gateway":
        return collector.voucher(payer, key, USD, parts, gateway=payer)
    if fault == "other chain":
        return replace(collector, chain_id=1).voucher(payer, key, USD, parts)
    if fault == "other contract":
        return replace(collector, contract=payer.address).voucher(payer, key, USD, parts)
    if fault == "no signature":
        return pack_voucher(payer, USD, parts, bytes(64) + b"\x1b")
    voucher = collector.voucher(payer, key, cumulative=USD // 2, parts=parts)
    assert fault == "raised"
    return voucher[:21] + USD.to_bytes(7) + voucher[28:]


@WITH_AND_WITHOUT_SPLIT
@pytest.mark.parametrize(
    "fault",
    ["stranger", "other gateway", "other chain", "other contract", "no signature", "raised"],
)
def test_collect__forged_voucher__is_logged_and_the_others_are_collected(
    collector, customer, session_key, fault, parts
):
    receipt = collector.collect(
        collector.voucher(customer, customer, USD),
        forged_one_dollar_voucher(collector, customer, session_key, fault, parts),
        collector.voucher(customer, session_key, cumulative=2 * USD),
    )

    (short,) = events(receipt, collector.payments, "VoucherShort")
    assert short.payer == customer.address
    assert short.gateway == collector.gateway.address
    assert short.reason == ShortReason.UNAUTHORISED
    assert short.cumulativeUsd6 == USD
    assert short.shortUsd6 == USD
    assert collector.balance(customer) == INITIAL_BALANCE - (1 + 2) * USD


@WITH_AND_WITHOUT_SPLIT
def test_collect__session_key_expired__collects_nothing_and_logs_the_shortfall(
    collector, customer, session_key, parts
):
    end = int(chain.pending_timestamp) + 100
    collector.payments.authorise(
        session_key.address, collector.gateway, KEY_LIMIT, end, sender=customer
    )
    chain.pending_timestamp = end - 1
    collector.collect(collector.voucher(customer, session_key, USD, parts))
    chain.pending_timestamp = end
    receipt = collector.collect(
        collector.voucher(customer, session_key, cumulative=3 * USD, parts=parts)
    )

    assert events(receipt, collector.payments, "VoucherShort") == [
        collector.payments.VoucherShort(
            collector.gateway,
            customer,
            session_key.address,
            ShortReason.EXPIRED,
            cumulativeUsd6=3 * USD,
            shortUsd6=2 * USD,
        )
    ]
    assert collector.collected(customer, session_key) == USD


@WITH_AND_WITHOUT_SPLIT
def test_collect__over_the_limit__is_collected_up_to_it(collector, customer, session_key, parts):
    receipt = collector.collect(
        collector.voucher(customer, session_key, cumulative=KEY_LIMIT + USD, parts=parts)
    )
    assert events(receipt, collector.payments, "VoucherShort") == [
        collector.payments.VoucherShort(
            collector.gateway,
            customer,
            session_key.address,
            ShortReason.OVER_LIMIT,
            cumulativeUsd6=KEY_LIMIT + USD,
            shortUsd6=USD,
        )
    ]
    assert collector.collected(customer, session_key) == KEY_LIMIT


@WITH_AND_WITHOUT_SPLIT
def test_collect__payer_without_a_balance__is_logged_and_the_others_are_collected(
    collector, customer, relayer, parts
):
    receipt = collector.collect(
        collector.voucher(relayer, relayer, USD, parts),
        collector.voucher(customer, customer, USD, parts),
    )

    (short,) = events(receipt, collector.payments, "VoucherShort")
    assert short.payer == relayer.address
    assert short.reason == ShortReason.INSUFFICIENT
    assert short.shortUsd6 == USD
    assert collector.balance(customer) == INITIAL_BALANCE - USD
    assert collector.collected(relayer, relayer) == 0


@pytest.mark.parametrize(
    "vice",
    sorted(
        set(WalletVice) - {WalletVice.NONE, WalletVice.CALLS_BACK, WalletVice.ANSWERS_AT_LENGTH}
    ),
)
def test_collect__faulty_contract_wallet__other_vouchers_are_collected(
    collector, customer, session_key, wallet, vice
):
    wallet.setVice(vice, sender=customer)
    receipt = collector.collect(
        _contract_voucher(collector, wallet, USD),
        collector.voucher(customer, session_key, USD),
        gas_limit=1_000_000,
    )

    (short,) = events(receipt, collector.payments, "VoucherShort")
    assert short.payer == wallet.address
    assert short.reason == ShortReason.UNAUTHORISED
    assert collector.balance(wallet) == INITIAL_BALANCE
    assert collector.collected(customer, session_key) == USD
    assert receipt.gas_used < 400_000  # The wallet gets only 100,000 of the million.


def test_collect__wallet_approves_with_an_overlong_answer__pays_at_bounded_gas(
    collector, customer, session_key, wallet
):
    wallet.setVice(WalletVice.ANSWERS_AT_LENGTH, sender=customer)
    receipt = collector.collect(
        _contract_voucher(collector, wallet, USD),
        collector.voucher(customer, session_key, USD),
        gas_limit=1_000_000,
    )

    assert events(receipt, collector.payments, "VoucherShort") == []
    assert collector.balance(wallet) == INITIAL_BALANCE - USD
    assert collector.collected(customer, session_key) == USD
    assert receipt.gas_used < 400_000  # The wallet gets only 100,000 of the million.


def test_collect__contract_wallet_reenters__nothing_changes(collector, customer, wallet):
    data = collector.payments.requestWithdrawal.encode_input(USD)
    wallet.callBack(collector.payments, data, sender=customer)
    wallet.setVice(WalletVice.CALLS_BACK, sender=customer)
    collector.collect(_contract_voucher(collector, wallet, USD))
    assert collector.collected(wallet, wallet) == 0
    assert collector.payments.account(wallet).requestedUsd6 == 0


def test_collect__split_of_a_contract_wallet__must_start_at_the_collected_amount(
    collector, wallet, customer
):
    """The first batch collects $3, so the split's `before` must be $3."""
    collector.collect(
        _contract_voucher(collector, wallet, 3 * USD), _contract_voucher(collector, wallet, 2 * USD)
    )
    parts = [(FIRST_CLUSTER, USD), (SECOND_CLUSTER, USD)]
    receipt = collector.collect(
        _contract_voucher(collector, wallet, 4 * USD, parts, before=2 * USD)
    )
    (short,) = events(receipt, collector.payments, "VoucherShort")
    assert short.key == wallet.address
    assert short.reason == ShortReason.OUT_OF_STEP

    collector.collect(_contract_voucher(collector, wallet, 4 * USD, parts, before=3 * USD))
    assert collector.collected(wallet, wallet) == 4 * USD
    assert collector.balance(wallet) == INITIAL_BALANCE - 4 * USD


def test_collect__session_key_also_owns_the_wallet__one_signature_cannot_pay_twice(
    collector, customer, deployer
):
    owner = key_of("owner")
    wallet = deployer.deploy(built.ERC1271Wallet, owner.address)
    collector.payments.depositFor(wallet, INITIAL_BALANCE, sender=customer)
    collector.authorise_signed(collector.session(wallet, owner, limit=KEY_LIMIT), owner, customer)
    signature = collector.sign(
        owner, "Voucher", payer=wallet, gateway=collector.gateway, cumulativeUsd6=3 * USD
    )
    as_session_key = pack_voucher(wallet, 3 * USD, FIRST_CLUSTER, signature)
    reused_as_wallet = pack_voucher(wallet, 3 * USD, FIRST_CLUSTER, signature, by_contract=True)
    signed_as_wallet = collector.voucher(wallet, owner, USD, by_contract=True)

    receipt = collector.collect(as_session_key, reused_as_wallet, signed_as_wallet)

    (short,) = events(receipt, collector.payments, "VoucherShort")
    assert short.payer == wallet.address
    assert short.reason == ShortReason.UNAUTHORISED
    assert short.shortUsd6 == 3 * USD
    assert collector.collected(wallet, owner) == 3 * USD
    assert collector.collected(wallet, wallet) == USD


def test_collect__contract_and_key_vouchers_in_one_batch__collects_all(
    collector, customer, session_key, wallet
):
    collector.collect(
        collector.voucher(customer, session_key, USD),
        _contract_voucher(collector, wallet, USD),
        collector.voucher(customer, customer, USD),
        _contract_voucher(collector, wallet, 2 * USD),
        collector.voucher(
            customer, session_key, cumulative=2 * USD, parts=[(SECOND_CLUSTER, USD)], before=USD
        ),
    )
    assert collector.balance(wallet) == INITIAL_BALANCE - 2 * USD
    assert collector.balance(customer) == INITIAL_BALANCE - (2 + 1) * USD


def test_collect__account_without_code_as_a_contract__is_unauthorised(collector, customer):
    receipt = collector.collect(_contract_voucher(collector, customer, USD))
    (short,) = events(receipt, collector.payments, "VoucherShort")
    assert short.reason == ShortReason.UNAUTHORISED
    assert int(short.key, 16) == 0


def test_collect__too_little_gas_for_a_contract__is_refused_as_a_whole(collector, wallet):
    with reverts(collector.payments.InferencePayments_TooLittleGas):
        collector.collect(_contract_voucher(collector, wallet, USD), gas_limit=130_000)


@pytest.mark.parametrize("missing_bytes", [1, 8, 40, 92])
@pytest.mark.parametrize("parts", [FIRST_CLUSTER, [(FIRST_CLUSTER, USD)]], ids=["plain", "parts"])
def test_collect__cut_short__is_refused_as_a_whole(
    collector, customer, session_key, missing_bytes, parts
):
    """A plain voucher has 93 bytes, so at least one byte of the second voucher is left."""
    first = collector.voucher(customer, session_key, USD, parts)
    second = collector.voucher(customer, session_key, cumulative=2 * USD, parts=parts)

    with reverts(collector.payments.InferencePayments_Malformed):
        collector.collect(first, second[:-missing_bytes])


def test_collect__contracts_signature_beyond_the_end__is_refused_as_a_whole(collector, wallet):
    voucher = bytearray(_contract_voucher(collector, wallet, USD))
    signature_length_field = slice(28, 30)
    voucher[signature_length_field] = (5_000).to_bytes(2)

    with reverts(collector.payments.InferencePayments_Malformed):
        collector.collect(bytes(voucher))


@pytest.mark.parametrize("place", [2, 3])
def test_collect__cluster_index_out_of_range__is_refused_as_a_whole(
    collector, customer, session_key, place
):
    with reverts(
        collector.payments.InferencePayments_NoSuchPlace, place=place, count=len(collector.clusters)
    ):
        collector.collect(collector.voucher(customer, session_key, USD, parts=place))


@pytest.mark.parametrize("place", [2, 3])
def test_collect__cluster_index_in_a_split_out_of_range__is_refused_as_a_whole(
    collector, customer, session_key, place
):
    parts: Parts = [(FIRST_CLUSTER, 1), (place, USD)]
    with reverts(
        collector.payments.InferencePayments_NoSuchPlace, place=place, count=len(collector.clusters)
    ):
        collector.collect(collector.voucher(customer, session_key, USD, parts))


def test_collect__clusters_not_ascending__is_refused_as_a_whole(collector, customer, session_key):
    first, second = collector.clusters
    for clusters in ((second, first), (first, first)):
        with reverts(
            collector.payments.InferencePayments_NotAscending,
            previous=(clusters[0], NO_MODEL),
            work=(clusters[1], NO_MODEL),
        ):
            replace(collector, clusters=clusters).collect(
                collector.voucher(customer, session_key, USD)
            )


def test_collect__cluster_id_zero__is_refused(collector, customer, session_key):
    with reverts(collector.payments.InferencePayments_NotEarning, clusterId=0):
        replace(collector, clusters=(0,)).collect(collector.voucher(customer, session_key, USD))


def test_collect__without_a_root__is_refused_as_a_whole(collector, customer, session_key):
    with reverts(collector.payments.InferencePayments_ZeroRoot):
        collector.collect(collector.voucher(customer, session_key, USD), root=bytes(32))


def test_collect__unknown_cluster__is_refused_as_a_whole(collector, customer, session_key):
    cluster_id = 4_000
    with reverts(collector.payments.InferencePayments_NotEarning, clusterId=cluster_id):
        replace(collector, clusters=(cluster_id,)).collect(
            collector.voucher(customer, session_key, USD)
        )
    assert collector.collected(customer, session_key) == 0


def test_collect__proposed_cluster__is_refused_as_a_whole(
    collector, customer, session_key, scenario
):
    cluster_id = scenario.register_cluster()
    with reverts(collector.payments.InferencePayments_NotEarning, clusterId=cluster_id):
        replace(collector, clusters=(cluster_id,)).collect(
            collector.voucher(customer, session_key, USD)
        )
    assert collector.collected(customer, session_key) == 0


def _contract_voucher(
    collector: CollectingGateway, wallet: Any, cumulative: int, parts: Parts = 0, before: int = 0
) -> bytes:
    return pack_voucher(wallet, cumulative, parts, b"any", by_contract=True, before=before)
