"""Default settings for ape in folders without an `ape-config.yaml`, the same as in a checkout."""

from typing import Any, Final

from rackstream.base.files.presence import is_file

DEFAULTS: Final[dict[str, Any]] = {
    "ethereum": {"default_network": "local", "local": {"default_provider": "foundry"}},
    "foundry": {"host": "auto", "evm_version": "cancun"},
    "test": {"number_of_accounts": 20},
    "console": {"plugins": ["rackstream.console.investor_verbs"]},
    # For `--network ethereum:local:URL`, an anvil that is already running.
    "node": {"ethereum": {"local": {"chain_id": 31337}}},
}


def configure() -> None:
    """Configure ape with Rackstream's defaults, which a local `ape-config.yaml` overrides."""
    from ape import project
    from ape.api.projects import ApeProject
    from ape.managers.config import merge_configs
    from ape.utils import load_config

    file = ApeProject(path=project.path).config_file
    own = load_config(file) if is_file(file) else {}
    project.reconfigure(**merge_configs(DEFAULTS, own))
