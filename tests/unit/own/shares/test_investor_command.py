"""`rackstream investor` and `share issue`: who may hold shares, and who gets them."""

import re
from dataclasses import astuple, replace

import pytest
from ape import chain

from rackstream.domain.signing.hashing import keccak256
from rackstream.kit.deployment.network import signer_of
from rackstream.own.shares import plans, reader
from rackstream.own.shares.contract import InvestorClass, investor_id_of
from tests.support.cli.terminal import alias_of
from tests.support.contracts.scenario import SHARE

INVESTOR = investor_id_of("a", "s")
DUTCH_PROFESSIONAL = "--reference a --salt s --country 528 --class professional"


@pytest.fixture
def attestation(record, holder):
    return record.read(
        lambda platform: reader.new_attestation(platform, holder.address, INVESTOR, 528, 2, 86_400)
    )


def is_admitted(record, attestation):
    return record.read(lambda platform: reader.is_admitted(platform, attestation))


def advised_command(text):
    return re.search("`rackstream (investor [^`]+)`", " ".join(text.split()))[1]


def test_admit__signed_by_a_provider__admits_exactly_that_investor(
    record, recorded_scenario, attestation, kyc_provider
):
    """The attestation is for a professional investor from country 528."""
    sign = signer_of(kyc_provider).sign
    assert not is_admitted(record, attestation)

    sent = record.send(kyc_provider, plans.admit, attestation, sign)

    assert sent
    assert is_admitted(record, attestation)
    sent_again = record.send(kyc_provider, plans.admit, attestation, sign)
    assert not sent_again
    on_chain = recorded_scenario.system.identity.attestationOf(attestation.wallet)
    assert tuple(on_chain) == astuple(attestation)
    for other in (
        {"country": 840},
        {"investor_class": InvestorClass.RETAIL},
        {"investor_id": bytes(16)},
    ):
        assert not is_admitted(record, replace(attestation, **other))


def test_admit__twice__shows_the_terms_and_attests_again_only_to_renew(
    terminal, recorded_scenario, holder, kyc_provider
):
    line = f"investor admit --wallet {holder.address} {DUTCH_PROFESSIONAL}"

    first = terminal.run(line, kyc_provider)

    assert "Class professional, Netherlands (528), valid until 20" in first.stderr
    assert first.stderr.count("Sign?") == 1
    assert f"is admitted as investor 0x{INVESTOR.hex()} for 365 days" in first.stdout
    assert terminal.json(line, kyc_provider)["steps"] == []
    renewed = terminal.json(f"{line} --renew --days 700", kyc_provider)
    known = recorded_scenario.system.identity.attestationOf(holder)
    assert renewed["expiresAt"] == known.expiresAt == known.issuedAt + 700 * 86_400


@pytest.mark.parametrize("days_later", [9, 11], ids=["ending", "ended"])
def test_apply__advised_without_a_page__names_the_providers_renewal(
    terminal, recorded_scenario, holder, kyc_provider, days_later
):
    identity = recorded_scenario.system.identity
    admit = f"investor admit --wallet {holder.address} {DUTCH_PROFESSIONAL} --days 10"
    terminal.ok(admit, kyc_provider)
    chain.mine(deltatime=days_later * 86_400)

    answer = terminal.refused(advised_command(terminal.ok("portfolio view", holder)), holder)
    terminal.ok(advised_command(answer), kyc_provider)

    assert kyc_provider.address in answer
    known = identity.attestationOf(holder)
    assert known.expiresAt > chain.blocks.head.timestamp + 364 * 86_400
    assert (known.country, known.investorClass) == (528, InvestorClass.PROFESSIONAL)


@pytest.mark.parametrize(
    ("code", "kind"),
    # This code reverts, and the next returns its address for any call, such as `token0()`.
    [("0x5f5ffd", "is a contract"), ("0x305f5260205ff3", "is a liquidity pool")],
)
def test_admit__contract_that_is_no_wallet__needs_the_option_only_at_first(
    terminal, recorded_scenario, kyc_provider, code, kind
):
    wallet = "0x" + "12" * 20
    chain.provider.make_request("anvil_setCode", [wallet, code])
    line = f"investor admit --wallet {wallet} {DUTCH_PROFESSIONAL}"

    refusal = terminal.refused(line, kyc_provider)
    assert f"{wallet} {kind}" in refusal
    assert "--allow-contract" in refusal
    assert not recorded_scenario.system.identity.canReceive(wallet)

    assert (
        f"Warning: {wallet} {kind}" in terminal.run(f"{line} --allow-contract", kyc_provider).stderr
    )
    assert recorded_scenario.system.identity.canReceive(wallet)
    terminal.ok(f"{line} --renew", kyc_provider)


def test_admit__list_with_a_pool__admits_nobody_without_the_option(
    terminal, recorded_scenario, kyc_provider, holder, tmp_path
):
    pool = "0x" + "12" * 20
    chain.provider.make_request("anvil_setCode", [pool, "0x305f5260205ff3"])
    path = tmp_path / "list.csv"
    path.write_text(f"wallet,reference\n{holder},first\n{pool},second\n")
    line = f"investor admit --csv {path} --salt secret --country NL --class retail"

    assert "--allow-contract" in terminal.refused(line, kyc_provider)
    assert not recorded_scenario.system.identity.canReceive(holder)

    terminal.ok(f"{line} --allow-contract", kyc_provider)
    assert recorded_scenario.system.identity.canReceive(pool)


def answering_only(view):
    """Code that returns its address for this view, and reverts for any other call."""
    return f"0x5f3560e01c63{keccak256(view.encode())[:4].hex()}146011575f5ffd5b305f5260205ff3"


@pytest.mark.parametrize(
    "code",
    [
        pytest.param("0x", id="key"),
        pytest.param("0xef0100" + "34" * 20, id="delegated key"),
        pytest.param(answering_only("getThreshold()"), id="Safe"),
        pytest.param(answering_only("entryPoint()"), id="ERC-4337"),
        pytest.param(answering_only("accountId()"), id="ERC-7579"),
    ],
)
def test_admit__wallet__passes_without_a_warning(terminal, kyc_provider, code):
    wallet = "0x" + "12" * 20
    chain.provider.make_request("anvil_setCode", [wallet, code])

    result = terminal.run(f"investor admit --wallet {wallet} {DUTCH_PROFESSIONAL}", kyc_provider)

    assert result.exit_code == 0
    assert "Warning" not in result.stderr


def test_admit__dry_run_with_json__prints_the_terms_and_no_step(terminal, holder, kyc_provider):
    line = f"investor admit --wallet {holder.address} {DUTCH_PROFESSIONAL} --dry-run"

    document = terminal.json(line, kyc_provider)

    assert "Class professional" in " ".join(document["terms"])
    assert document["steps"] == []


def test_admit__not_a_provider__is_refused_before_signing(terminal, holder, attacker):
    output = terminal.refused(
        f"investor admit --wallet {holder.address} {DUTCH_PROFESSIONAL}", attacker
    )

    assert f"{attacker.address} is not a KYC provider" in output
    assert "Sign?" not in output


def test_admit__provider_with_a_delegation__names_it(
    terminal, recorded_scenario, holder, kyc_provider
):
    delegate = recorded_scenario.system.stablecoin.address
    chain.provider.make_request("anvil_setCode", [kyc_provider.address, f"0xef0100{delegate[2:]}"])

    output = terminal.refused(
        f"investor admit --wallet {holder.address} {DUTCH_PROFESSIONAL}", kyc_provider
    )

    assert f"has delegated to the contract {delegate} (EIP-7702)" in output


def test_revoke__a_wallet_and_then_all__can_be_admitted_again_at_once(
    terminal, record, recorded_scenario, attestation, holder, other_holder, kyc_provider, compliance
):
    # Both wallets belong to one investor.
    for wallet in (holder, other_holder):
        output = terminal.run(
            f"investor admit --wallet {wallet.address} {DUTCH_PROFESSIONAL}", kyc_provider
        )
        assert "is admitted as investor" in output.stdout
    line = f"--wallet {holder.address}"

    revoked = terminal.json(f"investor revoke {line} --only-wallet", compliance)

    assert revoked["wallets"] == [holder.address]
    assert not is_admitted(record, attestation)

    # Revoking the whole investor needs a confirmation, and reaches the second wallet too.
    assert terminal.run(f"investor revoke {line}", compliance, answer="n").exit_code == 1
    assert recorded_scenario.system.identity.canReceive(other_holder)
    output = terminal.run(f"investor revoke {line} --yes", compliance).stdout
    assert output.splitlines()[:2] == [holder.address, other_holder.address]
    assert not recorded_scenario.system.identity.canReceive(other_holder)

    # A new admission takes effect at once.
    again = terminal.run(f"investor admit {line} {DUTCH_PROFESSIONAL}", kyc_provider)
    assert "This admission overrides the revocation" in again.stderr
    assert is_admitted(record, attestation)


def test_revoke__unknown_wallet__is_refused(terminal, holder, compliance):
    output = terminal.refused(f"investor revoke --wallet {holder.address}", compliance)

    assert "was never admitted" in output


def test_investor_id_of__other_salt_or_reference__gives_another_id_of_16_bytes():
    pairs = [("a", "s"), ("b", "s"), ("a", "t"), ("", "as"), ("sa", "")]

    ids = {investor_id_of(reference, salt) for reference, salt in pairs}

    assert len(ids) == 5
    assert {len(investor_id) for investor_id in ids} == {16}


def test_issue__list_run_again_and_raised__issues_the_difference(
    terminal, recorded_scenario, share, issuer, holder, other_holder, tmp_path
):
    recorded_scenario.attest(holder, other_holder)
    path = tmp_path / "list.csv"
    path.write_text(f"key,shares\n{holder.address},3\n{alias_of(other_holder)},2\n")
    line = f"share issue 1 --csv {path} --layout wallet=key"

    issued = terminal.json(line, issuer)["issued"]

    assert issued == {holder.address: 3 * SHARE, other_holder.address: 2 * SHARE}

    # An allocation counts what was issued, so a share that was passed on is not replaced.
    share.transfer(other_holder, SHARE, sender=holder)
    assert terminal.ok(line, issuer) == "nothing to issue: all allocations (2) are already issued\n"

    # Raising the holder's allocation from 3 to 5 issues 2, and makes the list outdated.
    raised = terminal.run(f"share issue 1 --to {holder.address} --shares 5 --yes", issuer)
    assert raised.stdout == f"issued 2 shares of cluster 1 to {holder.address}\n"
    assert share.totalSupply() == (5 + 2) * SHARE
    assert "received 5 shares of cluster 1, more than its allocation of 3" in terminal.refused(
        line, issuer
    )


def test_check_transfer__before_and_after_admission__gives_the_reason(
    terminal, recorded_scenario, share, holder, other_holder
):
    recorded_scenario.issue(share, [holder], [SHARE])
    rest = f"{holder.address} --to {other_holder.address} --shares 1"
    reason = "The receiver is not admitted."

    assert terminal.json(f"share check-transfer 1 --owner {rest}") == {
        "isPossible": False,
        "reason": reason,
    }
    assert terminal.run(f"share check-transfer 1 --owner {rest}").stdout == f"{reason}\n"
    recorded_scenario.attest(other_holder)
    assert terminal.ok(f"share check-transfer 1 --owner {rest}") == "the transfer is possible\n"
