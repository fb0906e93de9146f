"""HoldingRules.investorHolding: over all wallets of an investor, whatever became of them."""

from tests.support.contracts.compliance import wallet_number
from tests.support.contracts.scenario import investor_id

WALLETS = [wallet_number(0xCAFE + number) for number in range(4)]


def test_investor_holding__several_wallets__is_their_sum_including_revoked_ones(
    scenario, identity, limited_share, compliance, holder
):
    scenario.attest(*WALLETS, investorId=investor_id(1))
    scenario.attest(holder, investorId=investor_id(2))
    for wallet, amount in zip(WALLETS, (1, 10, 100, 1_000), strict=True):
        limited_share.issue(wallet, amount)
    limited_share.issue(holder, 50_000)
    identity.revokeWallet(WALLETS[1], sender=compliance)
    for wallet in WALLETS:
        assert identity.investorHolding(limited_share.token, wallet) == 1 + 10 + 100 + 1_000
    assert identity.investorHolding(limited_share.token, holder) == 50_000


def test_investor_holding__wallet_attested_to_a_holder_later__counts_from_then(
    scenario, identity, limited_share, holder
):
    scenario.attest(holder, investorId=investor_id(1))
    limited_share.issue(holder, 5)
    assert identity.investorHolding(limited_share.token, WALLETS[0]) == 0

    scenario.attest(WALLETS[0], investorId=investor_id(1))
    assert identity.investorHolding(limited_share.token, WALLETS[0]) == 5
    assert identity.investorHolding(limited_share.token, holder) == 5


def test_investor_holding__unattested_wallet_without_shares__is_zero(
    identity, limited_share, attacker
):
    assert identity.investorHolding(limited_share.token, attacker) == 0
