"""Distributed training with gorun's all-reduce and recovery.

Importing this package, before or after torch, makes the backend ``gorun`` known to ``torch.distributed``.
Since torch 2.5 that happens without the import. The package itself imports no framework.
"""

from __future__ import annotations

import importlib

from gorun._imports import after_import

__all__ = ["register"]


def register() -> None:
    """Makes the backend ``gorun`` known to ``torch.distributed``. Calling it again does nothing."""
    if importlib.import_module("torch.distributed").is_available():
        importlib.import_module("gorun.distributed")


# Two steps, because gorun.distributed is incomplete while it is the first to import torch.
after_import("gorun.distributed", lambda module: module.register())
after_import("torch", lambda _: register())
