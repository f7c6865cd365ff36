"""Keep torch.compile from tracing the backend's Python code, just as it doesn't trace gloo's C++."""

from __future__ import annotations

import sys
import weakref
from types import ModuleType
from typing import Iterable

from gorun._imports import after_import

_waiting: weakref.WeakKeyDictionary[type, list[str]] = weakref.WeakKeyDictionary()


def uncompiled(cls: type, methods: Iterable[str]) -> type:
    """Make TorchDynamo skip these methods of ``cls`` and everything that they call.

    This is deferred until the program imports TorchDynamo, because that import takes seconds.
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
