"""What services sign and pack, before the contract that reads it."""

import pytest
from ape import chain
from eth_account.signers.local import LocalAccount

from rackstream.domain.payments.vouchers import (
    MAX_USD6,
    SessionAuthorization,
    Split,
    Voucher,
    lock_message,
    pack_voucher,
    payments_domain,
    voucher_message,
)
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address
from tests.support.chain import built
from tests.support.contracts.account_vouchers import account_voucher_message, pack_account_voucher
from tests.support.contracts.payments import (
    DAY,
    FIRST_CLUSTER,
    ROOT,
    SECOND_CLUSTER,
    CollectingGateway,
    events,
    key_of,
)
from tests.support.contracts.scenario import USD
from tests.unit.contracts.payments.conftest import INITIAL_BALANCE


def _address(account: object) -> Address:
    return parse_address(str(getattr(account, "address", account)), "account")


@pytest.fixture
def domain(collector: CollectingGateway) -> Eip712Domain:
    return payments_domain(int(chain.chain_id), _address(collector.payments))


def _signed_voucher(
    domain: Eip712Domain, collector: CollectingGateway, payer: object, key: LocalAccount, usd6: int
) -> Voucher:
    signer = Signer(bytes(key.key))
    return Voucher.signed(domain, signer, _address(payer), _address(collector.gateway), usd6)


def test_domain__of_vouchers__equals_the_contracts(collector, domain):
    on_chain = collector.payments.eip712Domain()
    assert on_chain.name == domain.name
    assert on_chain.version == domain.version
    assert on_chain.chainId == domain.chain_id
    assert on_chain.verifyingContract == domain.verifying_contract


@pytest.mark.parametrize("amount", [0, 1, MAX_USD6])
def test_messages__every_signed_type__have_the_contracts_digests(
    collector, customer, session_key, domain, amount
):
    payments = collector.payments
    payer = _address(customer)
    key = _address(session_key)
    gateway = _address(collector.gateway)
    on_chain = payments.voucherDigest(payer, gateway, amount)
    assert voucher_message(domain, payer, gateway, amount).digest == on_chain
    on_chain = payments.accountVoucherDigest(payer, gateway, amount)
    assert account_voucher_message(domain, payer, gateway, amount).digest == on_chain

    until = 9
    on_chain = payments.lockDigest(payer, key, gateway, amount, until)
    assert lock_message(domain, payer, key, gateway, amount, until).digest == on_chain

    expires_at, nonce, deadline = 2, 3, 4
    session = SessionAuthorization(payer, key, gateway, amount, expires_at, nonce, deadline)
    on_chain = payments.sessionDigest((payer, key, gateway, amount, expires_at, nonce, deadline))
    assert session.message(domain).digest == on_chain


def test_pack_voucher__with_and_without_a_split__is_collected_for_the_right_clusters(
    collector, customer, session_key, domain
):
    first = pack_voucher(
        _signed_voucher(domain, collector, customer, session_key, 3 * USD), SECOND_CLUSTER
    )
    collector.collect(first)
    assert collector.collected(customer, session_key) == 3 * USD
    split = Split(3 * USD, [(FIRST_CLUSTER, USD), (SECOND_CLUSTER, 4 * USD)])
    receipt = collector.collect(
        pack_voucher(_signed_voucher(domain, collector, customer, session_key, 8 * USD), split)
    )

    assert collector.collected(customer, session_key) == 8 * USD
    allocated = [
        (event.clusterId, event.amountUsd6)
        for event in events(receipt, collector.payments, "IncomeAllocated")
    ]
    assert allocated == [(collector.clusters[0], USD), (collector.clusters[1], 4 * USD)]


def test_pack_voucher__signatures_of_both_parities__are_read_alike(
    collector, customer, session_key, domain
):
    """Byte 64 of a signature is its parity, v. The twelve vouchers each add one unit."""
    vouchers = [
        _signed_voucher(domain, collector, customer, session_key, usd6) for usd6 in range(1, 13)
    ]
    assert {voucher.signature[64] for voucher in vouchers} == {27, 28}

    receipt = collector.collect(*(pack_voucher(voucher, FIRST_CLUSTER) for voucher in vouchers))

    assert collector.collected(customer, session_key) == 12
    assert len(events(receipt, collector.payments, "VouchersCollected")[0].entries) == 12


def test_pack_voucher__same_voucher__equals_the_independent_test_encoding(
    collector, customer, session_key, domain
):
    voucher = _signed_voucher(domain, collector, customer, session_key, USD)
    assert pack_voucher(voucher, SECOND_CLUSTER) == collector.voucher(
        customer, session_key, USD, SECOND_CLUSTER
    )
    parts = [(FIRST_CLUSTER, 5), (SECOND_CLUSTER, 6)]
    assert pack_voucher(voucher, Split(0, parts)) == collector.voucher(
        customer, session_key, USD, parts
    )


def test_pack_account_voucher__of_a_contract__is_collected_with_others(
    collector, customer, session_key, domain, deployer
):
    owner = key_of("owner")
    wallet = deployer.deploy(built.ERC1271Wallet, owner.address)
    collector.payments.depositFor(wallet, INITIAL_BALANCE, sender=customer)
    payer = _address(wallet)
    gateway = _address(collector.gateway)
    message = account_voucher_message(domain, payer, gateway, 2 * USD)
    signature = Signer(bytes(owner.key)).sign(message.digest)
    collector.collect(
        pack_account_voucher(payer, 2 * USD, signature, FIRST_CLUSTER),
        pack_voucher(
            _signed_voucher(domain, collector, customer, session_key, USD), SECOND_CLUSTER
        ),
        root=ROOT,
    )
    assert collector.collected(wallet, wallet) == 2 * USD
    assert collector.collected(customer, session_key) == USD


def test_lock_and_session__as_services_sign_them__are_accepted(
    collector, customer, domain, relayer
):
    owner = key_of("owner")
    key = key_of("session")
    collector.payments.depositFor(owner.address, 5 * USD, sender=customer)
    now = int(chain.pending_timestamp)
    payer = _address(owner)
    gateway = _address(collector.gateway)
    expires_at, nonce, deadline = now + DAY, 0, now + 60
    session = SessionAuthorization(
        payer, _address(key), gateway, 4 * USD, expires_at, nonce, deadline
    )
    signature = Signer(bytes(owner.key)).sign(session.message(domain).digest)
    fields = (payer, key.address, gateway, 4 * USD, expires_at, nonce, deadline)
    collector.payments.authoriseWithSignature(fields, signature, sender=relayer)

    until = now + 3_600
    message = lock_message(domain, payer, _address(key), gateway, 3 * USD, until)
    signature = Signer(bytes(key.key)).sign(message.digest)
    collector.payments.lock(payer, key.address, 3 * USD, until, signature, sender=collector.gateway)

    assert collector.channel(owner, key).lockedUsd6 == 3 * USD
