"""A lost wallet is recovered cluster by cluster, by the commands that each party is shown."""

import pytest

from rackstream.chain.roles import ENCUMBRANCER_ROLE, TRANSFER_AGENT, over
from tests.support.contracts.enforcement import attest_replacement
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.owners import days_later, financed_cluster  # noqa: F401

# ruff: noqa: F811

pytestmark = pytest.mark.usefixtures("financed_cluster")


@pytest.fixture
def claims_by_cluster(terminal):
    def read(wallet):
        found = terminal.json(f"portfolio lost-key {wallet}")["clusters"]
        return {cluster["clusterId"]: cluster for cluster in found}

    return read


@pytest.fixture
def recover(terminal, claims_by_cluster, recorded_scenario, accounts, holder, customer, keeper):
    """Follows the steps for the holder's wallet in a cluster. Returns the roles that acted."""
    attest_replacement(recorded_scenario, holder, customer)

    def run(cluster_id):
        acted = []
        while (step := claims_by_cluster(holder)[cluster_id]["nextStep"]) and len(acted) < 9:
            if step["role"] == "new wallet":
                days_later(14)
            line = step["command"].removeprefix("rackstream")
            line = line.replace("NEW_WALLET", customer.address).replace("ADDRESS", keeper.address)
            terminal.ok(line, accounts[step["accounts"][0]])
            acted.append(step["role"].removesuffix(f" of cluster {cluster_id}"))
        return acted

    return run


def test_lost_key__two_clusters__the_first_recovery_tells_the_others(
    terminal,
    recover,
    recorded_scenario,
    holder,
    customer,
    transfer_agent,
    kyc_provider,
    compliance,
    financed_cluster,
):
    """`recover` moves the holder's shares in one cluster to the customer's wallet, and returns the
    roles that had to act. The holder has 1,000 shares of cluster 1."""

    def duties(account):
        found = terminal.json(f"portfolio notices {account}")["notices"]
        return [duty for duty in found if duty["kind"] in ("recovery-due", "revocation-due")]

    _, second = recorded_scenario.live_cluster([holder], [7 * SHARE])
    steps = ["transfer agent", "transfer agent", "trustee", "new wallet", "trustee"]
    assert duties(transfer_agent) == duties(kyc_provider) == []

    # Cluster 2 has no transfer agent yet, so its issuer must first appoint one.
    assert recover(cluster_id=2) == ["issuer", *steps]

    # The agent is now told to freeze the lost wallet in cluster 1 too.
    (duty,) = duties(transfer_agent)
    assert duty["clusterId"] == 1
    assert duty["weight"] == "alert"
    assert duty["command"].startswith(f"rackstream share freeze create 1 --wallet {holder}")

    # Compliance is told to revoke it. The KYC provider may not, and is told to ask for that.
    (duty,) = duties(compliance)
    (request,) = duties(kyc_provider)
    assert f"Ask the compliance role to run `{duty['command']}`" in request["text"]
    terminal.ok(request["command"].removeprefix("rackstream"), kyc_provider)
    terminal.ok(duty["command"].removeprefix("rackstream"), compliance)

    assert recover(cluster_id=1) == steps

    assert duties(transfer_agent) == duties(kyc_provider) == []
    assert second.availableBalanceOf(customer) == 7 * SHARE
    assert financed_cluster.raised.share.availableBalanceOf(customer) == 1_000 * SHARE


def test_recovery__nothing_is_held_elsewhere__no_duty(
    terminal, recover, recorded_scenario, holder, other_holder, issuer, attacker
):
    recorded_scenario.live_cluster([other_holder], [SHARE])
    recorded_scenario.system.authority.grantRole(
        over(TRANSFER_AGENT, 2), attacker, 0, sender=issuer
    )

    recover(cluster_id=1)

    assert terminal.json(f"portfolio notices {attacker}")["notices"] == []


def test_lost_key__wallets_without_shares__shows_their_other_claims(
    terminal,
    claims_by_cluster,
    financed_cluster,
    recorded_scenario,
    admin,
    holder,
    relayer,
    newcomer,
    attacker,
    keeper,
):
    """The cluster has a loan of $100,000."""
    supplier = newcomer
    lender = relayer
    taker = keeper
    payee = attacker
    assert "holds nothing" in terminal.ok(f"portfolio lost-key {payee}")

    # The payee is assigned income, and keeps that claim although the taker loses its role.
    share = financed_cluster.raised.share
    recorded_scenario.system.authority.grantRole(ENCUMBRANCER_ROLE, taker, 0, sender=admin)
    share.encumber(taker, SHARE, sender=holder)
    share.assignIncome(taker, SHARE, payee, sender=holder)
    recorded_scenario.system.authority.revokeRole(ENCUMBRANCER_ROLE, taker, sender=admin)

    assert claims_by_cluster(payee)[1]["holdings"] == [f"income that {holder} assigned to it"]
    assert claims_by_cluster(supplier)[1]["holdings"] == ["the supplier’s claim to the escrow"]
    assert claims_by_cluster(lender)[1]["holdings"][0].startswith("$100,000.")


def test_lease__key_is_lost__only_a_spare_wallet_saves_the_rent(
    terminal, recorded_scenario, operator, customer, keeper
):
    spare = keeper
    recorded_scenario.give_usd(customer, 48 * USD)
    offer = terminal.json("lease offer 1 --gpus 1 --price 2 --hours 48", operator)
    rented = terminal.run(f"lease rent {offer['offerId']} --gpus 1 --hours 24 --yes", customer)
    assert "A lease cannot be recovered" in rented.stderr
    (lease,) = terminal.json(f"portfolio lost-key {customer}")["notRecoverable"]
    assert lease.startswith("lease 1 ($48.00 prepaid)")

    set_spare = f"lease set-spare --wallet {spare}"
    transfer_to_spare = f"lease transfer 1 --to {spare}"

    # A wallet cannot be its own spare, and a revoked spare cannot take the lease.
    assert "different from your own" in terminal.refused(set_spare, spare)
    terminal.ok(set_spare, customer)
    terminal.ok(f"{set_spare} --revoke", customer)
    assert "does not hold lease 1" in terminal.refused(transfer_to_spare, spare)

    # A valid spare takes the lease and ends it, for a refund of all 24 hours at $2.
    terminal.ok(set_spare, customer)
    terminal.ok(transfer_to_spare, spare)
    terminal.ok("lease end 1", spare)

    assert recorded_scenario.system.stablecoin.balanceOf(spare) == 48 * USD
