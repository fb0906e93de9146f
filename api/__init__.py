"""Keeps the imports of release 0.1.0 working in a checkout: `api.X` is an alias of `rackstream.X`.

This module is not part of the installed package. New code imports `rackstream`.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from pathlib import Path
from types import ModuleType

_SOURCES = str(Path(__file__).parent)
if _SOURCES not in sys.path:
    sys.path.append(_SOURCES)

MOVED = {
    "client.promises": "client.voucher_channel",
    "client.agent": "client.chat",
    "domain.api_key": "domain.payments.api_key",
    "domain.gpu_set": "domain.telemetry.gpu_set",
}
"""The new name of each documented module that has moved within the package."""


class _OldNames(MetaPathFinder, Loader):
    """Imports `api.X` as the same module object as `rackstream.X`, so both share their classes."""

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        old = name.removeprefix("api.")
        if old == name or name.endswith(".__main__"):
            return None  # `python -m` finds __main__.py by the package's path
        module = import_module(f"rackstream.{MOVED.get(old, old)}")
        spec = ModuleSpec(name, self, is_package=hasattr(module, "__path__"))
        spec.loader_state = (module, module.__spec__)
        return spec

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        module: ModuleType = spec.loader_state[0]
        return module

    def exec_module(self, module: ModuleType) -> None:
        if module.__spec__ is not None:
            module.__spec__ = module.__spec__.loader_state[1]


sys.meta_path.insert(0, _OldNames())
