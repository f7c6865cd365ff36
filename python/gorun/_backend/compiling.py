"""Keeps torch.compile out of the backend's Python code, as it stays out of gloo's C++."""

from __future__ import annotations

import sys
import weakref
from types import ModuleType
from typing import Iterable

from gorun._imports import after_import

_waiting: weakref.WeakKeyDictionary[type, list[str]] = weakref.WeakKeyDictionary()


def uncompiled(cls: type, methods: Iterable[str]) -> type:
    """Makes TorchDynamo skip these methods of ``cls`` and all that they call.

    That happens when the program imports TorchDynamo, which takes seconds.
    """
    _waiting[cls] = list(methods)
    if dynamo := sys.modules.get("torch._dynamo"):
        _disable(dynamo)
    return cls


def _disable(dynamo: ModuleType) -> None:
    while _waiting:
        cls, names = _waiting.popitem()
        disabled = {method: dynamo.disable(method) for method in map(vars(cls).get, names)}  # aliases stay the same function
        for name in names:
            setattr(cls, name, disabled[vars(cls)[name]])


after_import("torch._dynamo", _disable)
