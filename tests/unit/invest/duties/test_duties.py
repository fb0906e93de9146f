"""A duty appears for its office, and its own command ends it."""

import pytest
from ape import chain

from rackstream.chain.roles import TRUSTEE, over
from tests.support.contracts import raising
from tests.support.contracts.scenario import SHARE, current_epoch, default_spec
from tests.support.features.owners import days_later, deployment, financed_cluster, get  # noqa: F401
from tests.support.servers.inboxes import Webhook

# ruff: noqa: F811

pytestmark = pytest.mark.usefixtures("financed_cluster")

DOCUMENT = b"\x11" * 32


@pytest.fixture
def duties(terminal):
    def read(account, cluster_id=1):
        found = terminal.json(f"portfolio notices {account}")["notices"]
        own = [notice for notice in found if notice["clusterId"] == cluster_id]
        return {notice["kind"]: notice for notice in own if notice["kind"].endswith("-due")}

    return read


@pytest.fixture
def assert_command_ends_duty(terminal, duties):
    def run(account, kind, cluster_id=1):
        terminal.ok(
            duties(account, cluster_id)[kind]["command"].removeprefix("rackstream"), account
        )
        assert kind not in duties(account, cluster_id)

    return run


@pytest.fixture
def pending_consent(terminal, issuer, operator):
    terminal.ok(f"consent request 1 --dismiss-operator {operator}", issuer)


def test_duties__sound_cluster__are_none(duties, trustee, issuer, registrar, transfer_agent):
    assert not any(map(duties, (trustee, issuer, registrar, transfer_agent)))


def test_duties__from_registration_to_going_live__pass_from_office_to_office(
    duties,
    assert_command_ends_duty,
    recorded_scenario,
    issuer,
    registrar,
    trustee,
    newcomer,
    transfer_agent,
    holder,
):
    supplier = newcomer
    offices = {"sponsor": issuer, "registrar": registrar, "trustee": trustee, "supplier": supplier}

    def waiting():
        found = {name: list(duties(account, cluster_id=2)) for name, account in offices.items()}
        return {name: kinds for name, kinds in found.items() if kinds}

    # A new cluster needs terms from its sponsor, and then the registrar opens it.
    vehicle, _, share = raising.found_cluster(recorded_scenario, issuer, "Second")
    raised = raising.Raise(
        recorded_scenario, recorded_scenario.system.offering, vehicle, 2, share, issuer, supplier
    )
    assert waiting() == {"sponsor": ["terms-due"]}
    terms = raising.terms(supplier)
    vehicle.constitute(
        2, [], raising.charter(recorded_scenario.operator, transfer_agent), terms, sender=issuer
    )
    assert waiting() == {"registrar": ["opening-due"]}

    # After the sale, shares are allotted and the supplier is paid. Delivery is next.
    recorded_scenario.system.registry.openFunding(2, sender=registrar)
    raised.subscribe(holder, 1_500)
    raised.close()
    assert waiting() == {"sponsor": ["allotment-due"], "trustee": ["allotment-due"]}
    assert_command_ends_duty(trustee, "allotment-due", cluster_id=2)
    assert_command_ends_duty(supplier, "payment-due", cluster_id=2)
    assert waiting() == {
        "sponsor": ["delivery-due"],
        "trustee": ["gpus-due"],
        "supplier": ["delivery-due"],
    }

    # The trustee names the GPUs, and takes the cluster live before the delivery deadline.
    vehicle.scheduleSpec(current_epoch() + 3, default_spec(), sender=trustee)
    assert duties(trustee, cluster_id=2) == {}
    chain.mine(timestamp=terms["deliverBy"] - 2 * raising.DAY)
    assert_command_ends_duty(trustee, "go-live-due", cluster_id=2)

    # The supplier is warned about disputes only when little time is left for acceptance.
    assert "A dispute can delay" not in duties(supplier, cluster_id=2)["acceptance-due"]["text"]
    days_later(12)
    assert "A dispute can delay" in duties(supplier, cluster_id=2)["acceptance-due"]["text"]


@pytest.mark.usefixtures("pending_consent")
def test_duties__sponsor_proposes_a_change__trustee_approves_and_executes(
    duties, assert_command_ends_duty, get, issuer, trustee
):
    assert duties(issuer) == {}
    command = duties(trustee)["consent-due"]["command"]
    for answer in get(*(f"/portfolio/{trustee}{end}" for end in ("", "/notices.atom"))):
        assert command in answer.text
    assert_command_ends_duty(trustee, "consent-due")
    days_later(14)
    assert_command_ends_duty(trustee, "execution-due")


def test_duties__freeze_and_order__wait_for_trustee_then_transfer_agent(
    duties,
    assert_command_ends_duty,
    recorded_scenario,
    trustee,
    transfer_agent,
    holder,
    other_holder,
):
    enforcement = recorded_scenario.system.enforcement
    enforcement.freeze(1, other_holder, 5 * SHARE, DOCUMENT, sender=transfer_agent)
    enforcement.proposeForcedTransfer(
        1, other_holder, holder, SHARE, DOCUMENT, sender=transfer_agent
    )
    assert duties(transfer_agent)["freeze-due"]["command"].startswith("rackstream portfolio view")
    assert_command_ends_duty(trustee, "freeze-due")
    assert_command_ends_duty(trustee, "order-due")
    days_later(30)
    assert_command_ends_duty(transfer_agent, "order-due")


def test_duties__trustee_is_gone_or_voted_out__the_registrar_appoints_one(
    duties,
    assert_command_ends_duty,
    financed_cluster,
    recorded_scenario,
    accounts,
    registrar,
    trustee,
    customer,
):
    new_trustee = customer
    recorded_scenario.system.authority.revokeRole(over(TRUSTEE, 1), trustee, sender=registrar)
    assert "has no trustee" in duties(registrar)["trustee-due"]["text"]

    # The trustee is back, but the holders ask for another. Impersonation skips their vote.
    recorded_scenario.system.authority.grantRole(over(TRUSTEE, 1), trustee, 0, sender=registrar)
    governor = raising.instance("HolderGovernor", financed_cluster.raised.vehicle.governor())
    itself = accounts.impersonate_account(governor.address)
    itself.balance = 10**18
    governor.requestTrustee(new_trustee, DOCUMENT, sender=itself)
    assert_command_ends_duty(registrar, "trustee-due")


@pytest.mark.usefixtures("pending_consent")
def test_watch__list_of_accounts_changes__repeats_nothing(
    terminal, trustee, registrar, tmp_path, monkeypatch
):
    monkeypatch.setattr("platformdirs.user_data_path", lambda name: tmp_path / name)
    with Webhook() as hook:
        terminal.ok(f"watch {trustee} --once --notify {hook.url}")
        # Package release 0.12.0 gave the file a shorter name.
        (state,) = tmp_path.glob("rackstream/watch/*.json")
        state.rename(state.with_name(state.name.partition("-")[2]))
        terminal.ok(f"watch {trustee} --once --notify {hook.url}")
        terminal.ok(f"watch {trustee} {registrar} --once --notify {hook.url}")

    assert hook.titles == ["Cluster 1: Your consent is asked"]


@pytest.mark.usefixtures("pending_consent")
def test_watch__run_by_cron__sends_a_duty_once_and_reports_a_dead_node(terminal, trustee, tmp_path):
    """A consent is pending. The node's URL ends in a secret, which no message may show."""
    with Webhook() as hook, Webhook() as dead_node:
        line = f"watch {trustee} --once --notify {hook.url} --state {tmp_path}/state"

        # The first delivery fails, so the second run sends the duty.
        hook.status = dead_node.status = 500
        assert terminal.run(line).exit_code == 1
        hook.status = 200
        terminal.ok(line)

        # The dead node is reported. The run after that has nothing new to send.
        assert terminal.run(f"{line} --rpc-url {dead_node.http_url}/k3y").exit_code == 1
        terminal.ok(line)

    assert hook.titles == ["Cluster 1: Your consent is asked", "The chain cannot be read"]
    assert "rackstream consent approve 1 0x" in hook.messages[0]["message"]
    assert "k3y" not in str(hook.messages)
