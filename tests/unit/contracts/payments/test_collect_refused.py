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
from tests.support.contracts.payments import CollectingGateway, Parts, events, key_of, pack_voucher
from tests.support.contracts.scenario import USD
from tests.unit.contracts.payments.conftest import BALANCE, LIMIT

UNAUTHORISED, EXPIRED, OVER_LIMIT, INSUFFICIENT, OUT_OF_STEP = range(5)
WAYS = pytest.mark.parametrize("parts", [0, [(0, 2**56 - 1)]], ids=["plain", "parts"])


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


@WAYS
@pytest.mark.parametrize(
    "fault",
    ["stranger", "other gateway", "other chain", "other contract", "no signature", "raised"],
)
def test_collect__forged__is_named_and_harms_no_other(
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
    assert short.reason == UNAUTHORISED
    assert short.cumulativeUsd6 == USD
    assert short.shortUsd6 == USD
    assert collector.balance(customer) == BALANCE - 3 * USD


@WAYS
def test_collect__expired__is_named_from_its_second_on(collector, customer, session_key, parts):
    end = int(chain.pending_timestamp) + 100
    collector.payments.authorise(
        session_key.address, collector.gateway, LIMIT, end, sender=customer
    )
    chain.pending_timestamp = end - 1
    collector.collect(collector.voucher(customer, session_key, USD, parts))
    chain.pending_timestamp = end
    receipt = collector.collect(collector.voucher(customer, session_key, 3 * USD, parts))
    assert events(receipt, collector.payments, "VoucherShort") == [
        collector.payments.VoucherShort(
            collector.gateway, customer, session_key.address, EXPIRED, 3 * USD, 2 * USD
        )
    ]
    assert collector.collected(customer, session_key) == USD


@WAYS
def test_collect__over_the_limit__is_collected_up_to_it(collector, customer, session_key, parts):
    receipt = collector.collect(collector.voucher(customer, session_key, LIMIT + USD, parts))
    assert events(receipt, collector.payments, "VoucherShort") == [
        collector.payments.VoucherShort(
            collector.gateway, customer, session_key.address, OVER_LIMIT, LIMIT + USD, USD
        )
    ]
    assert collector.collected(customer, session_key) == LIMIT


@WAYS
def test_collect__of_an_empty_payer__is_named_and_harms_no_other(
    collector, customer, relayer, parts
):
    receipt = collector.collect(
        collector.voucher(relayer, relayer, USD, parts),
        collector.voucher(customer, customer, USD, parts),
    )
    (short,) = events(receipt, collector.payments, "VoucherShort")
    assert short.payer == relayer.address
    assert short.reason == INSUFFICIENT
    assert short.shortUsd6 == USD
    assert collector.balance(customer) == BALANCE - USD
    assert collector.collected(relayer, relayer) == 0


@pytest.mark.parametrize("vice", sorted(set(WalletVice) - {WalletVice.NONE, WalletVice.CALLS_BACK}))
def test_collect__contract_that_misbehaves__harms_no_other(
    collector, customer, session_key, wallet, vice
):
    wallet.setVice(vice, sender=customer)
    receipt = collector.collect(
        _of_contract(collector, wallet, USD),
        collector.voucher(customer, session_key, USD),
        gas_limit=1_000_000,
    )
    shorts = [
        (each.payer, each.reason) for each in events(receipt, collector.payments, "VoucherShort")
    ]
    is_good = vice == 5  # Right, but for its length, of which one word is read.
    assert shorts == ([] if is_good else [(wallet.address, UNAUTHORISED)])
    assert collector.balance(wallet) == BALANCE - (USD if is_good else 0)
    assert collector.collected(customer, session_key) == USD
    assert receipt.gas_used < 400_000


def test_collect__contract_that_calls_back__moves_nothing_meanwhile(collector, customer, wallet):
    data = collector.payments.requestWithdrawal.encode_input(USD)
    wallet.callBack(collector.payments, data, sender=customer)
    wallet.setVice(WalletVice.CALLS_BACK, sender=customer)
    collector.collect(_of_contract(collector, wallet, USD))
    assert collector.collected(wallet, wallet) == 0
    assert collector.payments.account(wallet).requestedUsd6 == 0


def test_collect__contract_that_signed__pays(collector, wallet, customer):
    collector.collect(
        _of_contract(collector, wallet, 3 * USD), _of_contract(collector, wallet, 2 * USD)
    )
    parts = [(0, USD), (1, USD)]
    receipt = collector.collect(_of_contract(collector, wallet, 4 * USD, parts, before=2 * USD))
    (short,) = events(receipt, collector.payments, "VoucherShort")
    assert short.key == wallet.address
    assert short.reason == OUT_OF_STEP
    collector.collect(_of_contract(collector, wallet, 4 * USD, parts, before=3 * USD))
    assert collector.collected(wallet, wallet) == 4 * USD
    assert collector.balance(wallet) == BALANCE - 4 * USD


def test_collect__owner_of_a_contract_that_is_its_key__signs_for_one_of_the_two(
    collector, customer, deployer
):
    owner = key_of("owner")
    owned = deployer.deploy(built.ERC1271Wallet, owner.address)
    collector.payments.depositFor(owned, BALANCE, sender=customer)
    collector.authorise_signed(collector.session(owned, owner, LIMIT), owner, customer)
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
    assert short.reason == UNAUTHORISED
    assert short.shortUsd6 == 3 * USD
    assert collector.collected(owned, owner) == 3 * USD
    assert collector.collected(owned, owned) == USD


def test_collect__contract_among_keys__leaves_their_digests_alone(
    collector, customer, session_key, wallet
):
    collector.collect(
        collector.voucher(customer, session_key, USD),
        _of_contract(collector, wallet, USD),
        collector.voucher(customer, customer, USD),
        _of_contract(collector, wallet, 2 * USD),
        collector.voucher(customer, session_key, 2 * USD, [(1, USD)], before=USD),
    )
    assert collector.balance(wallet) == BALANCE - 2 * USD
    assert collector.balance(customer) == BALANCE - 3 * USD


def test_collect__account_without_code_as_a_contract__is_unauthorised(collector, customer):
    receipt = collector.collect(_of_contract(collector, customer, USD))
    (short,) = events(receipt, collector.payments, "VoucherShort")
    assert short.reason == UNAUTHORISED
    assert int(short.key, 16) == 0


def test_collect__too_little_gas_for_a_contract__is_refused_as_a_whole(collector, wallet):
    with reverts(collector.payments.InferencePayments_TooLittleGas):
        collector.collect(_of_contract(collector, wallet, USD), gas_limit=130_000)


@pytest.mark.parametrize("cut", [1, 8, 40, 92])
@pytest.mark.parametrize("whole", [True, False], ids=["plain", "parts"])
def test_collect__cut_short__is_refused_as_a_whole(collector, customer, session_key, cut, whole):
    voucher = collector.voucher(customer, session_key, USD, 0 if whole else [(0, USD)])
    length = 2 * len(voucher) - cut
    with reverts(collector.payments.InferencePayments_Malformed):
        collector.collect(
            (
                voucher
                + collector.voucher(customer, session_key, 2 * USD, 0 if whole else [(0, USD)])
            )[:length]
        )


def test_collect__contracts_signature_beyond_the_end__is_refused_as_a_whole(collector, wallet):
    voucher = _of_contract(collector, wallet, USD)
    with reverts(collector.payments.InferencePayments_Malformed):
        collector.collect(voucher[:28] + (5_000).to_bytes(2) + voucher[30:])


@pytest.mark.parametrize("place", [2, 3])
@pytest.mark.parametrize("whole", [True, False], ids=["plain", "parts"])
def test_collect__place_that_no_cluster_has__is_refused_as_a_whole(
    collector, customer, session_key, place, whole
):
    parts: Parts = place if whole else [(0, 1), (place, USD)]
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


def test_collect__cluster_0_first__is_refused_as_earning_nothing(collector, customer, session_key):
    with reverts(collector.payments.InferencePayments_NotEarning, clusterId=0):
        replace(collector, clusters=(0,)).collect(collector.voucher(customer, session_key, USD))


def test_collect__without_a_root__is_refused_as_a_whole(collector, customer, session_key):
    with reverts(collector.payments.InferencePayments_ZeroRoot):
        collector.collect(collector.voucher(customer, session_key, USD), root=bytes(32))


@pytest.mark.parametrize("cluster", ["unknown", "proposed"])
def test_collect__for_a_cluster_that_never_earned__is_refused_as_a_whole(
    collector, customer, session_key, scenario, cluster
):
    cluster_id = 4_000 if cluster == "unknown" else scenario.register_cluster()
    with reverts(collector.payments.InferencePayments_NotEarning, clusterId=cluster_id):
        replace(collector, clusters=(cluster_id,)).collect(
            collector.voucher(customer, session_key, USD)
        )
    assert collector.collected(customer, session_key) == 0


def _of_contract(
    collector: CollectingGateway, wallet: Any, cumulative: int, parts: Parts = 0, before: int = 0
) -> bytes:
    return pack_voucher(wallet, cumulative, parts, b"any", by_contract=True, before=before)
