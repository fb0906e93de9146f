"""Vouchers that are worth nothing, beside good ones, and batches that are refused as a whole."""

from __future__ import annotations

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


def forged(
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
    voucher = collector.voucher(payer, key, USD // 2, parts)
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
        forged(collector, customer, session_key, fault, parts),
        collector.voucher(customer, session_key, 2 * USD),
    )
    (short,) = events(receipt, collector.payments, "VoucherShort")
    assert short.payer == customer.address
    assert short.gateway == collector.gateway.address
    assert short.reason == ShortReason.UNAUTHORISED
    assert short.cumulativeUsd6 == USD
    assert short.shortUsd6 == USD
    assert collector.balance(customer) == INITIAL_BALANCE - 3 * USD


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
    receipt = collector.collect(collector.voucher(customer, session_key, 3 * USD, parts))
    assert events(receipt, collector.payments, "VoucherShort") == [
        collector.payments.VoucherShort(
            collector.gateway, customer, session_key.address, ShortReason.EXPIRED, 3 * USD, 2 * USD
        )
    ]
    assert collector.collected(customer, session_key) == USD


@WITH_AND_WITHOUT_SPLIT
def test_collect__over_the_limit__is_collected_up_to_it(collector, customer, session_key, parts):
    receipt = collector.collect(collector.voucher(customer, session_key, KEY_LIMIT + USD, parts))
    assert events(receipt, collector.payments, "VoucherShort") == [
        collector.payments.VoucherShort(
            collector.gateway,
            customer,
            session_key.address,
            ShortReason.OVER_LIMIT,
            KEY_LIMIT + USD,
            USD,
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


@pytest.mark.parametrize("vice", sorted(set(WalletVice) - {WalletVice.NONE, WalletVice.CALLS_BACK}))
def test_collect__faulty_contract_wallet__other_vouchers_are_collected(
    collector, customer, session_key, wallet, vice
):
    wallet.setVice(vice, sender=customer)
    receipt = collector.collect(
        _contract_voucher(collector, wallet, USD),
        collector.voucher(customer, session_key, USD),
        gas_limit=1_000_000,
    )
    shorts = [
        (each.payer, each.reason) for each in events(receipt, collector.payments, "VoucherShort")
    ]
    # An overlong answer is valid, because only its first word is read.
    is_good = vice is WalletVice.ANSWERS_AT_LENGTH
    assert shorts == ([] if is_good else [(wallet.address, ShortReason.UNAUTHORISED)])
    assert collector.balance(wallet) == INITIAL_BALANCE - (USD if is_good else 0)
    assert collector.collected(customer, session_key) == USD
    assert receipt.gas_used < 400_000


def test_collect__contract_wallet_reenters__nothing_changes(collector, customer, wallet):
    data = collector.payments.requestWithdrawal.encode_input(USD)
    wallet.callBack(collector.payments, data, sender=customer)
    wallet.setVice(WalletVice.CALLS_BACK, sender=customer)
    collector.collect(_contract_voucher(collector, wallet, USD))
    assert collector.collected(wallet, wallet) == 0
    assert collector.payments.account(wallet).requestedUsd6 == 0


def test_collect__contract_that_signed__pays(collector, wallet, customer):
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
    owned = deployer.deploy(built.ERC1271Wallet, owner.address)
    collector.payments.depositFor(owned, INITIAL_BALANCE, sender=customer)
    collector.authorise_signed(collector.session(owned, owner, KEY_LIMIT), owner, customer)
    signature = collector.sign(
        owner, "Voucher", payer=owned, gateway=collector.gateway, cumulativeUsd6=3 * USD
    )
    receipt = collector.collect(
        pack_voucher(owned, 3 * USD, 0, signature),
        pack_voucher(owned, 3 * USD, 0, signature, by_contract=True),
        collector.voucher(owned, owner, USD, by_contract=True),
    )
    (short,) = events(receipt, collector.payments, "VoucherShort")
    assert short.payer == owned.address
    assert short.reason == ShortReason.UNAUTHORISED
    assert short.shortUsd6 == 3 * USD
    assert collector.collected(owned, owner) == 3 * USD
    assert collector.collected(owned, owned) == USD


def test_collect__contract_and_key_vouchers_in_one_batch__collects_all(
    collector, customer, session_key, wallet
):
    collector.collect(
        collector.voucher(customer, session_key, USD),
        _contract_voucher(collector, wallet, USD),
        collector.voucher(customer, customer, USD),
        _contract_voucher(collector, wallet, 2 * USD),
        collector.voucher(customer, session_key, 2 * USD, [(SECOND_CLUSTER, USD)], before=USD),
    )
    assert collector.balance(wallet) == INITIAL_BALANCE - 2 * USD
    assert collector.balance(customer) == INITIAL_BALANCE - 3 * USD


def test_collect__account_without_code_as_a_contract__is_unauthorised(collector, customer):
    receipt = collector.collect(_contract_voucher(collector, customer, USD))
    (short,) = events(receipt, collector.payments, "VoucherShort")
    assert short.reason == ShortReason.UNAUTHORISED
    assert int(short.key, 16) == 0


def test_collect__too_little_gas_for_a_contract__is_refused_as_a_whole(collector, wallet):
    with reverts(collector.payments.InferencePayments_TooLittleGas):
        collector.collect(_contract_voucher(collector, wallet, USD), gas_limit=130_000)


@pytest.mark.parametrize("cut", [1, 8, 40, 92])
@pytest.mark.parametrize("whole", [True, False], ids=["plain", "parts"])
def test_collect__cut_short__is_refused_as_a_whole(collector, customer, session_key, cut, whole):
    voucher = collector.voucher(customer, session_key, USD, 0 if whole else [(FIRST_CLUSTER, USD)])
    length = 2 * len(voucher) - cut
    with reverts(collector.payments.InferencePayments_Malformed):
        collector.collect(
            (
                voucher
                + collector.voucher(
                    customer, session_key, 2 * USD, 0 if whole else [(FIRST_CLUSTER, USD)]
                )
            )[:length]
        )


def test_collect__contracts_signature_beyond_the_end__is_refused_as_a_whole(collector, wallet):
    voucher = _contract_voucher(collector, wallet, USD)
    with reverts(collector.payments.InferencePayments_Malformed):
        collector.collect(voucher[:28] + (5_000).to_bytes(2) + voucher[30:])


@pytest.mark.parametrize("place", [2, 3])
def test_collect__cluster_index_out_of_range__is_refused_as_a_whole(
    collector, customer, session_key, place
):
    parts: Parts = place
    with reverts(collector.payments.InferencePayments_NoSuchPlace, place=place, count=2):
        collector.collect(collector.voucher(customer, session_key, USD, parts))


@pytest.mark.parametrize("place", [2, 3])
def test_collect__cluster_index_in_a_split_out_of_range__is_refused_as_a_whole(
    collector, customer, session_key, place
):
    parts: Parts = [(FIRST_CLUSTER, 1), (place, USD)]
    with reverts(collector.payments.InferencePayments_NoSuchPlace, place=place, count=2):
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
