"""ModelRegistry: an id is its owner's and no other's; a royalty falls at once and rises late."""

import pytest
from ape import chain, reverts
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.domain.payments.work import model_id_of
from rackstream.domain.signing.codec import parse_address
from tests.support.contracts.payments import events
from tests.support.contracts.system import System

NAME = "llama-70b"
WEIGHTS = b"\x0e" * 32
NOTICE = 7 * 86_400
INITIAL_BPS = 300


@pytest.fixture
def models(system: System) -> ContractInstance:
    return system.models


@pytest.fixture
def model_id(models: ContractInstance, issuer: AccountAPI, holder: AccountAPI) -> bytes:
    """The issuer's, paid to the holder: 3 %."""
    receipt = models.register(NAME, holder, INITIAL_BPS, WEIGHTS, sender=issuer)
    return bytes(receipt.return_value)


def royalty(models: ContractInstance, model_id: bytes, at: int | None = None) -> int:
    """In 1/10,000; in the block of that second."""
    if at is not None:
        chain.pending_timestamp = at
        chain.mine()
    return int(models.royaltyOf(model_id).royaltyBps)


def test_register__by_anyone__id_derives_from_owner_and_name(models, issuer, holder, attacker):
    other_owner = attacker
    payee = holder
    receipt = models.register(NAME, payee, INITIAL_BPS, WEIGHTS, sender=issuer)
    model_id = model_id_of(parse_address(str(issuer.address), "owner"), NAME)
    assert receipt.return_value == models.modelIdOf(issuer, NAME) == model_id
    assert events(receipt, models, "ModelRegistered") == [
        models.ModelRegistered(model_id, issuer, payee, INITIAL_BPS, WEIGHTS, NAME)
    ]
    model = models.model(model_id)
    assert (model.owner, model.payTo, model.weightsHash) == (issuer, payee, WEIGHTS)
    assert model.royaltyBps == model.nextRoyaltyBps == INITIAL_BPS
    assert model.nextFrom == 0

    other = models.register(NAME, other_owner, 1_000, bytes(32), sender=other_owner).return_value
    assert bytes(other) != model_id
    assert tuple(models.royaltyOf(model_id)) == (payee, INITIAL_BPS)
    assert tuple(models.royaltyOf(other)) == (other_owner, 1_000)


@pytest.mark.usefixtures("model_id")
def test_register__zero_payee__is_refused(models, issuer):
    with reverts(models.ModelRegistry_ZeroAddress):
        models.register("other", "0x" + "00" * 20, 0, WEIGHTS, sender=issuer)


@pytest.mark.usefixtures("model_id")
def test_register__royalty_above_the_cap_or_duplicate_name__is_refused(models, issuer):
    with reverts(models.ModelRegistry_OverLimit, royaltyBps=1_001, limit=1_000):
        models.register("other", issuer, 1_001, WEIGHTS, sender=issuer)
    with reverts(models.ModelRegistry_Registered, modelId=models.modelIdOf(issuer, NAME)):
        models.register(NAME, issuer, 0, WEIGHTS, sender=issuer)


@pytest.mark.parametrize("name", ["", "m" * 129, "llama\x1f", "llama\x7f", "llаma"], ids=ascii)
def test_register__name_empty_too_long_or_not_printable_ascii__is_refused(models, issuer, name):
    length = len(name.encode())
    with reverts(models.ModelRegistry_InvalidName, length=length, limit=128):
        models.register(name, issuer, 0, WEIGHTS, sender=issuer)


@pytest.mark.parametrize("name", ["m" * 128, " ~", "m"])
def test_register__name_at_its_bounds__is_accepted(models, issuer, name):
    model_id = models.register(name, issuer, 1_000, bytes(32), sender=issuer).return_value
    assert bytes(model_id) == model_id_of(parse_address(str(issuer.address), "owner"), name)


def test_set_royalty__lower__applies_at_once(models, model_id, issuer):
    receipt = models.setRoyalty(model_id, INITIAL_BPS - 1, sender=issuer)

    assert events(receipt, models, "RoyaltySet") == [
        models.RoyaltySet(model_id, INITIAL_BPS, INITIAL_BPS - 1, receipt.timestamp)
    ]
    assert receipt.return_value == receipt.timestamp
    assert royalty(models, model_id) == INITIAL_BPS - 1

    models.setRoyalty(model_id, 0, sender=issuer)
    assert royalty(models, model_id) == 0


def test_set_royalty__higher__applies_a_week_later(models, model_id, issuer):
    receipt = models.setRoyalty(model_id, 1_000, sender=issuer)

    from_at = receipt.timestamp + NOTICE
    assert receipt.return_value == from_at
    model = models.model(model_id)
    assert model.royaltyBps == INITIAL_BPS
    assert model.nextRoyaltyBps == 1_000
    assert model.nextFrom == from_at
    assert royalty(models, model_id, at=from_at - 1) == INITIAL_BPS
    assert royalty(models, model_id, at=from_at) == 1_000


def test_set_royalty__higher_twice__restarts_the_notice(models, model_id, issuer):
    models.setRoyalty(model_id, 1_000, sender=issuer)
    chain.pending_timestamp += NOTICE - 10
    receipt = models.setRoyalty(model_id, 400, sender=issuer)
    assert royalty(models, model_id, at=receipt.timestamp + 20) == INITIAL_BPS
    assert royalty(models, model_id, at=receipt.timestamp + NOTICE) == 400


def test_set_royalty__current_rate__cancels_a_scheduled_rise(models, model_id, issuer):
    models.setRoyalty(model_id, 1_000, sender=issuer)
    receipt = models.setRoyalty(model_id, INITIAL_BPS, sender=issuer)
    assert royalty(models, model_id, at=receipt.timestamp + NOTICE) == INITIAL_BPS


def test_set_royalty__above_the_cap__is_refused(models, model_id, issuer):
    with reverts(models.ModelRegistry_OverLimit, royaltyBps=1_001, limit=1_000):
        models.setRoyalty(model_id, 1_001, sender=issuer)


def test_set_pay_to__by_the_owner__changes_the_payee(models, model_id, issuer, customer):
    receipt = models.setPayTo(model_id, customer, sender=issuer)
    assert events(receipt, models, "PayToSet") == [models.PayToSet(model_id, customer)]
    assert tuple(models.royaltyOf(model_id)) == (customer, INITIAL_BPS)
    with reverts(models.ModelRegistry_ZeroAddress):
        models.setPayTo(model_id, "0x" + "00" * 20, sender=issuer)


def test_set__by_anybody_else__is_refused(models, model_id, issuer, holder):
    for name, value in (("setRoyalty", 0), ("setPayTo", holder)):
        with reverts(models.ModelRegistry_NotTheOwner, caller=holder.address, owner=issuer.address):
            getattr(models, name)(model_id, value, sender=holder)


def test_views_and_setters__unregistered_model__is_refused(models, issuer):
    unknown_id = b"\x0e" * 32
    for name in ("royaltyOf", "model"):
        with reverts(models.ModelRegistry_Unknown, modelId=unknown_id):
            getattr(models, name)(unknown_id)
    for name, value in (("setRoyalty", 0), ("setPayTo", issuer)):
        with reverts(models.ModelRegistry_Unknown, modelId=unknown_id):
            getattr(models, name)(unknown_id, value, sender=issuer)
