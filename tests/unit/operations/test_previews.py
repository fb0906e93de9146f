"""Contracts without a release deploy on local chains only."""

import pytest

from rackstream.operations.deployment import contract_build, previews
from rackstream.operations.deployment.previews import PreviewRefused, deploy_preview


def test_deploy_preview__without_a_compiler__deploys_what_the_package_has(
    system, deployer, monkeypatch
):
    compiled = deploy_preview("ShareMarket", system, deployer)
    monkeypatch.setattr(contract_build, "is_checkout", lambda: False)
    packaged = deploy_preview("ShareMarket", system, deployer)

    assert packaged.REGISTRY() == system.registry.address
    assert packaged.code == compiled.code


def test_deploy_preview__chain_that_is_not_local__is_refused(system, deployer, monkeypatch):
    monkeypatch.setattr(previews, "connected_chain_id", lambda: 8453)

    with pytest.raises(PreviewRefused, match=r"Leases .* this is chain 8453"):
        deploy_preview("Leases", system, deployer)
