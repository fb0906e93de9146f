"""HolderDesk.whyNot: each reason in its words, and none where shares can be sent."""

from dataclasses import dataclass, replace
from datetime import UTC, date, datetime, timedelta

import ape
import pytest
from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from ape.exceptions import ContractLogicError

from rackstream.chain import roles
from tests.support.contracts.capital import ALL, deploy_commanded_share
from tests.support.contracts.holder_desk import ZERO_ADDRESS
from tests.support.contracts.scenario import SHARE, Scenario, travel_to

SENDER_BALANCE = 300 * SHARE
SECOND_CLASS = 2
"""Of every investor here, by `Scenario.attestation`."""


@dataclass(frozen=True)
class Cluster:
    """One cluster and two holders of it, under rules that the test sets."""

    scenario: Scenario
    cluster_id: int
    share: ContractInstance
    enforcement: AccountAPI
    compliance: AccountAPI
    admin: AccountAPI
    sender: AccountAPI
    receiver: AccountAPI
    newcomer: AccountAPI

    def why_not(self, to: AccountAPI | str, amount: int, sender: AccountAPI | None = None) -> str:
        """The desk's words, after trying: they are empty if and only if it succeeds."""
        sender = sender or self.sender
        reason = str(self.scenario.system.desk.whyNot(self.cluster_id, sender, to, amount))
        try:
            self.share.transfer.call(to, amount, sender=sender)
        except ContractLogicError:
            assert reason
        else:
            assert not reason
        return reason

    def set_limits(self, **limits: object) -> None:
        """Put limits in force, after their notice."""
        none = {
            "minHolding": 0,
            "maxHolding": 0,
            "maxHolders": 0,
            "lockedUntilDay": [0, 0, 0],
            "excludesCountries": False,
        }
        identity = self.scenario.system.identity
        identity.scheduleLimits(self.share, none | limits, sender=self.scenario.issuer)
        if self.share.totalSupply():
            self._notice()

    def exclude(self, country: int) -> None:
        identity = self.scenario.system.identity
        identity.scheduleCountries(self.share, [country], True, sender=self.scenario.issuer)
        self._notice()

    def _notice(self) -> None:
        identity = self.scenario.system.identity
        travel_to(int(chain.pending_timestamp) + identity.RULES_NOTICE_SECONDS())
        identity.applyRules(self.share, sender=self.scenario.issuer)

    def recover(self, lost: AccountAPI, replacement: AccountAPI) -> None:
        self.share.setFrozenTokens(lost, ALL, sender=self.enforcement)
        self.share.recover(lost, replacement, sender=self.enforcement)
        self.share.setFrozenTokens(replacement, 0, sender=self.enforcement)


@pytest.fixture(scope="module")
def unissued(
    scenario: Scenario,
    deployer: AccountAPI,
    compliance: AccountAPI,
    admin: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
    keeper: AccountAPI,
) -> Cluster:
    """All three are attested; nobody holds."""
    cluster_id = scenario.register_cluster()
    share = deploy_commanded_share(scenario, cluster_id, deployer)
    scenario.attest(holder, other_holder, keeper)
    return Cluster(
        scenario, cluster_id, share, deployer, compliance, admin, holder, other_holder, keeper
    )


@pytest.fixture(scope="module")
def cluster(unissued: Cluster, scenario: Scenario) -> Cluster:
    """The sender has 300 shares of another cluster, the receiver 100, the newcomer none."""
    cluster_id = scenario.register_cluster()
    share = deploy_commanded_share(scenario, cluster_id, unissued.enforcement)
    scenario.issue(share, [unissued.sender, unissued.receiver], [SENDER_BALANCE, 100 * SHARE])
    return replace(unissued, cluster_id=cluster_id, share=share)


def test_why_not__transfer_is_allowed__returns_no_reason(cluster):
    assert cluster.why_not(cluster.receiver, SENDER_BALANCE) == ""
    assert cluster.why_not(to=cluster.newcomer, amount=1) == ""
    assert cluster.why_not(cluster.sender, SENDER_BALANCE) == ""
    assert cluster.why_not(to=cluster.receiver, amount=0) == ""


def test_why_not__more_than_the_balance__states_balance_and_amount(cluster):
    assert cluster.why_not(cluster.receiver, SENDER_BALANCE + 1) == (
        "The sender has 300.000000 shares, less than 300.000001."
    )
    assert cluster.why_not(to=cluster.receiver, amount=1, sender=cluster.newcomer) == (
        "The sender has 0.000000 shares, less than 0.000001."
    )
    whole, millionths = divmod(2**256 - 1, SHARE)

    assert cluster.why_not(cluster.receiver, 2**256 - 1).endswith(f"{whole}.{millionths}.")


def test_why_not__receiver_is_the_zero_address_or_the_share__says_so(cluster):
    assert (
        cluster.why_not(to=ZERO_ADDRESS, amount=0) == "Shares cannot be sent to the zero address."
    )
    assert (
        cluster.why_not(to=cluster.share.address, amount=0)
        == "The share contract cannot hold its own shares."
    )


def test_why_not__sender_is_the_zero_address__says_so(cluster):
    holder_desk = cluster.scenario.system.desk
    assert holder_desk.whyNot(cluster.cluster_id, ZERO_ADDRESS, cluster.receiver, 0) == (
        "The zero address sends no shares."
    )


def test_why_not__partly_frozen_and_encumbered__says_what_is_left(cluster, relayer):
    """The sender has 300 shares."""
    taker = relayer
    authority = cluster.scenario.system.authority
    authority.grantRole(roles.ENCUMBRANCER_ROLE, taker, 0, sender=cluster.admin)
    cluster.share.encumber(taker, 50 * SHARE, sender=cluster.sender)
    assert cluster.why_not(cluster.receiver, (300 - 50) * SHARE) == ""

    cluster.share.setFrozenTokens(cluster.sender, 100 * SHARE, sender=cluster.enforcement)
    assert cluster.why_not(cluster.receiver, 150 * SHARE) == ""
    assert cluster.why_not(cluster.receiver, 150 * SHARE + 1) == (
        "Of the sender's 300.000000 shares 100.000000 are frozen by order and 50.000000 encumbered:"
        " 150.000000 can be sent, less than 150.000001."
    )


def test_why_not__fully_frozen__says_so(cluster):
    cluster.share.setFrozenTokens(cluster.sender, ALL, sender=cluster.enforcement)
    assert (
        cluster.why_not(to=cluster.receiver, amount=1)
        == "All shares of the sender are frozen by order."
    )
    assert cluster.why_not(to=cluster.receiver, amount=0) == ""


def test_why_not__books_closed__says_so(cluster):
    registry = cluster.scenario.system.registry
    registry.goLive(cluster.cluster_id, sender=cluster.scenario.issuer)
    registry.retire(cluster.cluster_id, sender=cluster.scenario.issuer)
    assert cluster.why_not(to=cluster.receiver, amount=1) == ""

    cluster.share.closeBooks(sender=cluster.sender)
    assert cluster.why_not(to=cluster.receiver, amount=0) == (
        "The cluster is retired and its books are closed: its shares can no longer be sent."
    )


def test_why_not__sender_blocked__says_so(cluster):
    cluster.recover(lost=cluster.sender, replacement=cluster.receiver)
    assert (
        cluster.why_not(to=cluster.receiver, amount=0)
        == "The sender's wallet was reported lost and replaced in this cluster."
    )


def test_why_not__receiver_blocked__says_so(cluster):
    cluster.recover(lost=cluster.receiver, replacement=cluster.sender)
    assert (
        cluster.why_not(to=cluster.receiver, amount=1)
        == "The receiver's wallet was reported lost and replaced in this cluster."
    )


def test_why_not__receiver_unknown_expired_or_revoked__says_so(cluster, attacker):
    reason = "The receiver is not attested to as an investor, or no longer."
    assert cluster.why_not(to=attacker, amount=1) == reason
    cluster.scenario.system.identity.revokeWallet(cluster.receiver, sender=cluster.compliance)
    assert cluster.why_not(to=cluster.receiver, amount=1) == reason
    travel_to(cluster.scenario.system.identity.attestationOf(cluster.newcomer).expiresAt)
    assert cluster.why_not(to=cluster.newcomer, amount=1) == reason


def test_why_not__senders_class_locked__says_until_which_date(unissued):
    today = datetime.fromtimestamp(int(chain.pending_timestamp), tz=UTC).date()
    until = today + timedelta(days=40)
    unlock_day = (until - date(1970, 1, 1)).days
    unissued.set_limits(lockedUntilDay=[0, unlock_day, 0])  # Locks only the second class.
    assert unissued.scenario.attestation(unissued.sender)["investorClass"] == SECOND_CLASS

    unissued.scenario.issue(unissued.share, [unissued.sender], [SENDER_BALANCE])
    assert unissued.why_not(to=unissued.receiver, amount=1) == (
        f"Shares of the sender's class of investors are locked until {until.isoformat()}."
    )

    travel_to(unlock_day * 86_400)
    assert unissued.why_not(to=unissued.receiver, amount=1) == ""


def test_why_not__receivers_country_excluded__says_which(cluster):
    cluster.set_limits(excludesCountries=True)
    cluster.exclude(country=528)  # The country of every test investor.
    assert cluster.why_not(to=cluster.receiver, amount=1) == (
        "Investors of the receiver's country (ISO 3166-1: 528) are excluded from this share."
    )


def test_why_not__below_the_minimum_holding__states_the_party_and_the_amount(cluster):
    cluster.set_limits(minHolding=20 * SHARE)
    assert cluster.why_not(cluster.newcomer, 20 * SHARE - 1) == (
        "The receiver would hold 19.999999 shares, less than the least holding of 20.000000."
    )
    assert cluster.why_not(cluster.receiver, SENDER_BALANCE - 1) == (
        "The sender would keep 0.000001 shares, less than the least holding of 20.000000."
    )
    assert cluster.why_not(cluster.newcomer, 20 * SHARE) == ""
    assert cluster.why_not(cluster.receiver, SENDER_BALANCE) == ""


def test_why_not__several_wallets_of_one_investor__counts_what_all_of_them_hold(cluster, relayer):
    """The receiver holds 100 shares, and `relayer` becomes its second wallet."""
    owner = cluster.scenario.system.identity.attestationOf(cluster.receiver).investorId
    cluster.scenario.attest(relayer, investorId=owner)
    cluster.set_limits(maxHolding=350 * SHARE)

    assert cluster.why_not(relayer, 250 * SHARE) == ""
    assert cluster.why_not(relayer, 251 * SHARE) == (
        "The receiver would hold 351.000000 shares, more than the greatest holding of 350.000000."
    )
    assert cluster.why_not(cluster.receiver, 251 * SHARE).startswith(
        "The receiver would hold 351.000000"
    )


def test_why_not__holders_at_their_limit__says_the_limit(cluster):
    """The sender and the receiver are the two holders."""
    cluster.set_limits(maxHolders=2)
    assert cluster.why_not(to=cluster.newcomer, amount=1) == (
        "The share may have at most 2 holders and has no room for another."
    )
    assert cluster.why_not(to=cluster.receiver, amount=1) == ""
    # A sender who transfers everything makes room for the newcomer.
    assert cluster.why_not(cluster.newcomer, SENDER_BALANCE) == ""


def test_why_not__recovered_wallet__has_nothing_and_may_send_nothing(
    clusters, holder_desk, other_holder, relayer
):
    lost = clusters.account.address
    clusters.recover(clusters.shares[0], lost, relayer)
    reason = holder_desk.whyNot(clusters.cluster_ids[0], lost, other_holder, 1)
    assert reason == "The sender has 0.000000 shares, less than 0.000001."


def test_why_not__cluster_without_a_share__refused(holder_desk, scenario, holder):
    proposed = scenario.register_cluster()
    with ape.reverts(holder_desk.HolderDesk_NoShare, clusterId=proposed):
        holder_desk.whyNot(proposed, holder, holder, 1)


def test_why_not__unknown_cluster__refused(holder_desk, registry, holder):
    unknown_cluster = 10_000
    with ape.reverts(registry.ClusterRegistry_UnknownCluster, clusterId=unknown_cluster):
        holder_desk.whyNot(unknown_cluster, holder, holder, 1)
