"""HoldingRules.canReceive: until the second of expiry."""

from ape import chain

from tests.support.contracts.scenario import travel_to


def test_can_receive__unknown_wallet__is_false(identity, attacker):
    assert not identity.canReceive(attacker)
    assert identity.attestationOf(attacker).investorId == b"\0" * 16


def test_can_receive__around_expiry__is_true_only_before(identity, scenario, holder):
    expires_at = int(chain.blocks.head.timestamp) + 1_000
    scenario.attest(holder, expiresAt=expires_at)
    travel_to(expires_at - 1)
    assert identity.canReceive(holder)

    travel_to(expires_at)
    assert not identity.canReceive(holder)


def test_can_receive__attested_wallet__one_storage_read(identity, scenario, holder):
    scenario.attest(holder)
    calldata = identity.canReceive.encode_input(holder)
    trace = chain.provider.make_request(
        "debug_traceCall", [{"to": identity.address, "data": calldata.to_0x_hex()}, "latest", {}]
    )
    assert [step["op"] for step in trace["structLogs"]].count("SLOAD") == 1
