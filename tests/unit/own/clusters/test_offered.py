"""A cluster whose issuer is a Vehicle."""

import pytest

from rackstream.own.clusters.reader.registry import find_vehicle
from tests.support.contracts.raising import HARD_CAP, offer_shares
from tests.support.contracts.scenario import (
    EPOCH_SECONDS,
    SHARE,
    default_spec,
    travel_to,
    travel_to_epoch,
)

SCHEDULE_GPUS = f"cluster spec schedule 1 --set gpuSetRoot=0x{'11' * 32}"
GO_LIVE_WITH_CERTIFICATE = "cluster go-live 1 --certificate note-7"


@pytest.fixture(scope="module", autouse=True)
def sold_out_raise(recorded_scenario, issuer, keeper, transfer_agent, holder):
    raised = offer_shares(recorded_scenario, issuer, keeper, transfer_agent)
    recorded_scenario.attest(holder)
    raised.subscribe(holder, HARD_CAP)
    raised.close()
    raised.allot([holder])
    return raised


def test_go_live__by_the_trustee__needs_a_certificate(terminal, trustee):
    travel_to_epoch(terminal.json(SCHEDULE_GPUS, trustee)["fromEpoch"])
    assert "with --certificate" in terminal.refused("cluster go-live 1", trustee)

    result = terminal.run(GO_LIVE_WITH_CERTIFICATE, trustee)

    assert "You certify that the hardware of cluster 1 is installed" in result.stderr
    assert "is now live" in result.stdout
    assert "Warning" not in result.stdout
    assert "was already live" in terminal.ok(GO_LIVE_WITH_CERTIFICATE, trustee)


def test_go_live__in_the_last_hours__warns_of_no_old_deadline(terminal, sold_out_raise, trustee):
    deliver_by = sold_out_raise.offering.termsOf(1).deliverBy
    terminal.ok(SCHEDULE_GPUS, trustee)
    travel_to(deliver_by - 2 * EPOCH_SECONDS)

    result = terminal.run(GO_LIVE_WITH_CERTIFICATE, trustee)

    assert "is now live" in result.stdout
    assert "Warning" not in result.stdout + result.stderr
    assert sold_out_raise.offering.termsOf(1).deliverBy == deliver_by + 30 * 24 * EPOCH_SECONDS


def test_cancel_spec__by_the_trustee__goes_through_the_vehicle(terminal, sold_out_raise, trustee):
    terminal.ok(SCHEDULE_GPUS, trustee)

    (step,) = terminal.json("cluster spec cancel 1", trustee)["steps"]

    assert step["to"] == sold_out_raise.vehicle.address
    assert terminal.json("cluster spec view 1")["fromEpoch"] is None


def test_appoint_and_retire__need_consent__name_the_command(terminal, issuer, relayer):
    refusal = terminal.refused(f"cluster appoint 1 --power operator --who {relayer}", issuer)

    assert f"`rackstream consent request 1 --operator {relayer}" in refusal
    assert "`rackstream consent wind-up" in terminal.refused("cluster retire 1", issuer)


def test_find_vehicle__issuer_is_another_contract__has_none(record, recorded_scenario, registrar):
    system = recorded_scenario.system
    system.registry.registerCluster(system.related, SHARE, default_spec(), sender=registrar)

    assert record.read(lambda platform: find_vehicle(platform, 2)) is None
