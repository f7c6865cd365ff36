"""Decide which tensors use torch's NCCL backend instead of host memory. This module does not import torch."""

from __future__ import annotations

import os
import sys
from datetime import timedelta
from typing import Any

DEVICE = "cuda"

_FALSE = ("0", "f", "false")  # the spellings that the Go library accepts


def usable() -> bool:
    """Return whether NCCL can be used.

    That requires an abortable NCCL backend (torch 2.6 or later) and no conflicting setting. For example, gorun cannot
    encrypt NCCL's traffic.
    """
    if os.environ.get("GORUN_ALGORITHM"):  # NCCL would choose its own algorithm
        return False
    backend = getattr(sys.modules.get("torch.distributed"), "ProcessGroupNCCL", None)
    wanted, encrypted = (os.environ.get(name) or default for name, default in (("GORUN_NCCL", "1"), ("GORUN_ENCRYPT", "0")))
    return hasattr(backend, "abort") and wanted.lower() not in _FALSE and encrypted.lower() in _FALSE


def connect(store: Any, rank: int, size: int, timeout: timedelta, device: Any) -> Any:
    """Return torch's NCCL backend for tensors of ``device``."""
    backend = sys.modules["torch.distributed"].ProcessGroupNCCL
    options = backend.Options()
    options._timeout = timeout
    try:
        return backend(store, rank, size, options, device)
    except TypeError:  # older versions of torch take the device from the first tensor
        return backend(store, rank, size, options)


def takes(x: Any) -> bool:
    """Return whether ``x`` is a dense tensor that should use NCCL."""
    torch = sys.modules.get("torch")
    return torch is not None and isinstance(x, torch.Tensor) and x.device.type == DEVICE and not x.is_sparse and usable()


def gpu_of(t: Any) -> str:
    """Return a unique identifier of a tensor's GPU."""
    return str(sys.modules["torch"].cuda.get_device_properties(t.device).uuid)


def settle(device: Any) -> None:
    """Synchronize this thread's stream, so that other threads see its writes."""
    if device.type == "cuda":
        sys.modules["torch"].cuda.current_stream(device).synchronize()
