"""Distributed training with gorun's collectives and fault tolerance.

Importing this package, before or after torch, registers the ``gorun`` backend with ``torch.distributed``. With torch
2.5 or later, no import is needed. The package itself imports no framework.
"""

from __future__ import annotations

import importlib

from gorun import _standby
from gorun._imports import after_import

__all__ = ["register"]


def register() -> None:
    """Register the ``gorun`` backend with ``torch.distributed``. Later calls do nothing."""
    if importlib.import_module("torch.distributed").is_available():
        importlib.import_module("gorun.distributed")


# Registration takes two steps, because gorun.distributed is only partly initialized if it is the first to import torch.
after_import("gorun.distributed", lambda module: module.register())
after_import("torch", lambda _: register())
_standby.start()
